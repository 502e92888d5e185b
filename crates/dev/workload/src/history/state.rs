//! Records the use of a room's key-value state: writes, entries, their changes, and the events that watchers received.
//!
//! Values are integers. No two writes use the same number, so a change shows which write caused it. Fields whose names
//! end in `time_ms` hold times on the shard's clock, which cannot be compared with the other times of a history.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryWrite {
    pub key: String,
    pub action: EntryAction,
    pub ttl_ms: Option<u64>,
    /// The revision that the entry must have; 0 if it must be absent.
    pub if_revision: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryAction {
    Put(i64),
    Add(i64),
    Delete,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub key: String,
    /// `None` if the value is not an integer.
    pub value: Option<i64>,
    pub revision: u64,
    pub create_revision: u64,
    pub version: u64,
    pub expire_time_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryChange {
    pub revision: u64,
    pub time_ms: u64,
    pub key: String,
    pub kind: ChangeKind,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    Written(Entry),
    Deleted,
    Expired,
}

/// The changes of a room's key-value state that the room still stores at the end of a test run: all changes after
/// `after_revision`, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetainedEntryChanges {
    pub after_revision: u64,
    pub changes: Vec<EntryChange>,
}

/// The events that one watcher of a room's state received, across all its streams.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    pub watcher: u32,
    pub room: usize,
    pub spans: Vec<SnapshotWithLaterChanges>,
    /// Descriptions of events that the protocol does not allow, and of attempts to resume that the server rejected.
    pub protocol_errors: Vec<String>,
}

/// One snapshot that a watcher received, and the changes that followed before its next snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotWithLaterChanges {
    pub prefix: String,
    /// Set if, before the snapshot, the server reported a gap (changes that it no longer retains). The gap starts after
    /// this revision.
    pub gap_after: Option<u64>,
    /// Time at which the watcher opened the stream on which it received `snapshot`.
    pub opened: u64,
    /// Time at which the snapshot was complete.
    pub received: u64,
    pub snapshot_revision: u64,
    pub snapshot: Vec<Entry>,
    pub changes: Vec<EntryChange>,
    /// The watcher's cursor: it should have received every change up to this revision.
    pub complete_to: u64,
}

impl EntryChange {
    /// Returns the entry after the change; `None` if the change removed it.
    pub fn entry(&self) -> Option<&Entry> {
        match &self.kind {
            ChangeKind::Written(entry) => Some(entry),
            ChangeKind::Deleted | ChangeKind::Expired => None,
        }
    }
}

impl fmt::Display for EntryWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.action {
            EntryAction::Put(value) => write!(f, "{} = {value}", self.key)?,
            EntryAction::Add(delta) => write!(f, "{} += {delta}", self.key)?,
            EntryAction::Delete => write!(f, "{}", self.key)?,
        }
        if let Some(ttl_ms) = self.ttl_ms {
            write!(f, " for {ttl_ms} ms")?;
        }
        match self.if_revision {
            None => Ok(()),
            Some(0) => write!(f, " if absent"),
            Some(revision) => write!(f, " if at revision {revision}"),
        }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { key, value, revision, create_revision, version, expire_time_ms } = self;
        let value = value.map_or_else(|| "no integer".to_owned(), |value| value.to_string());
        let expiry = expire_time_ms.map(|time_ms| format!(", expires at {time_ms} ms")).unwrap_or_default();
        write!(f, "{key} = {value} (revision {revision}, created at {create_revision}, version {version}{expiry})")
    }
}

impl fmt::Display for EntryChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            ChangeKind::Written(entry) => write!(f, "the write of {entry}")?,
            ChangeKind::Deleted => write!(f, "the deletion of {}", self.key)?,
            ChangeKind::Expired => write!(f, "the expiry of {}", self.key)?,
        }
        write!(f, " at revision {} and {} ms", self.revision, self.time_ms)
    }
}
