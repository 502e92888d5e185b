//! Checks that the hosts named in the configuration belong to one cluster.

use conclave_cluster::table_client::ForeignHost;
use conclave_cluster::{MetaClient, TableClient};
use tokio::time::timeout;

use super::finding::Finding;
use super::peers::{ANSWER_WITHIN, Peer};

/// Returns one finding for each host that is not in the cluster of the majority.
pub async fn check(client: MetaClient, peers: &[Peer]) -> Vec<Finding> {
    let answering: Vec<String> =
        peers.iter().filter(|peer| peer.ahead_ms.is_ok()).map(|peer| peer.address.clone()).collect();
    if answering.len() < 2 {
        return Vec::new();
    }
    let client = TableClient::start_with_meta_client(answering, client);
    // Hosts that are still founding their cluster have no table, and so cannot differ.
    let foreign = timeout(ANSWER_WITHIN, client.foreign_hosts()).await.unwrap_or_default();
    client.shutdown().await;
    foreign.iter().map(|host| Finding::problem("host", host.to_string(), ForeignHost::REMEDY)).collect()
}
