//! Registers this host in the cluster table, and checks that its data folder belongs to the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use conclave_transport::PeerGate;
use conclave_types::{FeatureLevel, NodeUuid};
use futures::future::join_all;
use tokio::time::sleep;

use super::{ClusterError, ClusterOptions, RETRY_PAUSE, configured_seeds, propose};
use crate::apply::MetaRefusal;
use crate::client::{Backoff, MetaClient, MetaClientError};
use crate::command::MetaCommand;
use crate::identity::{DataFolder, FolderError, Origin};
use crate::neighbours;
use crate::peer_check::VisitError;
use crate::service::MetaEndpoint;
use crate::table::{ClusterTable, NodeState};

/// Keeps this host's entry in the cluster table up to date, and records the cluster's id in the data folder. Both tasks
/// need a cluster table, so they start only after the cluster has been created.
pub(super) struct Member {
    pub endpoint: Arc<MetaEndpoint>,
    pub client: MetaClient,
    pub seeds: Vec<String>,
    pub store: u32,
    pub options: ClusterOptions,
}

impl Member {
    /// Does this host's background work as a cluster member: checks its cluster token and data folder, and keeps the
    /// host registered. Runs until the host can no longer take part in the cluster.
    pub async fn run(&self, folder: &DataFolder) -> Result<(), ClusterError> {
        tokio::try_join!(self.check_seeds(), self.check_folder_matches_cluster(folder), self.keep_registered(folder))
            .map(drop)
    }

    /// Waits until this host has the table of a cluster without old hosts. Fails if all seed hosts reject this host's
    /// cluster token before it has any table, or if the other hosts that answer are all too old.
    async fn check_seeds(&self) -> Result<(), ClusterError> {
        let mut pause = Backoff::default();
        loop {
            pause.wait().await;
            let level = self.endpoint.table.borrow().as_ref().map(|table| table.feature_level);
            if level.is_some_and(|level| level.check_peer().is_ok()) {
                return Ok(());
            }
            let answers = join_all(self.seeds.iter().map(|seed| self.client.probe(seed, self.endpoint.node))).await;
            check_answers(answers.into_iter().map(|answer| Ok(answer?.node)).collect(), self.endpoint.node, level)?;
        }
    }

    /// Saves the addresses of the other hosts in the data folder, for the next start. Does nothing if this host is a
    /// founder of the cluster and its list of initial hosts already contains all those addresses.
    fn remember_other_hosts(&self, table: &ClusterTable, folder: &DataFolder) {
        let others = table.nodes_not_removed().filter(|other| other.node != self.endpoint.node);
        let others: BTreeSet<String> = others.map(|other| other.address.clone()).collect();
        let are_founders = match folder.origin() {
            Origin::Founder { hosts, .. } => others.iter().all(|other| hosts.contains(other)),
            Origin::Joined => false,
        };
        if !are_founders && let Err(reason) = folder.remember_other_hosts(&others) {
            tracing::warn!(%reason, "the addresses of the other hosts cannot be saved for the next start");
        }
    }

    /// Keeps this host registered in the cluster table. Does not return after the first registration, because a later
    /// version of the table may mark the host as removed. If no table has arrived yet, waits for one.
    ///
    /// Registers at every start, even if this host's copy of the table already lists the host. That copy can be out of
    /// date. For example, the data folder may have been restored from a backup, and the cluster may since have replaced
    /// its replicas. Replaced replicas receive no updates, so the host would never learn this from its own table.
    async fn keep_registered(&self, folder: &DataFolder) -> Result<(), ClusterError> {
        let mut watch = self.endpoint.table.clone();
        let mut registered = false;
        loop {
            let Some(table) = watch.borrow_and_update().clone() else {
                if watch.changed().await.is_err() {
                    return Ok(());
                }
                continue;
            };
            // Record the cluster id in a new data folder only once the table lists this node. A folder without the id
            // counts as new. Only a host with a new folder can, at its next start, replace a lost host that had the
            // same address.
            if folder.cluster().is_some() || table.node(self.endpoint.node).is_some() {
                // A disk that hangs must not stop the other tasks of this thread.
                conclave_raft::run_blocking(|| -> Result<(), ClusterError> {
                    folder.learn_cluster(table.cluster)?;
                    folder.learn_token(&self.endpoint.token, &table)?;
                    self.remember_other_hosts(&table, folder);
                    Ok(())
                })?;
            }
            if !(self.is_registered_correctly(&table)? && registered) {
                registered = self.register(&table).await?;
                if !registered {
                    sleep(RETRY_PAUSE).await;
                    continue;
                }
            }
            if watch.changed().await.is_err() {
                return Ok(());
            }
        }
    }

    /// Checks that the data folder belongs to the same cluster as the other hosts in the configuration. If the folder
    /// has no cluster id yet, waits for the host's first cluster table and checks that table's id instead.
    async fn check_folder_matches_cluster(&self, folder: &DataFolder) -> Result<(), ClusterError> {
        // Hosts of the former cluster that return must not stop the host from which a cluster was recovered.
        if folder.is_recovered() {
            return Ok(());
        }
        let mut tables = self.endpoint.table.clone();
        let first_table = async { Some(tables.wait_for(Option::is_some).await.ok()?.as_ref()?.cluster) };
        let found = match folder.cluster() {
            Some(recorded) => Some(recorded),
            None => first_table.await,
        };
        let Some(found) = found else { return Ok(()) };
        let named = configured_seeds(&self.options, folder.origin());
        match neighbours::find_foreign_cluster_id(&self.client, &named, self.endpoint.node, found).await {
            Some(expected) => Err(FolderError::Cluster { path: folder.path().into(), found, expected }.into()),
            None => Ok(()),
        }
    }

    /// Registers this host's address with the cluster. Returns false if the caller should retry.
    async fn register(&self, table: &ClusterTable) -> Result<bool, ClusterError> {
        // The leader checks this too, unless it is this host.
        let checked = self.endpoint.peers.check_registration(self.endpoint.node, &self.options.advertise, self.store);
        if let Err(VisitError::Copy(copy)) = checked.await {
            return Err(copy.into());
        }
        let register = MetaCommand::RegisterNode {
            node: self.endpoint.node,
            address: self.address_to_register(table),
            zone: self.options.zone.clone(),
            store: self.store,
        };
        match propose(&self.endpoint, &self.client, &self.seeds, &register).await {
            Ok(_) => Ok(true),
            Err(error @ (MetaClientError::Refused { .. } | MetaClientError::Token { .. })) => {
                Err(ClusterError::Register(error))
            }
            Err(error) => {
                tracing::warn!(%error, "this host could not be registered yet");
                Ok(false)
            }
        }
    }

    /// Returns the advertised address, or another spelling of it while the table still lists it for another node.
    ///
    /// The table refuses to list an address twice, so hosts that have exchanged their addresses would block each other.
    /// A zero before the port leads to the same listener, and frees this host's old address for the next host.
    fn address_to_register(&self, table: &ClusterTable) -> String {
        let (node, advertise) = (self.endpoint.node, &self.options.advertise);
        let is_taken = table.nodes_not_removed().any(|other| other.node != node && other.address == *advertise);
        let has_moved_here = table.node(node).is_some() && self.endpoint.peers.reached_address(node).is_some();
        match advertise.rsplit_once(':') {
            Some((host, port)) if is_taken && has_moved_here => format!("{host}:0{port}"),
            _ => advertise.clone(),
        }
    }

    fn is_registered_correctly(&self, table: &ClusterTable) -> Result<bool, ClusterError> {
        if table.feature_level > FeatureLevel::LATEST {
            return Err(ClusterError::TooOld { used: table.feature_level });
        }
        match table.node(self.endpoint.node) {
            Some(own) if own.state == NodeState::Gone => Err(ClusterError::Removed(MetaRefusal::NodeGone(own.node))),
            Some(own) => {
                Ok(own.address == self.options.advertise && own.zone == self.options.zone && own.store == self.store)
            }
            None => Ok(false),
        }
    }
}

/// Judges the seeds' answers to a probe. `level` is that of this host's table, if it has one.
///
/// An old host beside a current one is only refused, so that it cannot stop hosts that serve.
fn check_answers(
    answers: Vec<Result<NodeUuid, MetaClientError>>,
    own: NodeUuid,
    level: Option<FeatureLevel>,
) -> Result<(), ClusterError> {
    let has_peer = answers.iter().flatten().any(|node| *node != own);
    let is_stranger =
        level.is_none() && answers.iter().all(|answer| matches!(answer, Err(MetaClientError::Token { .. })));
    answers.into_iter().try_for_each(|answer| match answer {
        Err(error @ MetaClientError::Token { .. }) if is_stranger => Err(ClusterError::Register(error)),
        Err(error @ MetaClientError::TooOld { .. }) if !has_peer => Err(ClusterError::OldPeers(error)),
        _ => Ok(()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_stops_only_if_all_other_hosts_that_answer_are_too_old() {
        let (own, peer) = (NodeUuid([1; 16]), NodeUuid([2; 16]));
        let old = || Err(MetaClientError::TooOld { address: "old:1".into() });
        let down = || Err(MetaClientError::Unreachable { address: "down:1".into(), reason: String::new() });
        let check = |answers| check_answers(answers, own, Some(FeatureLevel(3))).map_err(|error| error.to_string());
        assert!(check(vec![Ok(own), down(), old()]).unwrap_err().starts_with("old:1 is too old"));
        assert_eq!(check(vec![Ok(own), Ok(peer), old()]), Ok(()));
        assert_eq!(check(vec![Ok(own), down(), down()]), Ok(()));
    }
}
