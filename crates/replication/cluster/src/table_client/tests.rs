//! Tests the client against hosts in memory, on a paused clock.

mod fake_hosts;

use conclave_types::{NodeUuid, ShardId};
use tokio::time::{Instant, sleep};

use super::hosts::MAJORITY_TIMEOUT;
use super::*;
use crate::table::tests::sample;
use crate::table::{Secret, TableRevision};
use fake_hosts::{Hosts, Role, address};

/// Returns a table of the hosts 1 to 3. `project` distinguishes tables of the same revision.
fn table(revision: u64, project: &str) -> ClusterTable {
    let mut table = ClusterTable { revision: TableRevision(revision), ..sample() };
    table.projects.insert(project.parse().unwrap());
    table
}

/// Reduces a table to host 1.
fn alone(mut table: ClusterTable) -> ClusterTable {
    table.nodes.retain(|node, _| *node == NodeUuid([1; 16]));
    table.meta_replicas.truncate(1);
    table.grouping.placements.values_mut().for_each(|shard| shard.replicas.truncate(1));
    ClusterTable { replication: 1, ..table }
}

fn founded_again() -> ClusterTable {
    ClusterTable { cluster: ClusterUuid([7; 16]), secret: Secret::new([7; 32]), ..alone(table(50, "other")) }
}

/// Starts the hosts that `table` lists. The last one leads.
fn cluster(table: &ClusterTable) -> Hosts {
    let hosts = Hosts::default();
    let count = u8::try_from(table.nodes.len()).unwrap();
    (1..count).for_each(|host| hosts.start(host, Role::Follower, table));
    hosts.start(count, Role::Leader(5), table);
    hosts
}

async fn first_table(client: &TableClient) -> ClusterTable {
    client.table().wait_for(Option::is_some).await.unwrap().as_deref().unwrap().clone()
}

/// Moves the clock past several reconnects, and returns the client's table.
async fn settled(client: &TableClient) -> ClusterTable {
    sleep(Duration::from_secs(5)).await;
    client.table().borrow().as_deref().unwrap().clone()
}

async fn assert_table_stays(client: &TableClient) {
    let mut tables = client.table();
    tables.mark_unchanged();
    let table = settled(client).await;
    assert!(!tables.has_changed().unwrap(), "the table changed, last to {:?}", table.revision);
}

fn leader(client: &TableClient) -> (String, u64) {
    let hint = client.leaders().borrow().get(ShardId(0)).unwrap().clone();
    (hint.address, hint.term)
}

#[tokio::test(start_paused = true)]
async fn restored_table_and_leaders_are_loaded_at_a_lower_equal_or_higher_revision() {
    for restored in [table(4, "restored"), table(9, "restored"), table(12, "restored"), table(9, "lost")] {
        let hosts = cluster(&alone(table(9, "lost")));
        let client = hosts.client(&[1]);
        settled(&client).await;
        let restored = alone(restored);
        hosts.start(1, Role::Leader(2), &restored);
        assert_eq!(settled(&client).await, restored);
        assert_eq!(leader(&client), (address(1), 2));
        assert_ne!(client.leaders().borrow().generation(), 0);

        let next = alone(table(restored.revision.0 + 1, "next"));
        hosts.publish(1, &next);
        assert_eq!(settled(&client).await, next);
    }
}

#[tokio::test(start_paused = true)]
async fn shard_is_led_only_while_a_connected_host_reports_it() {
    let table = table(9, "kept");
    let hosts = cluster(&table);
    let client = hosts.client(&[1, 2, 3]);
    for (role, is_led) in [(Role::Follower, false), (Role::Leader(20), true), (Role::Hung, false)] {
        hosts.start(3, role, &table);
        settled(&client).await;
        assert_eq!(client.leaders().borrow().is_led(ShardId(0)), is_led);
    }
}

#[tokio::test(start_paused = true)]
async fn lagging_hosts_never_take_the_table_back() {
    let hosts = cluster(&table(9, "revoked"));
    let client = hosts.client(&[1, 2, 3]);
    settled(&client).await;
    hosts.start(1, Role::Follower, &table(8, "old"));
    hosts.start(2, Role::Follower, &table(8, "old"));
    assert_table_stays(&client).await;
    assert_eq!(client.leaders().borrow().generation(), 0);
    // After a power loss, all hosts show an old table until they have replayed their logs.
    hosts.start(3, Role::Follower, &table(8, "old"));
    assert_table_stays(&client).await;
}

#[tokio::test(start_paused = true)]
async fn host_that_missed_a_restore_does_not_bring_the_lost_table_back() {
    let hosts = cluster(&table(9, "lost"));
    let client = hosts.client(&[1, 2, 3]);
    settled(&client).await;
    let restored = table(5, "restored");
    hosts.start(2, Role::Follower, &restored);
    hosts.start(3, Role::Leader(2), &restored);
    assert_eq!(settled(&client).await, restored);
    hosts.publish(1, &table(10, "lost"));
    assert_table_stays(&client).await;
    hosts.stop(2);
    hosts.stop(3);
    assert_table_stays(&client).await;
}

#[tokio::test(start_paused = true)]
async fn host_restored_from_before_the_cluster_grew_does_not_take_the_table_back() {
    let hosts = cluster(&table(9, "revoked"));
    hosts.start(1, Role::Leader(2), &alone(table(4, "old")));
    let client = hosts.client(&[1, 2, 3]);
    assert_eq!(first_table(&client).await, table(9, "revoked"));
    assert_table_stays(&client).await;
}

#[tokio::test(start_paused = true)]
async fn client_follows_the_majority_and_names_the_foreign_host() {
    let real = table(9, "real");
    let hosts = cluster(&real);
    hosts.start(1, Role::Leader(99), &founded_again());
    // Host 4 is down, and the last two lists end in a tie.
    for seeds in [&[1, 2, 3][..], &[3, 2, 1], &[1, 1, 1, 2, 3], &[1, 2], &[1, 2, 4]] {
        let client = hosts.client(seeds);
        assert_eq!(first_table(&client).await, real, "{seeds:?}");
        let foreign = ForeignHost { address: address(1), theirs: founded_again().cluster, ours: real.cluster };
        assert_eq!(client.foreign_hosts().await, [foreign]);
        assert_table_stays(&client).await;
        assert_eq!(leader(&client), (address(3), 5));
    }
}

#[tokio::test(start_paused = true)]
async fn joining_host_follows_the_majority() {
    let hosts = cluster(&table(9, "real"));
    hosts.start(1, Role::Leader(1), &founded_again());
    let host = SubscribingHost { address: address(4), seeds: [1, 2, 3].map(address).into(), is_founder: false };
    let client = TableClient::for_host(host, hosts.meta_client(), watch::Sender::new(None));
    assert_eq!(first_table(&client).await, table(9, "real"));
    hosts.publish(2, &table(10, "real"));
    assert_eq!(settled(&client).await, table(10, "real"));
}

#[tokio::test(start_paused = true)]
async fn start_waits_only_if_hosts_hang_and_no_majority_answers() {
    let real = table(9, "real");
    for (down, hung, wait) in
        [(&[1, 2][..], &[][..], Duration::ZERO), (&[], &[1], Duration::ZERO), (&[], &[1, 2], MAJORITY_TIMEOUT)]
    {
        let hosts = cluster(&real);
        down.iter().for_each(|host| hosts.stop(*host));
        hung.iter().for_each(|host| hosts.start(*host, Role::Hung, &real));
        let began = Instant::now();
        assert_eq!(first_table(&hosts.client(&[1, 2, 3])).await, real);
        assert_eq!(began.elapsed(), wait, "down: {down:?}, hung: {hung:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn client_leaves_a_foreign_host_for_the_real_cluster_and_stays_during_an_outage() {
    let hosts = cluster(&founded_again());
    let client = hosts.client(&[1, 2, 3]);
    assert_eq!(settled(&client).await, founded_again());
    hosts.start(2, Role::Leader(3), &table(9, "real"));
    assert_eq!(settled(&client).await, table(9, "real"));
    assert_eq!(leader(&client), (address(2), 3));
    hosts.publish(2, &table(10, "real"));
    assert_eq!(settled(&client).await, table(10, "real"));
    hosts.stop(2);
    assert_table_stays(&client).await;
}

#[tokio::test(start_paused = true)]
async fn only_configured_host_replaces_the_cluster_only_if_it_was_the_whole_cluster() {
    for (before, after) in [(table(9, "real"), table(9, "real")), (alone(table(9, "real")), founded_again())] {
        let hosts = cluster(&before);
        let client = hosts.client(&[1]);
        settled(&client).await;
        hosts.start(1, Role::Leader(1), &founded_again());
        assert_eq!(settled(&client).await, after);
    }
}

#[tokio::test(start_paused = true)]
async fn client_follows_a_recovered_cluster_and_does_not_return_to_the_old_hosts() {
    let old = table(9, "real");
    let hosts = cluster(&old);
    let client = hosts.client(&[1, 2, 3]);
    settled(&client).await;
    let recovered = ClusterTable { cluster: ClusterUuid([8; 16]), ..alone(table(1 << 32, "real")) };
    hosts.stop(2);
    hosts.stop(3);
    hosts.start(1, Role::Leader(1), &recovered);
    assert_eq!(settled(&client).await, recovered);
    hosts.start(2, Role::Follower, &old);
    hosts.start(3, Role::Leader(6), &old);
    hosts.stop(1);
    assert_table_stays(&client).await;
}

#[tokio::test(start_paused = true)]
async fn hosts_that_are_too_old_are_followed_only_once_they_are_upgraded() {
    let (hosts, table) = (Hosts::default(), table(7, "old"));
    (1..=3).for_each(|host| hosts.start(host, Role::TooOld, &table));
    let client = hosts.client(&[1, 2, 3]);
    assert!(timeout(Duration::from_secs(60), first_table(&client)).await.is_err());
    let refusal = hosts.meta_client().check_release(&address(1)).await.unwrap_err().to_string();
    assert!(refusal.starts_with("host-1:7000 is too old") && refusal.contains("to 0.4.0 first"), "{refusal}");
    (1..=3).for_each(|host| hosts.start(host, Role::Follower, &table));
    assert_eq!(first_table(&client).await, table);
}
