//! Records this node's replicas in its own store, so that a restart can open them without waiting for the metadata
//! group.

use conclave_storage::{Engine, EngineError, Family, KeyRange, WriteBatch};
use conclave_types::{ReplicaId, ShardId};

const HOSTED: u8 = b'R';

/// Returns a write batch that records that this host has `replica` of `shard`. The batch must be durable before the
/// shard's Raft group is opened for the first time.
pub fn recording(shard: ShardId, replica: ReplicaId) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(Family::Node, key(shard), replica.0.to_be_bytes());
    batch
}

/// Returns the write that deletes the record of a shard's replica, after the replica has left its group.
pub fn forgetting(shard: ShardId) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.delete(Family::Node, key(shard));
    batch
}

/// Returns the shard id and replica id of every replica that is recorded in this store.
pub fn hosted(engine: &dyn Engine) -> Result<Vec<(ShardId, ReplicaId)>, EngineError> {
    let range = KeyRange { from: vec![HOSTED], to: vec![HOSTED + 1] };
    let read = |pair: Result<(bytes::Bytes, bytes::Bytes), EngineError>| {
        let (key, value) = pair?;
        let foreign = || EngineError::Foreign("a record of a hosted replica has another form".into());
        let shard = key.get(1..).and_then(|rest| rest.try_into().ok()).ok_or_else(foreign)?;
        let replica = value.as_ref().try_into().map_err(|_| foreign())?;
        Ok((ShardId(u16::from_be_bytes(shard)), ReplicaId(u64::from_be_bytes(replica))))
    };
    engine.scan(Family::Node, range).map(read).collect()
}

fn key(shard: ShardId) -> [u8; 3] {
    let [high, low] = shard.0.to_be_bytes();
    [HOSTED, high, low]
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_storage::MemoryEngine;

    #[test]
    fn stored_list_of_hosted_replicas_contains_each_replica_until_it_is_removed() {
        let engine = MemoryEngine::new();
        for (shard, replica) in [(0, 7), (300, 1_000)] {
            engine.write(recording(ShardId(shard), ReplicaId(replica))).expect("recorded");
        }
        engine.write(recording(ShardId(9), ReplicaId(8))).expect("recorded");
        engine.write(forgetting(ShardId(9))).expect("forgotten");
        let found = hosted(&engine).expect("readable");
        assert_eq!(found, [(ShardId(0), ReplicaId(7)), (ShardId(300), ReplicaId(1_000))]);
    }
}
