//! A room's records at one moment, and the account of what a job has read of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;
use serde_json::Value;

use crate::logs::Log;
use crate::presence::Presence;
use crate::records::{ROOT, with_folders};
use crate::time::Time;

/// Number of keys after which [`Reads`] notes folders in their place. After twice as many, it notes the whole room.
const MAX_EXACT_READS: usize = 128;

/// Encoded records by key. Decoded JSON would take many times the memory that the mirror accounts for.
pub type RecordMap = RedBlackTreeMapSync<String, Arc<[u8]>>;

/// Clones share their memory.
#[derive(Clone, Default)]
pub struct Snapshot {
    pub records: RecordMap,
    /// The presence that this gateway has not written yet, by agent.
    pub marks: RedBlackTreeMapSync<String, Presence>,
    /// The end of each log, if a job has asked for it.
    pub logs: Vec<(Log, Arc<Value>)>,
    /// True if some records did not fit into the mirror.
    pub is_partial: bool,
    /// The room's revision.
    pub revision: u64,
    /// Counts the snapshots of one mirror.
    pub position: u64,
}

/// Everything on which a job's result depends.
#[derive(Debug, Clone, Default)]
pub struct Reads {
    /// Keys, also of absent records, and folders.
    pub keys: BTreeSet<String>,
    /// The next moment at which the result may change without a write.
    pub deadline: Option<Time>,
    /// The logs that the job needed and the snapshot lacked.
    pub missing_logs: BTreeSet<Log>,
}

impl Reads {
    pub fn note(&mut self, key: &str) {
        if self.covers(key) {
            return;
        }
        let noted = match self.keys.len() / MAX_EXACT_READS {
            0 => key,
            1 => key.rfind('/').map_or(key, |at| &key[..=at]),
            _ => ROOT,
        };
        self.keys.insert(noted.into());
    }

    pub fn covers(&self, key: &str) -> bool {
        with_folders(key).any(|key| self.keys.contains(key))
    }

    /// True if anything inside the folder was read.
    pub fn touches(&self, folder: &str) -> bool {
        self.covers(folder) || self.keys.iter().any(|key| key.starts_with(folder))
    }
}
