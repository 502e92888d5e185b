//! Makes a cluster with one host from the data folder of a stopped host.
//!
//! ```text
//! plan (reads only) ─► close the folder to hosts ─► per shard: apply the rest of the log, jump ─►
//!     one write: new table and Raft members ─► sync ─► new identity, which opens the folder to hosts
//! ```
//! After a crash at any step, the whole recovery is simply run again.

use std::sync::Arc;

use conclave_cluster::{ClusterTable, DataFolder, FolderError, Node, NodeState, recovery};
use conclave_raft::{StateMachineError, StoppedReplica};
use conclave_room::{ClockOutOfRange, Jump, Writes, read};
use conclave_room_wire::log::decode_batch;
use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_types::{ClusterUuid, FeatureLevel, GroupId, NodeUuid, ShardId, Timestamp};

use crate::shard::machine::ShardMachine;
use crate::shard::tables::{EngineTables, SnapshotTables};

#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error(
        "this folder has no replica of the metadata group, which holds the projects and keys: recover from the folder \
         of a host that had one"
    )]
    NoMetadata,
    #[error(
        "this folder uses feature level {0}, and this version understands {latest}: run the version that wrote it",
        latest = FeatureLevel::LATEST
    )]
    TooOld(FeatureLevel),
    #[error(transparent)]
    Clock(#[from] ClockOutOfRange),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Apply(#[from] StateMachineError),
    #[error(transparent)]
    Rooms(#[from] conclave_room::TableError),
    #[error(transparent)]
    Table(#[from] conclave_cluster::TableError),
    #[error("no random bytes for the new cluster's identity: {0}")]
    Random(#[from] getrandom::Error),
}

/// A planned recovery, which has changed nothing yet.
pub struct Recovery {
    /// The former cluster's table, as far as the folder knows it.
    pub former: ClusterTable,
    pub shards: Vec<ShardReport>,
    folder: DataFolder,
    engine: Arc<dyn Engine>,
    jump: Jump,
}

/// Describes how much of one shard the folder has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardReport {
    pub shard: ShardId,
    /// False if the folder has no data of the shard, which then starts empty.
    pub has_replica: bool,
    /// Time of the newest log entry that the replica received.
    pub last_write: Option<Timestamp>,
    /// Number of log entries that are kept although the replica never learnt whether they were committed.
    pub unconfirmed_entries: u64,
}

impl Recovery {
    /// Reads what `engine`, the store of `folder`, has of its cluster.
    pub fn plan(folder: DataFolder, engine: Arc<dyn Engine>, now: Timestamp) -> Result<Recovery, RecoveryError> {
        let jump = Jump::at(now)?;
        let former = recovery::newest_table(&*engine)?.ok_or(RecoveryError::NoMetadata)?;
        if former.feature_level > FeatureLevel::LATEST {
            return Err(RecoveryError::TooOld(former.feature_level));
        }
        let shards = former.shards().map(|(shard, _)| report(&*engine, shard)).collect::<Result<_, _>>()?;
        Ok(Recovery { former, shards, folder, engine, jump })
    }

    /// Rewrites the folder for a host at `address`, and returns the id of the new cluster.
    pub fn run(self, address: String, zone: String) -> Result<ClusterUuid, RecoveryError> {
        self.run_as(ClusterUuid(random_id()?), address, zone)
    }

    /// Like [`Recovery::run`], with an id that no cluster has had.
    pub fn run_as(self, cluster: ClusterUuid, address: String, zone: String) -> Result<ClusterUuid, RecoveryError> {
        let node = NodeUuid(random_id()?);
        let host = Node { node, address, zone, state: NodeState::Up, store: self.folder.store() };
        let table = recovery::table_of_one_host(&self.former, cluster, host.clone())?;
        self.folder.begin_recovery()?;
        self.rewrite_store(&table)?;
        self.engine.sync()?;
        self.folder.finish_recovery(table.cluster, &host)?;
        Ok(table.cluster)
    }

    fn rewrite_store(&self, table: &ClusterTable) -> Result<(), RecoveryError> {
        self.shards.iter().try_for_each(|report| self.rewrite_shard(report.shard.group()))?;
        Ok(self.engine.write(recovery::installing(&*self.engine, table)?)?)
    }

    fn rewrite_shard(&self, group: GroupId) -> Result<(), RecoveryError> {
        // Apply the log before the jump, so that its commands get the revisions that their clients were told.
        let mut machine = ShardMachine::new(group, self.engine.clone(), Arc::default());
        StoppedReplica::read(&*self.engine, group)?.apply_rest_of_log(&mut machine)?;
        let tables = SnapshotTables(self.engine.clone().snapshot());
        self.jump.apply(&tables, group, |writes| Ok(self.engine.write(batch_of(writes))?))
    }
}

fn report(engine: &dyn Engine, shard: ShardId) -> Result<ShardReport, RecoveryError> {
    let replica = StoppedReplica::read(engine, shard.group())?;
    let mut last_write = Some(read::clock(&EngineTables(engine), shard.group())?).filter(|time| time.0 > 0);
    let mut unconfirmed_entries = 0;
    for entry in replica.unapplied() {
        let entry = entry?;
        let (stamp, _) = decode_batch(entry.payload)
            .map_err(|error| StateMachineError::Entry { index: entry.index, reason: error.to_string() })?;
        last_write = last_write.max(Some(stamp.time));
        unconfirmed_entries += u64::from(!replica.is_known_committed(entry.index));
    }
    Ok(ShardReport { shard, has_replica: !replica.is_empty(), last_write, unconfirmed_entries })
}

fn batch_of(writes: Writes) -> WriteBatch {
    let mut batch = WriteBatch::new();
    for (key, value) in writes {
        match value {
            Some(value) => batch.put(Family::State, key, value),
            None => batch.delete(Family::State, key),
        }
    }
    batch
}

fn random_id() -> Result<[u8; 16], getrandom::Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests;
