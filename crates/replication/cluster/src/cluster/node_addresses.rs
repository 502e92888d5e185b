//! Looks up a node's address, so that a host can check the certificate of a caller that claims to be that node.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;

use conclave_transport::PeerGate;
use conclave_types::{GroupId, NodeUuid};
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{BoxStream, FuturesUnordered, StreamExt};

use super::Cluster;
use crate::client::MetaClient;
use crate::table::{ClusterTable, TableRevision};

impl Cluster {
    /// Returns the node's address in this host's copy of the table.
    pub fn listed_address(&self, node: NodeUuid) -> Option<String> {
        Some(self.endpoint.table.borrow().as_ref()?.node(node)?.address.clone())
    }

    /// Asks other hosts for the node's address, and yields each answer as it arrives. A host that is asked delays its
    /// answer until its cluster table is newer than the local table. That may never happen, so the caller must set a
    /// timeout.
    ///
    /// While the cluster is being founded, no host has a cluster table in which to look up the address. So if this host
    /// has no table, it also asks each seed (a configured host address) for its node id. If the id is `node`, the
    /// seed's address is the answer.
    pub fn reported_addresses(&self, node: NodeUuid) -> BoxStream<'static, String> {
        let own_table = self.endpoint.table.borrow().clone();
        let members = own_table.iter().flat_map(|table| table.members(GroupId::META));
        let others = members.filter(|(replica, _)| replica.node != self.node).map(|(_, host)| host.address.clone());
        let hosts: BTreeSet<String> = others.chain(self.seeds.iter().cloned()).collect();
        let answers: FuturesUnordered<BoxFuture<'static, Option<String>>> = FuturesUnordered::new();
        // After all hosts have moved, no table lists the new addresses until the hosts have elected a leader.
        answers.push(ready(self.endpoint.peers.reached_address(node)).boxed());
        for host in hosts {
            if own_table.is_none() {
                answers.push(address_if_node_answers_there(self.client.clone(), host.clone(), self.node, node).boxed());
            }
            answers.push(fetch_newer_node_address(self.client.clone(), host, own_table.clone(), node).boxed());
        }
        answers.filter_map(ready).boxed()
    }
}

async fn address_if_node_answers_there(
    client: MetaClient,
    host: String,
    asking: NodeUuid,
    node: NodeUuid,
) -> Option<String> {
    let answer = client.probe(&host, asking).await.ok()?;
    (answer.node == node).then_some(host)
}

async fn fetch_newer_node_address(
    client: MetaClient,
    host: String,
    own_table: Option<Arc<ClusterTable>>,
    node: NodeUuid,
) -> Option<String> {
    let known = own_table.as_ref().map_or(TableRevision(0), |table| table.revision);
    let mut tables = client.watch_table(&host, known).await.ok()?;
    let newer = ClusterTable::from_wire(tables.message().await.ok()??.table?).ok()?;
    if own_table.is_some_and(|own| own.cluster != newer.cluster) {
        return None;
    }
    Some(newer.node(node)?.address.clone())
}
