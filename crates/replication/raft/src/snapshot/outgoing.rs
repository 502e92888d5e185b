//! Splits a point-in-time view of a group's state into snapshot parts for sending.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use conclave_storage::{EngineError, EngineView, Family, KeyRange};
use xxhash_rust::xxh3::Xxh3;

use super::{HASH_SEED, encode_pair};
use crate::limits::MAX_SNAPSHOT_PART_BYTES;

/// One part of a snapshot, ready to send. The last part may be empty.
pub(crate) struct Part {
    pub(crate) sequence: u64,
    pub(crate) pairs: Bytes,
    pub(crate) checksum: u32,
    /// Hash and total size in bytes of the whole snapshot. Set only in the last part.
    pub(crate) end: Option<(u64, u64)>,
}

/// Reads a point-in-time view of a group's state, one snapshot part at a time. The reader holds no engine iterator
/// between parts, so long pauses between parts are harmless.
pub(crate) struct Parts {
    view: Arc<dyn EngineView>,
    rest: VecDeque<KeyRange>,
    sequence: u64,
    hash: Xxh3,
    total_bytes: u64,
}

impl Parts {
    pub(crate) fn new(view: Arc<dyn EngineView>, ranges: Vec<KeyRange>) -> Self {
        Parts { view, rest: ranges.into(), sequence: 0, hash: Xxh3::with_seed(HASH_SEED), total_bytes: 0 }
    }

    /// Returns the next part of the snapshot, or `None` after the last part.
    pub(crate) fn next_part(&mut self) -> Result<Option<Part>, EngineError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let mut pairs = Vec::new();
        'part: while let Some(range) = self.rest.pop_front() {
            for pair in self.view.scan_once(Family::State, range.clone()) {
                let (key, value) = pair?;
                if !pairs.is_empty() && pairs.len() + key.len() + value.len() > MAX_SNAPSHOT_PART_BYTES {
                    self.rest.push_front(KeyRange { from: key.to_vec(), to: range.to });
                    break 'part;
                }
                encode_pair(&mut pairs, &key, &value)?;
            }
        }
        self.hash.update(&pairs);
        self.total_bytes += pairs.len() as u64;
        let sequence = self.sequence;
        self.sequence += 1;
        let end = self.rest.is_empty().then(|| (self.hash.digest(), self.total_bytes));
        Ok(Some(Part { sequence, checksum: crc32c::crc32c(&pairs), pairs: pairs.into(), end }))
    }
}
