//! Tests the `/ready` endpoint that Kubernetes probes.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::cluster::{Cluster, ClusterConfig, PATIENCE, THREE_HOSTS};

const FOUR_SHARDS: ClusterConfig =
    ClusterConfig { hosts: 3, shards: 4, replication: 3, ahead: Vec::new(), version_interval: None };
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Fetches `/ready` over HTTP/1.0, which avoids chunked encoding. Returns the status code and the body.
async fn fetch_readiness_endpoint(cluster: &Cluster, host: usize) -> (u16, String) {
    let mut stream = TcpStream::connect(cluster.address(host)).await.expect("the host listens");
    stream.write_all(b"GET /ready HTTP/1.0\r\nhost: host\r\n\r\n").await.expect("sent");
    let mut answer = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut answer)).await.expect("the host is silent").expect("read");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
    let code = head.split(' ').nth(1).expect("a status line").parse().expect("a number");
    (code, body.to_owned())
}

async fn wait_until_host_is_ready(cluster: &Cluster, host: usize) {
    let looks = async {
        loop {
            let (code, body) = fetch_readiness_endpoint(cluster, host).await;
            if code == 200 {
                return;
            }
            assert_eq!((code, body.lines().count()), (503, 1), "{body}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    timeout(PATIENCE, looks).await.expect("the host never becomes ready");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hosts_become_ready_only_after_every_founding_host_has_started() {
    let mut cluster = Cluster::configure_without_starting(THREE_HOSTS);
    cluster.start_host(0).await;
    cluster.start_host(1).await;
    for host in 0..2 {
        assert_eq!(fetch_readiness_endpoint(&cluster, host).await.0, 503, "a founder is missing");
    }
    cluster.start_host(2).await;
    for host in 0..3 {
        wait_until_host_is_ready(&cluster, host).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_that_lost_its_store_is_not_ready_until_its_replicas_are_rebuilt() {
    let mut cluster = Cluster::start(FOUR_SHARDS).await;
    for host in 0..3 {
        wait_until_host_is_ready(&cluster, host).await;
    }
    // Kill host 1 and discard host 0's store, so that only host 2 is intact. Rebuilding host 0 needs a majority of
    // intact hosts, and must therefore wait until host 1 is back.
    cluster.kill(1).await;
    cluster.lose_store(0).await;
    cluster.start_host(0).await;
    assert_eq!(fetch_readiness_endpoint(&cluster, 0).await.0, 503);
    assert_eq!(
        fetch_readiness_endpoint(&cluster, 2).await.0,
        200,
        "a host that lost its peers a moment ago is still ready"
    );

    cluster.start_host(1).await;
    wait_until_host_is_ready(&cluster, 0).await;
    let status = cluster.status(0).await;
    assert_eq!((status.store, status.shards.len()), (2, 4));
    for replica in status.shards.iter().chain(&status.metadata) {
        assert!(replica.voters.contains(&replica.replica_id) && replica.voters.len() == 3, "{replica:?}");
    }
}
