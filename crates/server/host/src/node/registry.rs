//! Records this node's replicas in its own store, so that a restart can open them without waiting for the metadata
//! group.

use conclave_storage::{Engine, EngineError, Family, KeyRange, WriteBatch};
use conclave_types::{GroupId, ReplicaId};

const HOSTED: u8 = b'R';

/// Returns a write batch that records that this host has `replica` of `group`. The batch must be durable before the
/// group is opened for the first time.
pub fn recording(group: GroupId, replica: ReplicaId) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(Family::Node, key(group), replica.0.to_be_bytes());
    batch
}

/// Returns the write that deletes the record of a group's replica, after the replica has left its group.
pub fn forgetting(group: GroupId) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.delete(Family::Node, key(group));
    batch
}

/// Returns the group id and replica id of every replica that is recorded in this store.
pub fn hosted(engine: &dyn Engine) -> Result<Vec<(GroupId, ReplicaId)>, EngineError> {
    let range = KeyRange { from: vec![HOSTED], to: vec![HOSTED + 1] };
    let read = |pair: Result<(bytes::Bytes, bytes::Bytes), EngineError>| {
        let (key, value) = pair?;
        let foreign = || EngineError::Foreign("a record of a hosted replica has another form".into());
        let group = key.get(1..).and_then(|rest| rest.try_into().ok()).ok_or_else(foreign)?;
        let replica = value.as_ref().try_into().map_err(|_| foreign())?;
        Ok((GroupId(u16::from_be_bytes(group).wrapping_add(1)), ReplicaId(u64::from_be_bytes(replica))))
    };
    engine.scan(Family::Node, range).map(read).collect()
}

/// The key has the id less one, which for a single group is its shard, as versions up to 0.3.0 expect.
fn key(group: GroupId) -> [u8; 3] {
    let [high, low] = (group.0 - 1).to_be_bytes();
    [HOSTED, high, low]
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_storage::MemoryEngine;

    #[test]
    fn stored_list_of_hosted_replicas_contains_each_replica_until_it_is_removed() {
        let engine = MemoryEngine::new();
        for (group, replica) in [(1, 7), (301, 1_000)] {
            engine.write(recording(GroupId(group), ReplicaId(replica))).expect("recorded");
        }
        engine.write(recording(GroupId(10), ReplicaId(8))).expect("recorded");
        engine.write(forgetting(GroupId(10))).expect("forgotten");
        assert_eq!(key(GroupId(1)), [HOSTED, 0, 0]);
        let found = hosted(&engine).expect("readable");
        assert_eq!(found, [(GroupId(1), ReplicaId(7)), (GroupId(301), ReplicaId(1_000))]);
    }
}
