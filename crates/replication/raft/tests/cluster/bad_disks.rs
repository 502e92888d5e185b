//! Tests that a leader whose disk hangs or is slow makes way, if the group gains by that.

use std::time::Duration;

use conclave_raft::{DiskCondition, Leadership, LeadershipTransferError, ProposeError, RaftOptions};
use conclave_types::ReplicaId;

use crate::harness::{Cluster, options_for_stable_leader, propose};

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
const FOR_EVER: Duration = Duration::from_secs(3_600);

/// Returns a group of three, its leader and its followers.
async fn start() -> (Cluster, u64, Vec<u64>) {
    let options = RaftOptions { disk_check_interval: CHECK_INTERVAL, ..options_for_stable_leader() };
    let cluster = Cluster::start(3, options).await;
    let first = cluster.propose("first").await;
    for host in cluster.running() {
        cluster.applied(host, first).await;
    }
    let (leader, _) = cluster.leader().await;
    let followers = cluster.running().into_iter().filter(|host| *host != leader).collect();
    (cluster, leader, followers)
}

async fn wait_for_condition(cluster: &Cluster, host: u64, condition: DiskCondition) {
    let disk = cluster.hosts[&host].node.disk_health();
    cluster.until(&format!("host {host} is {condition:?}"), || disk.condition() == condition).await;
}

fn leads(cluster: &Cluster, host: u64) -> bool {
    matches!(cluster.group(host).status().leadership, Leadership::Leader { .. })
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_leader_with_a_hung_disk_is_replaced_and_leads_again_only_after_it_has_recovered() {
    let (cluster, hung, followers) = start().await;
    cluster.hosts[&hung].sync_time.send_replace(FOR_EVER);
    let (successor, _) = cluster.wait_for_leader_among(&followers).await;
    cluster.until("the old leader redirects", || !leads(&cluster, hung)).await;
    assert!(matches!(propose(&cluster.group(hung), "refused").await, Err(ProposeError::NotLeader { .. })));
    let index = propose(&cluster.group(successor), "meanwhile").await.expect("two disks work");
    let (disk, back) = (cluster.hosts[&hung].node.disk_health(), [ReplicaId(hung)].into());
    cluster.until("the process may end", || disk.may_process_end()).await;
    assert_eq!(cluster.group(successor).transfer_leader_to(&back).await, Err(LeadershipTransferError::NoTarget));

    cluster.hosts[&hung].sync_time.send_replace(Duration::ZERO);
    cluster.applied(hung, index).await;
    wait_for_condition(&cluster, hung, DiskCondition::Healthy).await;
    cluster.applied(hung, cluster.propose("afterwards").await).await;
    let index = cluster.propose("and again").await;
    cluster.applied(hung, index).await;
    assert_eq!(cluster.group(successor).transfer_leader_to(&back).await, Ok(ReplicaId(hung)));
}

#[tokio::test(flavor = "multi_thread")]
async fn distrusted_disk_regains_trust_although_its_host_has_lost_all_replicas() {
    let (cluster, slow, _) = start().await;
    cluster.hosts[&slow].sync_time.send_replace(6 * CHECK_INTERVAL);
    wait_for_condition(&cluster, slow, DiskCondition::Slow).await;
    cluster.group(slow).shutdown().await;
    cluster.hosts[&slow].sync_time.send_replace(Duration::ZERO);
    wait_for_condition(&cluster, slow, DiskCondition::Healthy).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_with_a_slow_disk_hands_over() {
    let (cluster, slow, followers) = start().await;
    cluster.hosts[&slow].sync_time.send_replace(6 * CHECK_INTERVAL);
    wait_for_condition(&cluster, slow, DiskCondition::Slow).await;
    let (successor, _) = cluster.wait_for_leader_among(&followers).await;
    cluster.applied(slow, cluster.propose("replicated to the slow disk too").await).await;
    let back = cluster.group(successor).transfer_leader_to(&[ReplicaId(slow)].into()).await;
    assert_eq!(back, Err(LeadershipTransferError::NoTarget));
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_with_a_hung_disk_stays_if_the_healthy_voters_are_no_majority() {
    let (cluster, leader, followers) = start().await;
    let before = cluster.leader().await;
    let hung = [followers[0], leader];
    for host in hung {
        cluster.hosts[&host].sync_time.send_replace(FOR_EVER);
    }
    let pending = cluster.group(leader).begin("pending".into(), None).await.expect("the leader accepts");
    for host in hung {
        wait_for_condition(&cluster, host, DiskCondition::Hung).await;
        assert!(!cluster.hosts[&host].node.disk_health().may_process_end());
    }
    assert_eq!(cluster.leader().await, before);
    cluster.hosts[&leader].sync_time.send_replace(Duration::ZERO);
    pending.outcome().await.expect("the same leader acknowledges it");
}
