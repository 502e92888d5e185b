//! Helpers that build commands for the key-value state of the room `ROOM`, and that read this state.

use bytes::Bytes;
use conclave_types::{EntryKey, KeySelector, Revision};

use super::{ROOM, SHARD, Shard};
use crate::memory::MemoryTables;
use crate::operation::{AddToEntry, DeleteEntry, PutEntry, UpdateStateLimits};
use crate::read::{ReadLimits, StateView};
use crate::{Command, Entry, EntryChange, EntryCondition, EntryWrite, Operation, Outcome, StateHeader};

pub const NO_READ_LIMITS: ReadLimits = ReadLimits { count: usize::MAX, bytes: usize::MAX };

/// An update that leaves all limits as they are.
pub const SAME_LIMITS: UpdateStateLimits =
    UpdateStateLimits { room: ROOM, max_entries: None, max_bytes: None, max_changes: None, max_change_bytes: None };

impl Shard {
    pub fn state(&self) -> StateView<'_, MemoryTables> {
        StateView::open(&self.tables, SHARD, ROOM).unwrap().unwrap()
    }

    pub fn state_header(&self) -> StateHeader {
        self.state().header().unwrap()
    }

    pub fn get_entry(&self, key: &str) -> Option<Entry> {
        self.state().entry(&entry_key(key)).unwrap()
    }

    pub fn entry_value(&self, key: &str) -> Option<String> {
        self.get_entry(key).map(|entry| String::from_utf8(entry.value.into()).unwrap())
    }

    /// Returns the keys of the entries under a prefix, in key order.
    pub fn entry_keys(&self, prefix: &str) -> Vec<String> {
        let page = self.state().entries(&keys_under(prefix), None, NO_READ_LIMITS).unwrap();
        assert_eq!(page.continue_after, None);
        page.entries.into_iter().map(|(key, _)| key.to_string()).collect()
    }

    /// Returns the room's stored history of entry changes. Each change is formatted as revision, kind and key, such as
    /// "2 written a".
    pub fn kept_changes(&self) -> Vec<String> {
        let page = self.state().changes(self.state_header().trimmed_to, |_| true, NO_READ_LIMITS).unwrap();
        page.changes.iter().map(|stored| describe_change(stored.revision, &stored.key, &stored.change)).collect()
    }

    /// Applies one log entry with the operation that `build` returns for each of the keys `k00000`, `k00001` and so on.
    pub fn write_numbered_entries(&mut self, count: usize, build: impl Fn(&str) -> Operation) {
        let commands = (0..count).map(|number| Command::from(build(&format!("k{number:05}")))).collect();
        let outcomes = self.entry(commands).outcomes;
        assert_eq!(outcomes.iter().find(|outcome| matches!(outcome, Outcome::Refused(_))), None);
    }

    /// Advances the shard's clock by `ms`, by applying an empty log entry. Does not run the timers that become due.
    pub fn advance_clock_with_empty_entry(&mut self, ms: u64) {
        self.wait(ms);
        self.entry(Vec::new());
    }
}

pub fn describe_change(revision: Revision, key: &EntryKey, change: &EntryChange) -> String {
    let kind = match change {
        EntryChange::Written(_) => "written",
        EntryChange::Deleted => "deleted",
        EntryChange::Expired => "expired",
    };
    format!("{} {kind} {key}", revision.0)
}

pub fn entry_key(key: &str) -> EntryKey {
    key.parse().unwrap()
}

pub fn keys_under(prefix: &str) -> KeySelector {
    KeySelector::Prefix(prefix.parse().unwrap())
}

fn write_by_ann(key: &str) -> EntryWrite {
    let writer = "ann".parse().unwrap();
    EntryWrite { room: ROOM, key: entry_key(key), writer, condition: None, return_previous: false }
}

pub fn put_entry(key: &str, value: impl AsRef<[u8]>) -> Operation {
    let value = Bytes::copy_from_slice(value.as_ref());
    PutEntry { write: write_by_ann(key), value, headers: Default::default(), ttl_ms: None, keeps_expiry: false }.into()
}

pub fn add_to_entry(key: &str, delta: i64) -> Operation {
    AddToEntry { write: write_by_ann(key), delta, ttl_ms: None }.into()
}

pub fn delete_entry(key: &str) -> Operation {
    DeleteEntry { write: write_by_ann(key) }.into()
}

/// Returns the fields that put, add and delete share.
pub fn common_entry_write_fields(operation: &mut Operation) -> &mut EntryWrite {
    match operation {
        Operation::PutEntry(PutEntry { write, .. })
        | Operation::AddToEntry(AddToEntry { write, .. })
        | Operation::DeleteEntry(DeleteEntry { write }) => write,
        _ => panic!("not a write of an entry"),
    }
}

pub fn with_entry_condition(condition: EntryCondition, mut operation: Operation) -> Operation {
    common_entry_write_fields(&mut operation).condition = Some(condition);
    operation
}

pub fn prefix_unchanged_condition(prefix: &str, since: u64) -> EntryCondition {
    EntryCondition::Unchanged { prefix: prefix.parse().unwrap(), since: Revision(since) }
}

pub fn with_return_previous_flag(mut operation: Operation) -> Operation {
    common_entry_write_fields(&mut operation).return_previous = true;
    operation
}

pub fn written_by(writer: &str, mut operation: Operation) -> Operation {
    common_entry_write_fields(&mut operation).writer = writer.parse().unwrap();
    operation
}

pub fn with_ttl_ms(ms: u64, mut operation: Operation) -> Operation {
    match &mut operation {
        Operation::PutEntry(PutEntry { ttl_ms, .. }) | Operation::AddToEntry(AddToEntry { ttl_ms, .. }) => {
            *ttl_ms = Some(ms);
        }
        _ => panic!("neither a put nor an add"),
    }
    operation
}

pub fn with_entry_header(name: &str, value: &str, mut operation: Operation) -> Operation {
    let Operation::PutEntry(put) = &mut operation else { panic!("not a put") };
    put.headers.insert(name.to_owned(), value.to_owned());
    operation
}

pub fn set_max_entries_operation(max: u64) -> Operation {
    UpdateStateLimits { max_entries: Some(max), ..SAME_LIMITS }.into()
}

pub fn limit_state_bytes(max: u64) -> Operation {
    UpdateStateLimits { max_bytes: Some(max), ..SAME_LIMITS }.into()
}

pub fn set_max_kept_changes(max: u64) -> Operation {
    UpdateStateLimits { max_changes: Some(max), ..SAME_LIMITS }.into()
}

pub fn limit_change_history_bytes(max: u64) -> Operation {
    UpdateStateLimits { max_change_bytes: Some(max), ..SAME_LIMITS }.into()
}

/// Returns the outcome of a put that does not return the previous entry.
pub fn outcome_of_entry_put(revision: u64) -> Outcome {
    Outcome::EntryPut { revision: Revision(revision), previous: None }
}

/// Returns the outcome of an `AddToEntry` that did not ask for the previous entry.
pub fn entry_added_outcome(revision: u64, sum: i64) -> Outcome {
    Outcome::EntryAdded { revision: Revision(revision), sum, previous: None }
}

/// Returns the expected outcome of deleting an existing entry, for a request that did not ask for the entry's previous
/// value.
pub fn entry_deleted_outcome(revision: u64) -> Outcome {
    Outcome::EntryDeleted { revision: Revision(revision), deleted: true, previous: None }
}

/// Returns the outcome of a delete that found no entry.
pub fn nothing_deleted(revision: u64) -> Outcome {
    Outcome::EntryDeleted { revision: Revision(revision), deleted: false, previous: None }
}
