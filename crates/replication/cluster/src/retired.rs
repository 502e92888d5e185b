//! Erases replicas that have left their group, and records their ids so that they never run again.
//!
//! An erased replica has forgotten its Raft votes, so it must never run again. After a restart, a host may still
//! receive an old cluster table that lists the replica. The store therefore keeps the id of the last erased replica of
//! each group. Replica ids only rise, so this one id rules out all earlier replicas too.

use conclave_raft::{OpenReplicaError, RaftNode};
use conclave_storage::{Engine, EngineError, Family, KeyRange, WriteBatch};
use conclave_types::{GroupId, ReplicaId};

/// First byte of the key that stores the id of a group's most recently erased replica.
const RETIRED: u8 = b'X';
/// First byte of a key that exists while a group's data is being erased.
const ERASING: u8 = b'E';

/// True if this store has erased `replica`, or a replica of the same group with a higher id.
pub fn was_erased(engine: &dyn Engine, group: GroupId, replica: ReplicaId) -> Result<bool, EngineError> {
    let Some(value) = engine.get(Family::Node, &key(RETIRED, group))? else { return Ok(false) };
    Ok(replica.0 <= u64::from_be_bytes(value.as_ref().try_into().map_err(|_| foreign())?))
}

/// Erases a stopped replica. If the host crashes during the erasure, the host finishes it at the next start.
pub async fn erase(raft: &RaftNode, group: GroupId, replica: ReplicaId) -> Result<(), OpenReplicaError> {
    raft.write_durably(marks(group, replica)).await?;
    erase_data(raft, group).await?;
    tracing::info!(group = group.0, replica = replica.0, "erased a replica that has left its group");
    Ok(())
}

/// Returns the write after which no replica of the group before `heir` runs again. It erases nothing.
pub fn fencing(group: GroupId, heir: ReplicaId) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(Family::Node, key(RETIRED, group), (heir.0 - 1).to_be_bytes());
    batch
}

/// Finishes erasing the replicas and shards whose erasure a crash interrupted. Must run before any group is opened.
pub(crate) async fn finish_interrupted_replica_erasures(
    engine: &dyn Engine,
    raft: &RaftNode,
) -> Result<(), OpenReplicaError> {
    for group in unfinished(engine)? {
        erase_data(raft, group).await?;
    }
    Ok(raft.sweep().await?)
}

/// Returns the writes which record that `replica` has left its group for good, and that its data is being erased.
fn marks(group: GroupId, replica: ReplicaId) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(Family::Node, key(RETIRED, group), replica.0.to_be_bytes());
    batch.put(Family::Node, key(ERASING, group), [1]);
    batch
}

async fn erase_data(raft: &RaftNode, group: GroupId) -> Result<(), OpenReplicaError> {
    raft.erase(group).await?;
    let mut batch = WriteBatch::new();
    batch.delete(Family::Node, key(ERASING, group));
    // Delete the `ERASING` key, which marks an unfinished erasure, and sync the deletion. If a crash undid the
    // deletion, the next start would erase the group's data again, including any new replica of the group on this host.
    Ok(raft.write_durably(batch).await?)
}

fn unfinished(engine: &dyn Engine) -> Result<Vec<GroupId>, EngineError> {
    let found = engine.scan(Family::Node, KeyRange { from: vec![ERASING], to: vec![ERASING + 1] });
    let group = |key: &[u8]| Ok(GroupId(u16::from_be_bytes(key[1..].try_into().map_err(|_| foreign())?)));
    found.map(|mark| group(&mark?.0)).collect()
}

fn key(kind: u8, group: GroupId) -> [u8; 3] {
    let [high, low] = group.0.to_be_bytes();
    [kind, high, low]
}

fn foreign() -> EngineError {
    EngineError::Foreign("a record of an erased replica has another form".into())
}

#[cfg(test)]
mod tests {
    use conclave_storage::MemoryEngine;

    use super::*;

    #[test]
    fn first_step_of_erasing_records_the_replica_as_retired_and_the_erase_as_unfinished() {
        let engine = MemoryEngine::new();
        engine.write(marks(GroupId(300), ReplicaId(1_012))).unwrap();
        assert_eq!(unfinished(&engine).unwrap(), [GroupId(300)]);
        let erased = |group, replica| was_erased(&engine, GroupId(group), ReplicaId(replica)).unwrap();
        assert_eq!([erased(300, 1_000), erased(300, 1_012), erased(300, 1_013)], [true, true, false]);
        assert!(!erased(301, 1_012));
    }
}
