//! Asks all hosts for their tables, replicas and shards. Needs no leader, and writes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_proto::internal::v1::ListOwnersRequest;
use conclave_proto::internal::v1::repair_service_client::RepairServiceClient;
use conclave_raft::Owner;
use conclave_types::{GroupId, NodeUuid, ShardId};
use futures::future::join_all;

use super::replicas::Replicas;
use crate::arrival::find_cluster;
use crate::balance::{Reports, ask_hosts};
use crate::client::MetaClient;
use crate::table::grouping::shard_from_wire;
use crate::table::{ClusterTable, Node, NodeState};

/// Number of times that the hosts are asked again because the table has changed. A healthy cluster may never rest.
const REFRESHES: usize = 3;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The owner of each shard in one store.
pub(super) type Owners = BTreeMap<ShardId, Owner>;

/// The state of a cluster according to the hosts that answer.
pub struct Survey {
    /// The newest table that a host holds. While the metadata group has no majority, it also lists the hosts that the
    /// others have met since.
    pub table: ClusterTable,
    /// At least as new as the table.
    pub reports: Reports,
    /// Lacks the hosts that are too old for a repair.
    pub(super) owners: BTreeMap<NodeUuid, Owners>,
}

impl Survey {
    pub async fn take(client: &MetaClient, table: ClusterTable) -> Survey {
        let mut survey = Survey { reports: ask_hosts(client, &table).await, table, owners: BTreeMap::new() };
        for _ in 0..REFRESHES {
            if !survey.take_newer_table(client).await && !survey.add_unlisted_hosts(client).await {
                break;
            }
            survey.reports = ask_hosts(client, &survey.table).await;
        }
        // A host on an older copy of its data folder is about to exit.
        let nodes = &survey.table.nodes;
        survey.reports.retain(|node, report| nodes.get(node).is_some_and(|node| node.store <= report.store));
        let asked = survey.answering().map(async |node| Some((node.node, list_owners(client, &node.address).await?)));
        let owners = join_all(asked).await.into_iter().flatten().collect();
        Survey { owners, ..survey }
    }

    pub(super) fn answering(&self) -> impl Iterator<Item = &Node> {
        self.table.nodes_not_removed().filter(|node| self.reports.contains_key(&node.node))
    }

    async fn take_newer_table(&mut self, client: &MetaClient) -> bool {
        let is_ahead = |node: &&Node| self.reports[&node.node].table_revision > self.table.revision.0;
        let ahead: Vec<String> = self.answering().filter(is_ahead).map(|node| node.address.clone()).collect();
        let newer = find_cluster(client, &ahead).await.filter(|newer| newer.cluster == self.table.cluster);
        newer.map(|newer| self.table = newer).is_some()
    }

    /// Hosts without a metadata replica keep their table only in memory, so the newest table may lack hosts that vote.
    async fn add_unlisted_hosts(&mut self, client: &MetaClient) -> bool {
        if !Replicas::new(&self.table, &self.reports).lacks_majority(GroupId::META) {
            return false;
        }
        let answers = join_all(self.answering().map(|node| client.probe(&node.address, node.node))).await;
        let met: BTreeMap<_, _> = answers.into_iter().flatten().flat_map(|answer| answer.starts.met).collect();
        let listed = self.table.nodes.len();
        for ((node, store), met) in met.into_iter().rev() {
            if self.table.nodes_not_removed().all(|other| other.address != met.address) {
                // The host registers its zone again when it gets the repaired table.
                let host = Node { node, address: met.address, zone: String::new(), state: NodeState::Up, store };
                self.table.nodes.entry(node).or_insert(host);
            }
        }
        self.table.nodes.len() > listed
    }
}

async fn list_owners(client: &MetaClient, address: &str) -> Option<Owners> {
    let mut host = RepairServiceClient::new(client.connect(address).await.ok()?);
    let answer = host.list_owners(client.request(ListOwnersRequest {}, Some(CALL_TIMEOUT))).await.ok()?;
    let owners = answer.into_inner().owners.into_iter();
    owners.map(|(shard, owner)| Some((shard_from_wire(shard).ok()?, Owner::from_report(owner)?))).collect()
}
