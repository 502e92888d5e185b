//! Tests that a call to the wrong host, or to one that is not ready, gets a redirect or a retryable error.

use conclave_proto::status::metadata_of;
use conclave_proto::v1::ErrorReason;
use tokio::time::timeout;

use crate::calls::{Caller, reason, refusal};
use crate::cluster::{Cluster, ClusterConfig, ONE_HOST, PATIENCE, THREE_HOSTS};

#[tokio::test]
async fn call_to_a_host_without_the_shard_fails_with_a_stale_shard_map_error() {
    let apart = ClusterConfig { hosts: 2, ..ONE_HOST };
    let cluster = Cluster::start(apart).await;
    let (leader, _) = cluster.leader("lab").await;
    let other = cluster.caller(1 - leader, "ada").await;
    assert_eq!(refusal(other.create_room("lab").await), ErrorReason::StaleEpoch);
    assert_eq!(refusal(other.begin("lab").await), ErrorReason::StaleEpoch);
    assert!(cluster.caller(leader, "ada").await.create_room("lab").await.is_ok());
}

#[tokio::test]
async fn call_to_a_follower_is_refused_with_the_leaders_address() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (leader, _, _) = cluster.with_room("lab", "ada").await;
    let follower = cluster.caller((leader + 1) % 3, "ada").await;
    // Retry until the refusal names the leader. The follower may not know its leader yet when the first calls arrive.
    let named = async {
        loop {
            let status = follower.get_room("lab").await.expect_err("a follower serves nobody");
            assert_eq!(reason(&status), ErrorReason::NotLeader);
            if let Some(named) = metadata_of(&status).remove("leader") {
                return named;
            }
        }
    };
    let named = timeout(PATIENCE, named).await.expect("the follower never hears of its leader");
    assert_eq!(named, cluster.address(leader));
    assert_eq!(refusal(follower.begin("lab").await), ErrorReason::NotLeader);
}

#[tokio::test]
async fn calls_to_a_host_that_has_no_cluster_table_fail_with_the_reason_no_leader() {
    let mut cluster = Cluster::configure_without_starting(THREE_HOSTS);
    cluster.start_host(0).await;
    let (address, claims) = (cluster.address(0), cluster.claims("ada"));
    let ada = Caller::connect(address, [1; 32], claims, cluster.shared_clock(0));
    assert_eq!(refusal(ada.get_room("lab").await), ErrorReason::NoLeader);
    assert_eq!(refusal(ada.begin("lab").await), ErrorReason::NoLeader);
}
