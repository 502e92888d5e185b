//! Tests copied data folders, old snapshots and changed addresses.

use conclave_cluster::{ClusterError, ClusterTable, CopyError, MetaClient, MetaCommand, StartError};

use crate::host::{Host, TestHostSetup, founders, token, wait_for_table_matching};
use crate::{TIMEOUT, create_project_command, start_all, stop_all};

/// Starts the hosts, and waits until each of them has a table that lists them all at their addresses.
async fn start_and_wait_until_listed(setups: &[TestHostSetup]) -> Vec<Host> {
    let hosts = start_all(setups).await;
    let lists_all = |table: &ClusterTable| {
        hosts.iter().zip(setups).all(|(host, setup)| table.node(host.cluster.node()).unwrap().address == setup.address)
    };
    for host in &hosts {
        wait_for_table_matching(host.cluster.table(), lists_all).await;
    }
    hosts
}

async fn stopped_cluster(hosts: usize) -> Vec<TestHostSetup> {
    let setups = founders(hosts);
    stop_all(start_and_wait_until_listed(&setups).await).await;
    setups
}

async fn assert_all_work_and_stop(hosts: Vec<Host>) {
    for host in &hosts {
        host.cluster.propose(create_project_command("afterwards")).await.unwrap();
        assert!(host.cluster.failure().borrow().is_none());
    }
    stop_all(hosts).await;
}

#[tokio::test]
async fn no_copy_or_registration_takes_the_place_of_a_running_host() {
    // The fourth host has no metadata replica, and so no stored table.
    let setups = stopped_cluster(4).await;
    let mut copies: Vec<_> = setups.iter().map(TestHostSetup::copied).collect();
    let hosts = start_and_wait_until_listed(&setups).await;
    for (copy, original) in copies.iter().zip(&setups) {
        let refused = copy.try_start().await.err();
        let Some(StartError::Copy(CopyError::OriginalRuns { address, .. })) = refused else { panic!("{refused:?}") };
        assert_eq!(address, original.address);
    }

    // A cloned machine also has the configuration of its original.
    copies[1].address = setups[1].address.clone();
    let clone = copies[1].start().await;
    assert!(matches!(*clone.failure().await, ClusterError::Copy(_)));
    clone.stop().await;

    for (address, store) in [(&setups[3].address, 1), (&setups[2].address, 2)] {
        let node = hosts[2].cluster.node();
        let register = MetaCommand::RegisterNode { node, address: address.clone(), zone: String::new(), store };
        let refused = MetaClient::new(token()).propose(&setups[0].hosts(), &register, TIMEOUT).await.unwrap_err();
        assert!(refused.to_string().contains("is a copy of"), "{refused}");
    }
    assert_all_work_and_stop(hosts).await;
}

#[tokio::test]
async fn copies_that_formed_their_own_cluster_do_not_disturb_the_originals() {
    let setups = stopped_cluster(3).await;
    let mut copies: Vec<_> = setups[..2].iter().map(TestHostSetup::copied).collect();
    copies[1].join = vec![copies[0].address.clone()];
    let drill = start_and_wait_until_listed(&copies).await;
    drill[0].cluster.propose(create_project_command("drill")).await.unwrap();

    // The copies keep calling the third host, which starts last.
    let hosts = start_and_wait_until_listed(&setups).await;
    hosts[2].cluster.propose(create_project_command("live")).await.unwrap();
    for host in &hosts {
        let has = |table: &ClusterTable, name: &str| table.projects.iter().any(|project| project.to_string() == name);
        let table = wait_for_table_matching(host.cluster.table(), |table| has(table, "live")).await;
        assert!(!has(&table, "drill"));
    }
    stop_all(drill).await;
    assert_all_work_and_stop(hosts).await;
}

#[tokio::test]
async fn old_snapshot_is_refused_by_a_restarted_peer_without_a_leader_and_the_newest_folder_returns() {
    let setups = stopped_cluster(3).await;
    let snapshot = setups[2].copied().at_address_of(&setups[2]);
    let hosts = start_all(&setups).await;
    setups[0].wait_until_it_knows_better(hosts[2].cluster.node(), &snapshot).await;
    stop_all(hosts).await;

    let witness = setups[0].start().await;
    let restored = snapshot.start().await;
    let failure = restored.failure().await;
    assert!(matches!(*failure, ClusterError::Copy(CopyError::Older { .. })), "{failure}");
    stop_all(vec![witness, restored]).await;
    let again = snapshot.try_start().await.err();
    assert!(matches!(again, Some(StartError::Copy(CopyError::Older { .. }))), "{again:?}");

    assert_all_work_and_stop(start_all(&setups).await).await;
}

#[tokio::test]
async fn hosts_that_all_moved_find_each_other_through_one_host_without_a_metadata_replica() {
    let mut moved: Vec<_> = stopped_cluster(4).await.iter().map(TestHostSetup::moved).collect();
    let join = [moved[3].address.clone(), moved[0].address.clone()];
    for setup in &mut moved {
        setup.join = join.iter().filter(|host| **host != setup.address).take(1).cloned().collect();
    }
    assert_all_work_and_stop(start_and_wait_until_listed(&moved).await).await;
}
