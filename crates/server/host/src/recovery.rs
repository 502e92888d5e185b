//! Makes a cluster with one host from the data folder of a stopped host.
//!
//! ```text
//! plan (reads only) ─► close the folder to hosts ─► apply the rest of each log ─► jump in each shard ─►
//!     one write: new table and Raft members ─► sync ─► new identity, which opens the folder to hosts
//! ```
//! After a crash at any step, the whole recovery is simply run again.

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_cluster::{ClusterTable, DataFolder, FolderError, Node, NodeState, recovery};
use conclave_raft::{Section, StateMachineError, StoppedReplica, read_owner};
use conclave_room::{ClockOutOfRange, Jump, Writes, read};
use conclave_room_wire::log::decode_batch;
use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_types::{ClusterUuid, FeatureLevel, Generation, NodeUuid, ShardId, Timestamp};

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
        let shards = reports(&*engine, former.shard_count())?;
        Ok(Recovery { former, shards, folder, engine, jump })
    }

    /// Makes the new cluster keep its groups as they are, as after `conclave regroup pause`.
    pub fn pause_regrouping(&mut self) {
        self.former.grouping.regroups = false;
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
        let replicas = StoppedReplica::read_all_with_shards(&*self.engine)?;
        replay_and_jump(&self.engine, replicas, self.shards.iter().map(|report| report.shard), self.jump)?;
        Ok(self.engine.write(recovery::installing(&*self.engine, table)?)?)
    }
}

/// Applies all logs before any jump, so that their commands get the revisions that their clients were told.
pub(crate) fn replay_and_jump(
    engine: &Arc<dyn Engine>,
    replicas: Vec<StoppedReplica<'_>>,
    shards: impl Iterator<Item = ShardId>,
    jump: Jump,
) -> Result<(), RecoveryError> {
    for replica in replicas {
        let engine = engine.clone();
        replica.apply_rest_of_log(Box::new(move |holding| {
            Box::new(ShardMachine::new(holding.shard, engine.clone(), Arc::default()))
        }))?;
    }
    for shard in shards {
        let tables = SnapshotTables(engine.clone().snapshot());
        jump.apply(&tables, shard, |writes| engine.write(batch_of(writes)).map_err(RecoveryError::from))?;
    }
    Ok(())
}

/// A shard counts as present whichever group has it, and also while it is released.
fn reports(engine: &dyn Engine, shard_count: u16) -> Result<Vec<ShardReport>, RecoveryError> {
    let mut reports = BTreeMap::new();
    for shard in (0..shard_count).map(ShardId) {
        let last_write = Some(read::clock(&EngineTables(engine), shard)?).filter(|time| time.0 > 0);
        let has_replica = read_owner(engine, shard)?.is_some();
        reports.insert(shard, ShardReport { shard, has_replica, last_write, unconfirmed_entries: 0 });
    }
    for replica in StoppedReplica::read_all_with_shards(engine)? {
        let record = replica.preview(|index, Section { holding, payload }| {
            let (stamp, _) =
                decode_batch(payload).map_err(|error| StateMachineError::Entry { index, reason: error.to_string() })?;
            reports.entry(holding.shard).and_modify(|report| {
                report.last_write = report.last_write.max(Some(stamp.time));
                report.unconfirmed_entries += u64::from(!replica.is_known_committed(index));
            });
            Ok(())
        })?;
        // The log of a young group may hold all that a shard has.
        for holding in record.holdings().filter(|holding| holding.generation == Generation::FIRST) {
            reports.entry(holding.shard).and_modify(|report| report.has_replica = true);
        }
    }
    Ok(reports.into_values().collect())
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
pub(crate) mod tests;
