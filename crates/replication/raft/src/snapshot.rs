//! Raft snapshots: a group's records and shards as key-value pairs. The sender reads them from a point-in-time view of
//! the engine, and the receiver verifies them.
//!
//! A snapshot's data is read only when a peer needs it. The state is on disk anyway, so a log compaction copies nothing
//! and only records the applied log id. The applied log id and the membership are stored as ordinary key-value pairs of
//! the state, so they always match the rest of a snapshot. A snapshot is sent in parts. The receiver checks each part
//! as it arrives and writes it to a staging area, holding only one part in memory. Once the whole snapshot is verified,
//! the engine atomically replaces the old state with the snapshot.

pub(crate) mod incoming;
pub(crate) mod outgoing;
pub(crate) mod space;
pub(crate) mod staged;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use conclave_storage::{Engine, EngineError, EngineView, Family};
use conclave_types::GroupId;

use self::staged::StagedSnapshot;
use crate::keys;
use crate::ownership::store::snapshot_ranges;
use crate::types::{SnapshotMeta, StoredMembership};

/// Seed of the hash over all key-value pairs of a snapshot. The seed is part of the wire format.
const HASH_SEED: u64 = 0;

/// The data of a snapshot.
pub enum SnapshotState {
    /// A point-in-time view of this node's own state.
    Pinned { group: GroupId, view: Arc<dyn EngineView> },
    /// State received from a peer, complete and verified.
    Staged(StagedSnapshot),
}

/// Reads the group's applied log id and membership from `view`.
pub(crate) fn read_snapshot_meta(view: &dyn EngineView, group: GroupId) -> Result<SnapshotMeta, EngineError> {
    let key = keys::applied(group);
    let last_log_id = view.get(Family::State, &key)?.map(|value| keys::decode_log_id(&key, value)).transpose()?;
    let key = keys::membership(group);
    let membership = view.get(Family::State, &key)?.map(|value| keys::decode_stored_membership(&key, value));
    Ok(SnapshotMeta { last_log_id, last_membership: membership.transpose()?.unwrap_or_default() })
}

impl SnapshotState {
    /// Returns this snapshot's data in a staging area, from which the engine can atomically replace the state of
    /// `group`. Only tests install a snapshot that has not come from a peer, and that must first be copied.
    pub(crate) fn staged(
        self,
        engine: &Arc<dyn Engine>,
        group: GroupId,
        meta: &SnapshotMeta,
    ) -> Result<StagedSnapshot, EngineError> {
        let (origin, view) = match self {
            SnapshotState::Staged(staging) => return Ok(staging),
            SnapshotState::Pinned { group, view } => (group, view),
        };
        let mut pairs = BTreeMap::new();
        let mut staged = StagedSnapshot::begin(engine, group)?;
        for range in snapshot_ranges(&*view, origin)? {
            let is_own = range == keys::group_range(origin);
            for pair in view.scan_once(Family::State, range) {
                pairs.extend([pair?]);
            }
            if is_own {
                // `view` may have been taken before any membership was stored.
                let (applied, members) = (Bytes::from(keys::applied(group)), Bytes::from(keys::membership(group)));
                pairs.extend(
                    meta.last_log_id.map(|last| (applied.clone(), keys::encode_log_id(&applied, &last).into())),
                );
                pairs.insert(members.clone(), keys::encode_stored_membership(&members, &meta.last_membership).into());
            }
            std::mem::take(&mut pairs).iter().try_for_each(|(key, value)| staged.put(key, value))?;
        }
        staged.finish()
    }
}

/// Error: the snapshot data cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Malformed;

/// Appends a key-value pair to a snapshot part. Key and value are each written as a length followed by the bytes.
fn encode_pair(part: &mut Vec<u8>, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
    for bytes in [key, value] {
        let length = u32::try_from(bytes.len()).map_err(|_| EngineError::Damaged("a value over 4 GiB".into()))?;
        part.extend_from_slice(&length.to_be_bytes());
        part.extend_from_slice(bytes);
    }
    Ok(())
}

/// Iterates over the key-value pairs in one part of a snapshot.
struct Pairs {
    rest: Bytes,
}

impl Pairs {
    fn piece(&mut self) -> Result<Bytes, Malformed> {
        if self.rest.len() < 4 {
            return Err(Malformed);
        }
        let length = self.rest.get_u32() as usize;
        if self.rest.len() < length {
            return Err(Malformed);
        }
        Ok(self.rest.split_to(length))
    }
}

impl Iterator for Pairs {
    type Item = Result<(Bytes, Bytes), Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let pair = self.piece().and_then(|key| Ok((key, self.piece()?)));
        if pair.is_err() {
            self.rest.clear();
        }
        Some(pair)
    }
}

/// Snapshot metadata found among the received key-value pairs.
#[derive(Debug, Default)]
struct ReceivedSnapshotMeta {
    meta: SnapshotMeta,
}

impl ReceivedSnapshotMeta {
    /// Decodes and stores `value` if `key` is the key of the applied log id or of the membership.
    fn note(&mut self, group: GroupId, key: &[u8], value: &Bytes) -> Result<(), Malformed> {
        if key == keys::applied(group) {
            self.meta.last_log_id = Some(keys::decode_log_id(key, value.clone()).map_err(|_| Malformed)?);
        } else if key == keys::membership(group) {
            let membership: StoredMembership =
                keys::decode_stored_membership(key, value.clone()).map_err(|_| Malformed)?;
            self.meta.last_membership = membership;
        }
        Ok(())
    }
}
