//! Lets a host with a new data folder find out whether its cluster exists already.
//!
//! A host asks the other hosts before it binds its own listener. If the first hosts of a new cluster start together,
//! their connections to each other are therefore refused at once, and no host waits. If the listeners were already
//! bound, each host would wait for answers from hosts that are waiting themselves.

use std::path::Path;
use std::time::Duration;

use conclave_types::NodeUuid;
use futures::future::join_all;
use tokio::time::{Instant, timeout};

use crate::balance::{ask_hosts, group_lacking_majority_without_node};
use crate::client::{Backoff, MetaClient, MetaClientError};
use crate::identity::{DataFolder, FolderError};
use crate::table::{ClusterTable, TableRevision};
use crate::token::ClusterToken;

/// Placeholder node id that this host sends when it probes other hosts. A host with a new data folder has no id that
/// the cluster knows.
const NO_NODE: NodeUuid = NodeUuid([0; 16]);
/// Time limit for asking one host.
const ASK_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between warnings while a host with an empty data folder waits to replace the node that had its address.
const WARN_INTERVAL: Duration = Duration::from_secs(5);

/// True if the data folder does not record a node identity yet, or records no cluster id.
pub fn is_new(path: &Path, token: &ClusterToken) -> bool {
    match DataFolder::open_existing_node_folder(path, token) {
        Ok(folder) => folder.cluster().is_none(),
        Err(error) => matches!(error, FolderError::Unknown { .. }),
    }
}

/// True if the cluster table lists the node id that is stored in the data folder at `path`. A host writes the cluster
/// id to its folder only after the table lists the host. After a crash in between, the folder has no cluster id and
/// looks new, although it may hold votes and acknowledged writes. Such a host must start with its existing data, and
/// must not [wait to replace its own node](wait_until_node_is_replaceable). That wait could last forever, because the
/// node's Raft groups may need this folder for a majority.
pub fn is_listed(path: &Path, token: &ClusterToken, table: &ClusterTable) -> bool {
    DataFolder::open_existing_node_folder(path, token).is_ok_and(|folder| table.node(folder.node()).is_some())
}

/// Asks each seed once for its table, and returns the newest. Returns `None` if no seed that answers has a cluster.
pub async fn find_cluster(client: &MetaClient, seeds: &[String]) -> Option<ClusterTable> {
    let tables = join_all(seeds.iter().map(|seed| timeout(ASK_TIMEOUT, table_of(client, seed)))).await;
    tables.into_iter().flatten().flatten().max_by_key(|table| table.revision)
}

/// Like [`find_cluster`], but retries for up to `patience`. A new pod often cannot reach the other hosts in its first
/// seconds, until DNS and network policies have been updated for the pod. Gives up at once if a host in `seeds` has a
/// different cluster token.
pub async fn wait_for_cluster(client: &MetaClient, seeds: &[String], patience: Duration) -> Option<ClusterTable> {
    let deadline = Instant::now() + patience;
    let mut pause = Backoff::default();
    let mut has_warned = false;
    loop {
        if let Some(table) = find_cluster(client, seeds).await {
            return Some(table);
        }
        let answers = join_all(seeds.iter().map(|seed| timeout(ASK_TIMEOUT, client.probe(seed, NO_NODE)))).await;
        let is_refused = answers.iter().any(|answer| matches!(answer, Ok(Err(MetaClientError::Token { .. }))));
        if is_refused || seeds.is_empty() || Instant::now() >= deadline {
            return None;
        }
        if !std::mem::replace(&mut has_warned, true) {
            let asked = seeds.join(", ");
            tracing::warn!("this host is new and no founder: waiting for a host of the cluster to answer at {asked}");
        }
        pause.wait().await;
    }
}

async fn table_of(client: &MetaClient, address: &str) -> Option<ClusterTable> {
    // First ask whether the host knows its cluster. A host that has no cluster table yet would never answer
    // `watch_table`.
    client.probe(address, NO_NODE).await.ok()?.cluster?;
    let mut tables = client.watch_table(address, TableRevision(0)).await.ok()?;
    ClusterTable::from_wire(tables.message().await.ok()??.table?).ok()
}

/// Waits until this host, whose data folder is empty, can safely replace the old node that the cluster table lists at
/// the address `advertise`. Returns the newest cluster table. If `table` lists no node at that address, returns `table`
/// at once.
///
/// Once this host takes the node's place, the node's old replicas can never be used again. But the node's old data
/// folder may be intact and merely unmounted, and a Raft group that has lost its majority may need that folder to
/// recover. The host therefore waits until each of the node's groups has a majority without the node.
pub async fn wait_until_node_is_replaceable(
    client: &MetaClient,
    mut table: ClusterTable,
    advertise: &str,
) -> ClusterTable {
    let mut pause = Backoff::default();
    let mut warn_at = Instant::now() + WARN_INTERVAL;
    loop {
        let Some(node) = table.nodes_not_removed().find(|node| node.address == advertise).map(|node| node.node) else {
            return table;
        };
        let reports = ask_hosts(client, &table).await;
        // Fetch the newest cluster table from all hosts, and only after `ask_hosts` has returned. To replace the node,
        // this host must give its new store a higher number than the table lists for that node. With an outdated table,
        // it could pick a number that is already in use.
        let hosts: Vec<String> = table.nodes_not_removed().map(|node| node.address.clone()).collect();
        let newest = find_cluster(client, &hosts).await;
        if let Some(newest) =
            newest.filter(|newest| newest.cluster == table.cluster && newest.revision > table.revision)
        {
            table = newest;
        }
        // Stop waiting if the node that this host would replace still answers. That node is then still listening on
        // this host's address. This host will fail to bind the address, and so cannot replace a running node.
        let Some(group) =
            group_lacking_majority_without_node(&table, &reports, node).filter(|_| !reports.contains_key(&node))
        else {
            return table;
        };
        if Instant::now() >= warn_at {
            warn_at += WARN_INTERVAL;
            tracing::warn!(
                "this host's data folder is empty, and it waits to take the place of node {node}: {group} has no majority \
                 without that node; start the other hosts, or bring this host's old data folder back; if the data \
                 is gone for good, give up all lost hosts with `conclave node remove`"
            );
        }
        pause.wait().await;
    }
}

/// Fails if a running host answers at the address that this host is about to use.
pub async fn check_address_is_free(client: &MetaClient, advertise: &str) -> Result<(), FolderError> {
    match client.probe(advertise, NO_NODE).await {
        Ok(answer) => Err(FolderError::AddressInUse { address: advertise.into(), node: answer.node }),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Origin;
    use crate::identity::store::FIRST_STORE;
    use crate::identity::tests::{founder, token};
    use crate::table::Node;
    use crate::table::tests::sample;

    #[test]
    fn empty_folder_at_a_known_address_takes_over_that_node_id_with_a_higher_store_number() {
        let root = tempfile::tempdir().unwrap();
        assert!(is_new(root.path(), &token()));
        let folder = DataFolder::open(root.path(), &token(), Origin::Joined).unwrap();
        assert!(is_new(root.path(), &token()));
        let mut table = sample();
        table.nodes.get_mut(&NodeUuid([2; 16])).unwrap().store = 5_000;
        for seconds in [1_000, 9_000] {
            folder.prepare_folder_for_existing_cluster(&table, "host-2:7000", seconds).unwrap();
            assert_eq!((folder.node(), folder.store()), (NodeUuid([2; 16]), 5_001), "also if the clock is behind");
        }
        assert!(!is_new(root.path(), &token()));
    }

    #[test]
    fn folder_without_a_cluster_id_keeps_its_node_id_and_store_number_if_the_table_lists_it() {
        let root = tempfile::tempdir().unwrap();
        let mut table = sample();
        assert!(!is_listed(root.path(), &token(), &table));
        let folder = DataFolder::open(root.path(), &token(), founder()).unwrap();
        assert!(!is_listed(root.path(), &token(), &table));
        let node = folder.node();
        let listed = table.nodes.remove(&NodeUuid([2; 16])).unwrap();
        table.nodes.insert(node, Node { node, ..listed });
        assert!(is_new(root.path(), &token()) && is_listed(root.path(), &token(), &table));
        folder.prepare_folder_for_existing_cluster(&table, "host-2:7000", 1_000).unwrap();
        assert_eq!((folder.node(), folder.store(), folder.cluster()), (node, FIRST_STORE, Some(table.cluster)));
    }

    #[test]
    fn empty_folder_of_an_unlisted_host_gets_a_new_store_number_only_if_the_host_is_a_founder() {
        for (origin, store) in [(Origin::Joined, FIRST_STORE), (founder(), 1_000)] {
            let root = tempfile::tempdir().unwrap();
            let folder = DataFolder::open(root.path(), &token(), origin).unwrap();
            let node = folder.node();
            folder.prepare_folder_for_existing_cluster(&sample(), "host-9:7000", 1_000).unwrap();
            assert_eq!((folder.node(), folder.store()), (node, store));
        }
    }
}
