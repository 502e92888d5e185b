//! Tests slow but working disks. Clients wait longer, but get no errors, and no election takes place.

use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1::{NewItem, SendItemsRequest};
use conclave_tests::cluster::{Cluster, STABLE_LEADERS};
use conclave_tests::faults::run_with_fault_injection;
use conclave_tests::scale::small_or_full;
use conclave_tests::site::Layout;
use conclave_tests::status;
use tokio::time::Instant;

const ROOM: &str = "slow";
/// Delay added to each log sync. It exceeds the election timeout.
const SLOWER_MS: u64 = 1_200;
const REPLICATED_WITHIN: Duration = Duration::from_secs(60);
const CLIENTS: usize = 4;
const ITEM_BYTES: usize = 64 << 10;

#[test]
fn slow_disks_cause_no_election_and_no_failed_send() {
    let switches = tempfile::tempdir().expect("a folder");
    let switch = switches.path().join("slow");
    let point = format!("log-synced:{SLOWER_MS}:{}", switch.display());
    let environment = [("CONCLAVE_SLOW_POINT", point.as_str()), STABLE_LEADERS];
    run_with_fault_injection(Layout::plain(3, 4), &environment, async |site| {
        let client = site.cluster().client_with_room("sender", ROOM).await?;
        send(&client, Instant::now()).await?;
        // Wait until every shard has elected its first leader.
        site.wait_until_replicated(REPLICATED_WITHIN).await?;
        let before = terms(site.cluster()).await?;
        std::fs::write(&switch, "")?;
        let until = Instant::now() + Duration::from_secs(small_or_full(6, 15));
        let sent = futures::future::try_join_all((0..CLIENTS).map(|_| send(&client, until))).await?;
        std::fs::remove_file(&switch)?;
        ensure!(sent.iter().all(|sent| *sent > 0), "{sent:?} batches were sent by each client");
        ensure!(terms(site.cluster()).await? == before, "a leader was lost");
        Ok(())
    });
}

/// Sends batches one after another until the time `until`, and returns the number of batches sent. Any error fails the
/// test.
async fn send(client: &Client, until: Instant) -> Result<u64> {
    let body = Bytes::from(vec![b's'; ITEM_BYTES]);
    for batch in 1.. {
        let items = vec![NewItem { body: body.clone(), ..Default::default() }];
        let parent = format!("rooms/{ROOM}/queues/jobs");
        client.send_items(SendItemsRequest { parent, items, ..Default::default() }).await?;
        if Instant::now() >= until {
            return Ok(batch);
        }
    }
    Ok(0)
}

/// Returns the Raft term of each shard on each host.
async fn terms(cluster: &Cluster) -> Result<Vec<Vec<u64>>> {
    let mut terms = Vec::new();
    for host in 0..cluster.hosts() {
        terms.push(status::fetch_host_status(cluster, host).await?.shards.iter().map(|shard| shard.term).collect());
    }
    Ok(terms)
}
