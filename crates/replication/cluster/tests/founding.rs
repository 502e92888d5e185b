//! Tests whole clusters in one process over loopback: founding, restarting, joining and rejected hosts.

#[path = "founding/copies.rs"]
mod copies;
#[path = "founding/host.rs"]
mod host;

use std::time::{Duration, Instant};

use conclave_cluster::{
    ClusterError, ClusterToken, FoundingError, LeaderHint, MetaClient, MetaClientError, MetaCommand, NodeState, Origin,
    TableClient, TableRevision,
};
use conclave_types::{ReplicaId, ShardId};
use host::{Host, SHARDS, TestHostSetup, founders, token, wait_for_table_matching};

const TIMEOUT: Duration = Duration::from_secs(30);

fn create_project_command(name: &str) -> MetaCommand {
    MetaCommand::CreateProject { project: name.parse().unwrap() }
}

async fn start_all(seeds: &[TestHostSetup]) -> Vec<Host> {
    let mut hosts = Vec::new();
    for seed in seeds {
        hosts.push(seed.start().await);
    }
    hosts
}

async fn stop_all(hosts: Vec<Host>) {
    for host in hosts {
        host.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_hosts_with_the_same_host_list_and_token_found_one_cluster() {
    let seeds = founders(3);
    let hosts = start_all(&seeds).await;
    let mut tables = Vec::new();
    for host in &hosts {
        tables.push(wait_for_table_matching(host.cluster.table(), |table| table.revision >= TableRevision(1)).await);
    }
    let table = &tables[0];
    assert!(tables.iter().all(|other| other.cluster == table.cluster));
    assert_eq!((table.shard_count(), table.replication, table.nodes.len()), (SHARDS, 3, 3));
    assert_eq!(table.meta_replicas.iter().map(|replica| replica.replica.0).collect::<Vec<_>>(), [1, 2, 3]);
    assert!(table.shards().all(|(_, shard)| shard.replicas.len() == 3));
    for (host, seed) in hosts.iter().zip(&seeds) {
        let node = table.node(host.cluster.node()).unwrap();
        assert_eq!((node.address.as_str(), node.state), (seed.address.as_str(), NodeState::Up));
        assert_eq!(table.groups_on_node(node.node).count(), 3);
    }
    for (number, host) in hosts.iter().enumerate() {
        let outcome = host.cluster.propose(create_project_command(&format!("project-{number}"))).await.unwrap();
        assert!(outcome.changed);
    }
    for host in &hosts {
        wait_for_table_matching(host.cluster.table(), |table| table.projects.len() == 4).await;
    }
    stop_all(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_host_founds_a_cluster() {
    let seeds = founders(1);
    let hosts = start_all(&seeds).await;
    let table = wait_for_table_matching(hosts[0].cluster.table(), |_| true).await;
    assert_eq!((table.replication, table.meta_replicas.len()), (1, 1));
    stop_all(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_host_keeps_its_node_id_and_catches_up() {
    let seeds = founders(3);
    let mut hosts = start_all(&seeds).await;
    for host in &hosts {
        wait_for_table_matching(host.cluster.table(), |_| true).await;
    }
    let stopped = hosts.pop().unwrap();
    let node = stopped.cluster.node();
    stopped.stop().await;
    hosts[0].cluster.propose(create_project_command("meanwhile")).await.unwrap();

    let again = seeds[2].start().await;
    assert_eq!(again.cluster.node(), node);
    let table = wait_for_table_matching(again.cluster.table(), |table| table.projects.len() == 2).await;
    assert_eq!(table.nodes.len(), 3);
    hosts.push(again);
    stop_all(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founding_fails_if_host_lists_or_tokens_differ() {
    let mut seeds = founders(2);
    let mut hosts = seeds[1].hosts();
    hosts.reverse();
    seeds[1].origin = Origin::founder(hosts, &seeds[1].address).unwrap();
    let started = start_all(&seeds).await;
    let failure = started[0].failure().await;
    assert!(matches!(&*failure, ClusterError::Founding(FoundingError::List { .. })), "{failure}");
    stop_all(started).await;

    let mut seeds = founders(2);
    seeds[1].token = "another cluster's token".parse().unwrap();
    let started = start_all(&seeds).await;
    let failure = started[0].failure().await;
    assert!(matches!(&*failure, ClusterError::Founding(FoundingError::Token { .. })), "{failure}");
    assert!(started[0].cluster.table().borrow().is_none());
    stop_all(started).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn initial_host_that_restarts_with_an_empty_data_folder_is_refused_as_an_unknown_host() {
    let seeds = founders(3);
    let mut hosts = start_all(&seeds).await;
    for host in &hosts {
        wait_for_table_matching(host.cluster.table(), |_| true).await;
    }
    hosts.pop().unwrap().stop().await;
    let emptied = seeds[2].emptied();
    let again = emptied.start().await;
    let failure = again.failure().await;
    assert!(matches!(&*failure, ClusterError::Founding(FoundingError::Stranger { .. })), "{failure}");
    assert!(again.cluster.table().borrow().is_none());
    hosts.push(again);
    stop_all(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn host_without_metadata_replica_serves_the_table_and_can_propose() {
    let seeds = founders(4);
    let hosts = start_all(&seeds).await;
    let fourth = &hosts[3];
    assert!(fourth.cluster.meta_leadership().is_none());
    wait_for_table_matching(fourth.cluster.table(), |table| table.nodes.len() == 4).await;
    fourth.cluster.propose(create_project_command("from-the-fourth")).await.unwrap();

    let outside = TableClient::start(vec![seeds[3].address.clone()], token());
    wait_for_table_matching(outside.table(), |table| table.projects.len() == 2).await;
    outside.shutdown().await;
    stop_all(hosts).await;
}

/// A host starts with the data folder of an earlier cluster that had the same addresses and token. The host can detect
/// the wrong folder only if every other host answers. In this test one other host is down, so the host keeps running
/// with the wrong folder.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn host_with_another_clusters_folder_cannot_change_the_table() {
    let seeds = founders(3);
    let first = start_all(&seeds).await;
    for host in &first {
        wait_for_table_matching(host.cluster.table(), |_| true).await;
    }
    stop_all(first).await;
    let again: Vec<TestHostSetup> = seeds.iter().map(TestHostSetup::emptied).collect();
    let mut hosts = start_all(&again).await;
    for host in &hosts {
        wait_for_table_matching(host.cluster.table(), |_| true).await;
    }
    hosts.pop().unwrap().stop().await;

    let lost = seeds[2].moved().start().await;
    let refused = lost.cluster.propose(create_project_command("of-the-first")).await;
    assert!(matches!(&refused, Err(MetaClientError::Unreachable { .. })), "{refused:?}");
    hosts[0].cluster.propose(create_project_command("of-the-second")).await.unwrap();
    let table = wait_for_table_matching(hosts[0].cluster.table(), |table| table.projects.len() == 2).await;
    assert!(table.node(lost.cluster.node()).is_none() && table.nodes.len() == 3);
    hosts.push(lost);
    stop_all(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_host_registers_and_registers_again_after_restarting_at_a_new_address() {
    let seeds = founders(1);
    let mut hosts = start_all(&seeds).await;
    wait_for_table_matching(hosts[0].cluster.table(), |_| true).await;
    let mut joining = TestHostSetup::new(Origin::Joined);
    joining.join = vec![seeds[0].address.clone()];
    let joined = joining.start().await;
    let node = joined.cluster.node();
    let registered = |address: String| {
        move |table: &conclave_cluster::ClusterTable| table.node(node).is_some_and(|node| node.address == address)
    };
    wait_for_table_matching(hosts[0].cluster.table(), registered(joining.address.clone())).await;
    wait_for_table_matching(joined.cluster.table(), registered(joining.address.clone())).await;
    joined.stop().await;

    let moved = joining.moved();
    hosts.push(moved.start().await);
    wait_for_table_matching(hosts[0].cluster.table(), registered(moved.address.clone())).await;
    stop_all(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_clients_receive_the_cluster_table_and_leader_hints_and_find_the_leader() {
    let seeds = founders(3);
    let hosts = start_all(&seeds).await;
    let outside = TableClient::start(vec![seeds[1].address.clone()], token());
    wait_for_table_matching(outside.table(), |_| true).await;

    let hint = |shard: u16, term, host: usize| LeaderHint {
        shard: ShardId(shard),
        term,
        replica: ReplicaId(1_000),
        address: seeds[host].address.clone(),
    };
    hosts[0].led.send_replace([hint(0, 1, 0), hint(1, 4, 0)].into_iter().collect());
    hosts[2].led.send_replace([hint(0, 2, 2), hint(1, 3, 2)].into_iter().collect());
    let mut leaders = outside.leaders();
    let known = tokio::time::timeout(
        TIMEOUT,
        leaders.wait_for(|known| {
            known.get(ShardId(0)) == Some(&hint(0, 2, 2)) && known.get(ShardId(1)) == Some(&hint(1, 4, 0))
        }),
    );
    known.await.unwrap().unwrap();

    let client = MetaClient::new(token());
    for seed in &seeds {
        let name = format!("by-{}", seed.address.replace([':', '.'], "-"));
        client.propose(std::slice::from_ref(&seed.address), &create_project_command(&name), TIMEOUT).await.unwrap();
    }
    wait_for_table_matching(outside.table(), |table| table.projects.len() == 4).await;

    let unknown_shard = MetaCommand::ActivateGroup { group: ShardId(SHARDS).single_group() };
    let refused = client.propose(&[seeds[0].address.clone()], &unknown_shard, TIMEOUT).await;
    assert!(matches!(&refused, Err(MetaClientError::Refused { reason }) if reason.contains("does not exist")));
    let stranger: ClusterToken = "a stranger's own token".parse().unwrap();
    let refused =
        MetaClient::new(stranger).propose(&[seeds[0].address.clone()], &create_project_command("x"), TIMEOUT).await;
    assert!(matches!(refused, Err(MetaClientError::Token { .. })), "{refused:?}");
    stop_all(hosts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn table_updates_arrive_while_one_metadata_host_is_down() {
    let seeds = founders(3);
    let mut hosts = start_all(&seeds).await;
    let addresses = seeds.iter().map(|seed| seed.address.clone()).collect();
    let outside = TableClient::start(addresses, token());
    wait_for_table_matching(outside.table(), |_| true).await;
    for host in &hosts {
        wait_for_table_matching(host.cluster.table(), |_| true).await;
    }
    hosts.remove(0).stop().await;
    let started = Instant::now();
    hosts[0].cluster.propose(create_project_command("later")).await.unwrap();
    wait_for_table_matching(outside.table(), |table| table.projects.len() == 2).await;
    assert!(started.elapsed() < TIMEOUT);
    stop_all(hosts).await;
}
