//! Reads and writes the group and owner records of one store, and decides which shards may be replaced or erased.
//!
//! The decisions rest on the stored records alone, so they are the same whether a replica is open or not.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use conclave_faults::{Bug, planted};
use conclave_storage::{EngineError, EngineView, Family, KeyRange, WriteBatch};
use conclave_types::{Generation, GroupId, ShardId};
use prost::Message;

use super::{GroupRecord, Owner};
use crate::keys;
use crate::wire::WireError;

/// Is held from reading a store's records until the write that changes them: a step, an installation or an erasure.
/// Its holder waits for nothing but the disk.
pub(crate) type OwnerLock = Arc<tokio::sync::Mutex<()>>;

/// First byte of a key in [`Family::Node`] that exists while a repair rewrites a group's replica.
const REPAIRING: u8 = b'P';

pub(crate) fn repair_key(group: GroupId) -> [u8; 3] {
    let [high, low] = group.0.to_be_bytes();
    [REPAIRING, high, low]
}

/// Returns the record of this store's replica of `group`, or `None` if no such replica has applied anything.
pub fn read_record(view: &dyn EngineView, group: GroupId) -> Result<Option<GroupRecord>, EngineError> {
    let key = keys::group_record(group);
    match view.get(Family::State, &key)? {
        Some(value) => decode_record(&key, value).map(Some),
        None => Ok(view.get(Family::State, &keys::applied(group))?.map(|_| GroupRecord::first(group))),
    }
}

/// Returns the owner of this store's copy of `shard`, or `None` if it has none.
pub fn read_owner(view: &dyn EngineView, shard: ShardId) -> Result<Option<Owner>, EngineError> {
    if let Some(owner) = read_stored_owner(view, shard)? {
        return Ok(Some(owner));
    }
    let group = shard.single_group();
    let listed = read_record(view, group)?.and_then(|record| record.listed(group).remove(&shard));
    Ok(listed.filter(|owner| is_implied(*owner)))
}

/// A shard that was never released by its single group has no owner record, as in versions up to 0.3.0.
pub(crate) fn is_implied(owner: Owner) -> bool {
    !owner.group.is_shared() && owner.generation == Generation::FIRST
}

pub(crate) fn decode_record(key: &[u8], value: Bytes) -> Result<GroupRecord, EngineError> {
    decode(key, value, GroupRecord::from_wire)
}

pub(crate) fn put_record(writes: &mut WriteBatch, group: GroupId, record: &GroupRecord) {
    put(writes, &keys::group_record(group), record.to_wire());
}

pub(crate) fn put_owner(writes: &mut WriteBatch, shard: ShardId, owner: Owner) {
    match is_implied(owner) {
        true => writes.delete(Family::State, keys::owner(shard)),
        false => put(writes, &keys::owner(shard), owner.to_wire()),
    }
}

/// Fails unless the store's copy of `shard` has the `expected` owner. The replica must then stop.
pub(crate) fn check_owner(view: &dyn EngineView, shard: ShardId, expected: Option<Owner>) -> Result<(), EngineError> {
    match read_owner(view, shard)? {
        found if found == expected => Ok(()),
        found => Err(EngineError::Foreign(format!("shard {} has the owner {found:?}, not {expected:?}", shard.0))),
    }
}

/// Returns the key ranges of a snapshot of `group`, in the order of sending. A released shard that this store's target
/// has adopted is left out, because the group will never serve it again.
pub(crate) fn snapshot_ranges(view: &dyn EngineView, group: GroupId) -> Result<Vec<KeyRange>, EngineError> {
    let mut ranges = vec![keys::group_range(group)];
    for (shard, owner) in read_record(view, group)?.unwrap_or_default().listed(group) {
        if read_owner(view, shard)? == Some(owner) {
            ranges.push(keys::shard_range(shard));
        }
    }
    Ok(ranges)
}

/// What a store does with a snapshot.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Installation {
    /// Installs all of it but these ranges, of which it has the same or a later state.
    Skipping(Vec<KeyRange>),
    Refused(&'static str),
}

/// Decides on a snapshot that lists the shards `listed`.
pub(crate) fn plan_installation(
    view: &dyn EngineView,
    listed: &BTreeMap<ShardId, Owner>,
) -> Result<Installation, EngineError> {
    let mut skipped = Vec::new();
    for (shard, offered) in listed {
        let Some(present) = read_owner(view, *shard)? else { continue };
        if !offered.is_active() && present.rank() >= offered.rank() {
            skipped.extend((!planted(Bug::OverwriteNewerShard)).then(|| keys::shard_range(*shard)));
        } else if present.rank() > offered.rank() {
            // Skipping the shard would let the entries after the snapshot run on another state.
            return Ok(Installation::Refused("a shard of the snapshot has been released since"));
        } else if present.is_active() && present.group != offered.group {
            return Ok(Installation::Refused("another replica in this store still serves a shard of the snapshot"));
        }
    }
    Ok(Installation::Skipping(skipped))
}

/// Returns the deletion of a group's log and records. [`sweeping`] then finds the shards that have an owner record.
pub(crate) fn erasing(view: &dyn EngineView, group: GroupId) -> Result<WriteBatch, EngineError> {
    let mut writes = WriteBatch::new();
    writes.delete_range(Family::Log, keys::log(group));
    writes.delete_range(Family::State, keys::group_range(group));
    if let Some(shard) = group.single_shard()
        && (read_stored_owner(view, shard)?.is_none() || planted(Bug::EraseByOldPrefix))
    {
        writes.delete_range(Family::State, keys::shard_range(shard));
    }
    Ok(writes)
}

/// Returns the deletion of each shard that its owner no longer lists, and that no local replica can still adopt.
pub(crate) fn sweeping(view: &dyn EngineView) -> Result<WriteBatch, EngineError> {
    let mut writes = WriteBatch::new();
    // A repair replays steps without their owners, so its records would disown shards that it still needs.
    if view.scan(Family::Node, KeyRange { from: vec![REPAIRING], to: vec![REPAIRING + 1] }).next().is_some() {
        return Ok(writes);
    }
    let mut listed_by = BTreeMap::new();
    for shard in stored_shard_ids(view)? {
        let Some(owner) = read_stored_owner(view, shard)? else { continue };
        let listed = match listed_by.entry(owner.group) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(read_record(view, owner.group)?.unwrap_or_default().listed(owner.group)),
        };
        if listed.get(&shard) == Some(&owner) {
            continue;
        }
        let target = owner.released_to.map(|target| read_record(view, target)).transpose()?.flatten();
        if target.is_none_or(|target| target.has_decided(owner.generation)) {
            writes.delete_range(Family::State, keys::shard_range(shard));
        }
    }
    Ok(writes)
}

/// Returns the ids up to that of the store's last shard. Point reads of them cost less than a seek for each.
fn stored_shard_ids(view: &dyn EngineView) -> Result<impl Iterator<Item = ShardId>, EngineError> {
    let all = KeyRange { from: ShardId(0).key_prefix().into(), to: GroupId::FIRST_SHARED.0.to_be_bytes().into() };
    let last = view.scan_back(Family::State, all).next().transpose()?.and_then(|(key, _)| keys::shard_of(&key));
    Ok((0..last.map_or(0, |last| last.0 + 1)).map(ShardId))
}

fn read_stored_owner(view: &dyn EngineView, shard: ShardId) -> Result<Option<Owner>, EngineError> {
    let key = keys::owner(shard);
    view.get(Family::State, &key)?.map(|value| decode(&key, value, Owner::from_wire)).transpose()
}

fn put(writes: &mut WriteBatch, key: &[u8], message: impl Message) {
    writes.put(Family::State, key, keys::seal(key, message.encode_to_vec()));
}

fn decode<M: Message + Default, T>(
    key: &[u8],
    value: Bytes,
    convert: fn(M) -> Result<T, WireError>,
) -> Result<T, EngineError> {
    let decoded = M::decode(keys::unseal(key, value)?).map_err(WireError::from).and_then(convert);
    decoded.map_err(|error| EngineError::Foreign(format!("the record at key {key:02x?}: {error}")))
}
