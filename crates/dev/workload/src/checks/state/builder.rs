//! Builds small histories of a single key, to test the checkers of key-value state. The operations run one after the
//! other. The shard's clock advances only to let an entry expire.

use super::writes::effect;
use crate::checks::builder::HistoryBuilder;
use crate::history::{
    Answer, Call, ChangeKind, Entry, EntryAction, EntryChange, EntryWrite, History, Outcome, RetainedEntryChanges,
    SnapshotWithLaterChanges, Watch,
};

pub const KEY: &str = "key";
pub const TTL_MS: u64 = 100;

#[derive(Clone, Default)]
pub struct StateBuilder {
    operations: Vec<(Call, Outcome)>,
    changes: Vec<EntryChange>,
    watches: Vec<Watch>,
    kept_after: u64,
    time_ms: u64,
}

pub fn put(value: i64) -> EntryWrite {
    EntryWrite { action: EntryAction::Put(value), ..delete() }
}

pub fn add(delta: i64) -> EntryWrite {
    EntryWrite { action: EntryAction::Add(delta), ..delete() }
}

pub fn delete() -> EntryWrite {
    EntryWrite { key: KEY.to_owned(), action: EntryAction::Delete, ttl_ms: None, if_revision: None }
}

pub fn with_revision_condition(revision: u64, write: EntryWrite) -> EntryWrite {
    EntryWrite { if_revision: Some(revision), ..write }
}

pub fn with_ttl(write: EntryWrite) -> EntryWrite {
    EntryWrite { ttl_ms: Some(TTL_MS), ..write }
}

impl StateBuilder {
    pub fn begin() -> StateBuilder {
        StateBuilder::default()
    }

    /// Appends two things to the history: an acknowledged write, and the change that this write makes to its entry.
    /// Does not check the write's condition.
    pub fn write(self, write: EntryWrite, revision: u64) -> StateBuilder {
        let changed = self.change(write.clone(), revision);
        let answer = match write.action {
            EntryAction::Put(_) => Answer::Done,
            EntryAction::Add(_) => Answer::Added { sum: changed.entry_at_revision(revision).unwrap().value.unwrap() },
            EntryAction::Delete => Answer::Deleted { existed: true },
        };
        changed.call(write, Outcome::Ok { revision, answer })
    }

    /// Appends a write request and its outcome to the history, without recording a change of the entry.
    pub fn call(mut self, write: EntryWrite, outcome: Outcome) -> StateBuilder {
        self.operations.push((Call::WriteEntry(write), outcome));
        self
    }

    /// Appends to the history a write request that was refused because its condition failed.
    pub fn fail(self, write: EntryWrite, entry_revision: u64) -> StateBuilder {
        self.call(write, Outcome::ConditionFailed { entry_revision })
    }

    /// Appends to the history the entry change that `write` would cause. Does not record `write` itself as a client
    /// operation.
    pub fn change(self, write: EntryWrite, revision: u64) -> StateBuilder {
        let kind =
            effect(&write, self.entry_at_revision(revision), revision, self.time_ms).expect("the write makes a change");
        self.push_change(kind, revision)
    }

    /// Advances the shard's clock by the entry's time to live (`TTL_MS`), and records that the entry expired at
    /// `revision`.
    pub fn expire(mut self, revision: u64) -> StateBuilder {
        self.time_ms += TTL_MS;
        self.push_change(ChangeKind::Expired, revision)
    }

    /// Adds a get to the history, answered at the room revision `revision`. The get returns the entry that was written
    /// at `entry_revision`, or no entry if that is `None`.
    pub fn get(self, revision: u64, entry_revision: Option<u64>) -> StateBuilder {
        self.read(Call::GetEntry { key: KEY.to_owned() }, revision, entry_revision)
    }

    /// Appends a listing of `prefix` at `revision`. The listing returns the entry written at `entry_revision`, or no
    /// entry.
    pub fn list(self, prefix: &str, revision: u64, entry_revision: Option<u64>) -> StateBuilder {
        self.read(Call::ListEntries { prefix: prefix.to_owned() }, revision, entry_revision)
    }

    /// Adds a watcher of all keys that misses nothing. It receives a snapshot at `snapshot_revision`, and then every
    /// change up to `complete_to`. The snapshot arrives before the first operation of the history.
    pub fn watcher(mut self, snapshot_revision: u64, complete_to: u64) -> StateBuilder {
        let is_received = |change: &&EntryChange| (snapshot_revision + 1..=complete_to).contains(&change.revision);
        let changes = self.changes.iter().filter(is_received).cloned().collect();
        let snapshot = self.entry_at_revision(snapshot_revision).into_iter().cloned().collect();
        let span = SnapshotWithLaterChanges {
            snapshot_revision,
            snapshot,
            changes,
            complete_to,
            ..SnapshotWithLaterChanges::default()
        };
        self.watches.push(Watch { spans: vec![span], ..Watch::default() });
        self
    }

    /// Records that, by the end of the test run, the room has dropped all changes up to `revision` from its history.
    pub fn drop_changes_up_to(self, revision: u64) -> StateBuilder {
        StateBuilder { kept_after: revision, ..self }
    }

    pub fn end(self) -> History {
        let StateBuilder { operations, mut changes, watches, kept_after, .. } = self;
        let append = |builder: HistoryBuilder, (call, outcome)| builder.then(call, outcome);
        let mut history = operations.into_iter().fold(HistoryBuilder::begin(), append).end();
        changes.retain(|change| change.revision > kept_after);
        history.endings[0].entry_changes = RetainedEntryChanges { after_revision: kept_after, changes };
        History { watches, ..history }
    }

    fn read(mut self, call: Call, revision: u64, entry_revision: Option<u64>) -> StateBuilder {
        let entries =
            entry_revision.map(|written| self.entry_at_revision(written).unwrap().clone()).into_iter().collect();
        self.operations.push((call, Outcome::Ok { revision, answer: Answer::Entries { entries } }));
        self
    }

    fn push_change(mut self, kind: ChangeKind, revision: u64) -> StateBuilder {
        self.changes.push(EntryChange { revision, time_ms: self.time_ms, key: KEY.to_owned(), kind });
        self
    }

    fn entry_at_revision(&self, revision: u64) -> Option<&Entry> {
        self.changes.iter().rfind(|change| change.revision <= revision)?.entry()
    }
}
