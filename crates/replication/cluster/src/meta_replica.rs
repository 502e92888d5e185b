//! Opens, runs and erases this host's replica of the metadata group, as the cluster table assigns it.
//!
//! A host that founds the cluster gets its initial metadata replica only in its original store. If that store is lost,
//! the host starts with an empty replacement store. The host must not found the cluster again, and must not vote under
//! the lost replica's id. Instead, like any host without a metadata replica, it waits until the table assigns it a new
//! one. The host persists the new replica id before opening the replica, so that it reopens the same replica after a
//! crash.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use conclave_raft::{Group, Leadership, RaftNode, StoppedReplica};
use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_types::{GroupId, ReplicaId};
use tokio::sync::{mpsc, oneshot};

use crate::balance::Controller;
use crate::client::MetaClient;
use crate::cluster::StartError;
use crate::identity::DataFolder;
use crate::identity::store::FIRST_STORE;
use crate::machine::MetadataStateMachine;
use crate::membership::{Reconciled, Step, listed, next_membership_step, reconcile};
use crate::service::MetaEndpoint;
use crate::table::{ClusterTable, TableRevision};
use crate::{TableSender, TableWatch, feature_level, retired};

/// Storage key of this store's replica id in the metadata Raft group. The cluster table assigns that id.
const RECORD: &[u8] = b"M";
/// Timeout of one attempt to make the metadata group's Raft membership match the cluster table.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before the next attempt to reconcile the metadata group's membership.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the id of the metadata replica in this store, if there is one.
pub(crate) fn known(folder: &DataFolder, engine: &dyn Engine) -> Result<Option<ReplicaId>, EngineError> {
    let initial = folder.origin().meta_replica().filter(|_| folder.store() == FIRST_STORE);
    match recorded(engine)?.or(initial) {
        Some(replica) if !retired::was_erased(engine, GroupId::META, replica)? => Ok(Some(replica)),
        _ => Ok(None),
    }
}

fn recorded(engine: &dyn Engine) -> Result<Option<ReplicaId>, EngineError> {
    let Some(value) = engine.get(Family::Node, RECORD)? else { return Ok(None) };
    let foreign = || EngineError::Foreign("the record of the metadata replica has another form".into());
    Ok(Some(ReplicaId(u64::from_be_bytes(value.as_ref().try_into().map_err(|_| foreign())?))))
}

/// Returns the write that records the id of the metadata replica.
pub(crate) fn recording(replica: ReplicaId) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(Family::Node, RECORD, replica.0.to_be_bytes());
    batch
}

/// Opens a replica of the metadata group. The replica publishes each new version of the cluster table to `table`.
pub(crate) async fn open(
    replica: ReplicaId,
    raft: &RaftNode,
    engine: Arc<dyn Engine>,
    table: TableSender,
) -> Result<Group, StartError> {
    let machine = MetadataStateMachine::load_and_publish_table(engine, table)?;
    Ok(raft.open(GroupId::META, replica, Box::new(machine)).await?)
}

/// A table whose only metadata replica this host is to run.
pub(crate) struct RepairedTable {
    pub table: ClusterTable,
    /// Revision of the table from which it was derived.
    pub former: TableRevision,
    /// Dropped if the host has a newer table than the former one by now.
    pub installed: oneshot::Sender<()>,
}

/// Runs this host's replica of the metadata Raft group, whenever the cluster table assigns one to the host.
pub(crate) struct Keeper {
    pub endpoint: Arc<MetaEndpoint>,
    pub client: MetaClient,
    pub controller: Controller,
    pub groups: feature_level::Groups,
    pub store: u32,
    pub raft: Arc<RaftNode>,
    pub engine: Arc<dyn Engine>,
    pub table: TableSender,
}

impl Keeper {
    /// Runs this host's metadata replica until the host stops. A stop takes effect only while this task is waiting,
    /// never while it opens or erases a replica.
    pub async fn run(self, mut repairs: mpsc::Receiver<RepairedTable>) -> Result<(), StartError> {
        loop {
            let group = self.endpoint.group();
            tokio::select! {
                biased;
                () = self.endpoint.cancelled.cancelled() => return Ok(()),
                Some(repaired) = repairs.recv() => Box::pin(self.continue_from(repaired)).await?,
                replica = self.wait_for_assigned_replica(), if group.is_none() => self.adopt(replica?).await?,
                Some(replica) = self.run_until_replica_has_left(group.as_ref()) => {
                    self.stop_replica().await;
                    retired::erase(&self.raft, GroupId::META, replica).await?;
                }
            }
        }
    }

    async fn run_until_replica_has_left(&self, group: Option<&Group>) -> Option<ReplicaId> {
        let (group, replica) = (group?, group?.replica());
        tokio::select! {
            biased;
            () = self.wait_for_table(|table| self.must_erase_metadata_replica(table, replica).then_some(())) => {}
            () = self.run_metadata_leader_tasks(group) => {}
        }
        Some(replica)
    }

    async fn stop_replica(&self) {
        let group = self.endpoint.group.write().take();
        if let Some(group) = group {
            group.shutdown().await;
        }
    }

    /// Replaces this host's replica, if it has one, in one atomic write. No other host sees the table before that write
    /// is durable.
    async fn continue_from(&self, RepairedTable { table, former, installed }: RepairedTable) -> Result<(), StartError> {
        let is_overtaken = self.table.borrow().as_ref().is_some_and(|own| own.revision > former);
        let heir = listed(&table, GroupId::META).pop_first().filter(|_| !is_overtaken);
        let Some((replica, address)) = heir else { return Ok(()) };
        self.stop_replica().await;
        // The stopped replica may have left writes in the log writer's queue.
        self.raft.write_durably(WriteBatch::new()).await?;
        let stopped = StoppedReplica::read(&*self.engine, GroupId::META)?;
        let mut writes = stopped.into_only_member(replica, address, &BTreeSet::new())?;
        writes.append(recording(replica));
        table.store(ClusterTable::load(&*self.engine)?.as_ref(), &mut writes);
        self.engine.write(writes)?;
        self.adopt(replica).await?;
        tracing::warn!("the metadata group continues from this host; repeat recent revocations, which may be lost");
        // The operator may have stopped waiting.
        let _ = installed.send(());
        Ok(())
    }

    /// True if `replica` was moved out of the metadata group, so that this host must erase it. Always false if the
    /// cluster table says that this host has another store (database) than the one that it has opened. Such a host runs
    /// on an old copy of its data folder, and must exit without erasing anything.
    fn must_erase_metadata_replica(&self, table: &ClusterTable, replica: ReplicaId) -> bool {
        let is_current = table.node(self.endpoint.node).is_some_and(|node| node.store == self.store);
        is_current && table.has_replica_left_group(GroupId::META, replica)
    }

    /// Runs the background tasks of the metadata group's leader. Never returns, even if a failure of the replica ends
    /// these tasks. The caller would take a return to mean that the replica has moved to another host, and would erase
    /// the replica.
    async fn run_metadata_leader_tasks(&self, group: &Group) {
        tokio::join!(
            keep_membership_in_sync(group.clone(), self.endpoint.table.clone()),
            feature_level::keep_raising_feature_level(&self.endpoint, &self.client, group.clone(), self.groups),
            crate::built_in_keys::keep_encrypting(&self.endpoint, group),
            self.controller.run(&self.endpoint, group),
        );
        std::future::pending().await
    }

    async fn adopt(&self, replica: ReplicaId) -> Result<(), StartError> {
        self.raft.write_durably(recording(replica)).await?;
        let group = open(replica, &self.raft, self.engine.clone(), self.table.clone()).await?;
        tracing::info!(replica = replica.0, store = self.store, "a new replica of the metadata group is rebuilt here");
        *self.endpoint.group.write() = Some(group);
        Ok(())
    }

    async fn wait_for_assigned_replica(&self) -> Result<ReplicaId, EngineError> {
        let assigned = |table: &ClusterTable| {
            let listed =
                table.metadata_replica_on_node(self.endpoint.node).filter(|listed| listed.store == self.store)?;
            let erased = retired::was_erased(&*self.engine, GroupId::META, listed.replica);
            erased.map(|erased| (!erased).then_some(listed.replica)).transpose()
        };
        self.wait_for_table(assigned).await
    }

    async fn wait_for_table<T>(&self, find: impl Fn(&ClusterTable) -> Option<T>) -> T {
        let mut tables = self.table.subscribe();
        loop {
            let table = tables.borrow_and_update().clone();
            if let Some(found) = table.as_deref().and_then(&find) {
                return found;
            }
            // `self.table` is a sender of this channel, so the channel stays open and the wait cannot fail.
            let _ = tables.changed().await;
        }
    }
}

/// Keeps the metadata group's membership in sync with the table whenever this host is its leader.
async fn keep_membership_in_sync(group: Group, mut table: TableWatch) {
    let mut leadership = group.leadership();
    loop {
        let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader { .. });
        let step = table.borrow_and_update().as_deref().map(|table| next_membership_step(&group.status(), table));
        let is_due = leads && step.is_some_and(|step| step != Step::Done);
        if is_due {
            match reconcile(&group, &table, RECONCILE_TIMEOUT).await {
                Reconciled::Equal { .. } | Reconciled::NotLeading => {}
                Reconciled::NotYet => tracing::warn!("the metadata group's new member does not answer yet"),
                Reconciled::Refused(reason) => {
                    tracing::info!(%reason, "the metadata group's members could not be changed yet");
                }
            }
        }
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() { return },
            changed = table.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_INTERVAL), if is_due => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_storage::MemoryEngine;

    use super::*;

    #[test]
    fn recorded_meta_replica_id_is_read_back() {
        let engine = MemoryEngine::new();
        assert_eq!(recorded(&engine).expect("readable"), None);
        engine.write(recording(ReplicaId(1_012))).expect("recorded");
        assert_eq!(recorded(&engine).expect("readable"), Some(ReplicaId(1_012)));
    }
}
