//! Opens this host's replica of the metadata group, at startup or once the cluster table assigns the host a new
//! replica.
//!
//! A founding host keeps its initial metadata replica in its first store. If that store is lost, the host starts with
//! an empty replacement store. The host must not found the cluster again, and must not vote under the lost replica's
//! id. Instead, the host streams the cluster table from other hosts until the table assigns a new replica to the
//! replacement store. The host persists the new replica id before opening the replica, so that it reopens the same
//! replica after a crash.

use std::sync::Arc;
use std::time::Duration;

use conclave_raft::{Group, Leadership, RaftNode};
use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_types::{GroupId, ReplicaId};

use crate::TableWatch;
use crate::cluster::StartError;
use crate::identity::DataFolder;
use crate::identity::store::FIRST_STORE;
use crate::machine::MetaMachine;
use crate::membership::{Reconciled, Step, listed, next_membership_step, reconcile};
use crate::service::MetaEndpoint;
use crate::table_client::TableClient;

/// Storage key for the id of the metadata replica that the cluster table assigned to this store.
const RECORD: &[u8] = b"M";
/// Timeout of one attempt to reconcile the membership.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before the next attempt to reconcile the metadata group's membership.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the id of the metadata replica in this store, if one is known.
pub(crate) fn known(folder: &DataFolder, engine: &dyn Engine) -> Result<Option<ReplicaId>, EngineError> {
    match folder.store() {
        FIRST_STORE => Ok(folder.origin().meta_replica()),
        _ => recorded(engine),
    }
}

fn recorded(engine: &dyn Engine) -> Result<Option<ReplicaId>, EngineError> {
    let Some(value) = engine.get(Family::Node, RECORD)? else { return Ok(None) };
    let foreign = || EngineError::Foreign("the record of the metadata replica has another form".into());
    Ok(Some(ReplicaId(u64::from_be_bytes(value.as_ref().try_into().map_err(|_| foreign())?))))
}

fn record(engine: &dyn Engine, replica: ReplicaId) -> Result<(), EngineError> {
    let mut batch = WriteBatch::new();
    batch.put(Family::Node, RECORD, replica.0.to_be_bytes());
    engine.write(batch)?;
    engine.sync()
}

pub(crate) async fn open(
    replica: ReplicaId,
    raft: &Arc<RaftNode>,
    engine: Arc<dyn Engine>,
) -> Result<(Group, TableWatch), StartError> {
    let (machine, table) = MetaMachine::open(engine)?;
    Ok((raft.open(GroupId::META, replica, Box::new(machine)).await?, table))
}

/// Forwards each new revision of the cluster table from this host's metadata replica to the host's `TableClient`.
pub(crate) async fn forward_tables_to_client(mut own: TableWatch, follower: Arc<TableClient>) {
    loop {
        let table = own.borrow_and_update().clone();
        if let Some(table) = table {
            follower.offer(table);
        }
        if own.changed().await.is_err() {
            return;
        }
    }
}

/// Waits until the cluster table assigns a metadata replica to this host's store number `store`, then opens that
/// replica.
pub(crate) async fn adopt(
    endpoint: &MetaEndpoint,
    store: u32,
    raft: &Arc<RaftNode>,
    engine: Arc<dyn Engine>,
) -> Result<TableWatch, StartError> {
    let replica = wait_for_assigned_replica(endpoint, store).await;
    record(&*engine, replica)?;
    let (group, table) = open(replica, raft, engine).await?;
    tracing::info!(replica = replica.0, store, "a new replica of the metadata group is rebuilt here");
    endpoint.group.get_or_init(|| group);
    Ok(table)
}

async fn wait_for_assigned_replica(endpoint: &MetaEndpoint, store: u32) -> ReplicaId {
    let mut table = endpoint.table.clone();
    loop {
        let listed = table.borrow_and_update().as_ref().and_then(|table| table.meta_replica_of(endpoint.node));
        if let Some(listed) = listed.filter(|listed| listed.store == store) {
            return listed.replica;
        }
        if table.changed().await.is_err() {
            // The table's sender was dropped, so the host is shutting down.
            std::future::pending::<()>().await;
        }
    }
}

/// Keeps the metadata group's membership in sync with the table whenever this host is its leader.
pub(crate) async fn keep_membership_in_sync(group: Group, mut table: TableWatch) {
    let mut leadership = group.leadership();
    loop {
        let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader { .. });
        let wanted = table.borrow_and_update().as_deref().map(|table| listed(table, group.id()));
        let is_due = leads && wanted.is_some_and(|wanted| next_membership_step(&group.status(), &wanted) != Step::Done);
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
    fn recorded_meta_replica_id_survives_a_crash() {
        let engine = MemoryEngine::new();
        assert_eq!(recorded(&engine).expect("readable"), None);
        record(&engine, ReplicaId(1_012)).expect("recorded");
        engine.crash();
        assert_eq!(recorded(&engine).expect("readable"), Some(ReplicaId(1_012)));
    }
}
