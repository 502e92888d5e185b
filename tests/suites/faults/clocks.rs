//! Tests wall clocks that jump by two hours: no lease ends more than two seconds early or late, and other clients are
//! not affected.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{NewItem, ReceiveItemsRequest, SendItemsRequest};
use conclave_tests::site::{Clocks, Disks, Layout, Wires};

use super::scene::{Fixture, HOSTS, RECOVER_WITHIN, SHARDS, run_test};

const LAYOUT: Layout =
    Layout { hosts: HOSTS, shards: SHARDS, disks: Disks::Shared, wires: Wires::Loopback, clocks: Clocks::PerHost };

const TWO_HOURS: i64 = 7_200;
/// Lease duration. The lease is long enough for the test to tell whether it expired early or on time.
const LEASE: Duration = Duration::from_secs(5);
/// Maximum time by which a lease may expire early or late.
const OFF: Duration = Duration::from_secs(2);
/// Delay from the start of the lease to the clock jump.
const JUMP_AFTER: Duration = Duration::from_millis(500);
const DAY: i64 = 86_400;
const WAIT: Duration = Duration::from_secs(20);

#[test]
fn a_wall_clock_jump_does_not_change_lease_expiry() {
    run_test(LAYOUT, async |scene| {
        let client = scene.site.cluster().client_with_room("consumer", "timed").await?;
        scene.evidence.require("a host lived in another time", 2);
        for seconds in [TWO_HOURS, -TWO_HOURS] {
            let host = scene.site.cluster().leader_of("timed").await?;
            let off = measure_lease_expiry_error_with_clock_jump(scene, &client, host, seconds).await?;
            scene.evidence.fact(format!("a lease over a jump to {seconds} s"), format!("{off:?} off"));
            scene.check_writes_succeed().await?;
            // Stop the host, which makes it write log lines. The timestamps of those lines prove that the host's clock
            // was shifted. The host then restarts with the clock still shifted.
            scene.site.cluster_mut().stop_host(host).await?;
            check_clock_offset(&scene.site.cluster().host_log(host), seconds)?;
            scene.evidence.saw("a host lived in another time");
            scene.site.start_host(host)?;
            scene.site.wait_until_replicated(RECOVER_WITHIN).await?;
            let off = measure_lease_expiry_error_with_clock_jump(scene, &client, host, 0).await?;
            scene.evidence.fact(format!("a lease over a jump back from {seconds} s"), format!("{off:?} off"));
            scene.check_writes_succeed().await?;
        }
        Ok(())
    });
}

/// Fails unless the timestamp of the log's last line is about `seconds` away from the real time.
fn check_clock_offset(log: &str, seconds: i64) -> Result<()> {
    let line = log.lines().last().context("an empty log")?;
    let time =
        line.split_once('T').and_then(|(_, rest)| rest.get(..8)).with_context(|| format!("no time in {line}"))?;
    let mut of_day = 0;
    for part in time.split(':') {
        of_day = of_day * 60 + part.parse::<i64>().with_context(|| format!("no time in {line}"))?;
    }
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_secs() as i64;
    let off = (of_day - now - seconds).rem_euclid(DAY);
    ensure!(off.min(DAY - off) <= 60, "not enough evidence: a jump of {seconds} s does not show in {line}");
    Ok(())
}

/// Makes a host's clock jump during a lease. Returns the difference between the lease's actual and requested duration.
async fn measure_lease_expiry_error_with_clock_jump(
    scene: &mut Fixture,
    client: &Client,
    host: usize,
    to: i64,
) -> Result<Duration> {
    let queue = "rooms/timed/queues/jobs";
    let items = vec![NewItem { body: to.to_string().into(), ..Default::default() }];
    client.send_items(SendItemsRequest { parent: queue.into(), items, ..Default::default() }).await?;
    let receive = |wait: Duration, lease: Duration| async move {
        let request = ReceiveItemsRequest {
            parent: queue.into(),
            max_items: 1,
            wait: Some(wait.try_into()?),
            lease: Some(lease.try_into()?),
            ..Default::default()
        };
        client.receive_items(request).await?.deliveries.into_iter().next().context("no delivery in time")
    };
    let first = receive(WAIT, LEASE).await?;
    let began = Instant::now();
    // Wait, so that the host's clock jumps in the middle of the lease.
    tokio::time::sleep(JUMP_AFTER).await;
    scene.site.jump_clock(host, to)?;
    // Receive the item again. Take a one-hour lease on it, so that later calls of this function do not get the same
    // item.
    let second = receive(WAIT, Duration::from_secs(3_600)).await?;
    let took = began.elapsed();
    ensure!(first.body == second.body, "another item came: {second:?}");
    ensure!(first.id.map(|id| id.item) == second.id.map(|id| id.item), "{second:?}");
    let off = took.abs_diff(LEASE);
    ensure!(off <= OFF, "a lease of {LEASE:?} ended after {took:?}, while the clock of host {host} jumped to {to} s");
    Ok(off)
}
