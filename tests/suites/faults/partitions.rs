//! Tests network partitions. A host is cut off in both directions or in one, and either from all nodes or from the
//! other hosts but not from the gateway.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use conclave_tests::site::{Clocks, Disks, Layout, Wires};

use super::direct::Direct;
use super::scene::{Fixture, HOSTS, SHARDS, run_test};

const LAYOUT: Layout =
    Layout { hosts: HOSTS, shards: SHARDS, disks: Disks::Shared, wires: Wires::Namespaces, clocks: Clocks::Shared };

/// Duration of a network partition. It is more than five times as long as the longest election timeout.
const CUT: Duration = Duration::from_secs(5);
/// Interval between two reads from a deposed leader.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// Timeout of a read from the old, deposed leader. The test ignores a read that times out.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
const DROPPED: &str = "packets dropped";

#[test]
fn writes_continue_when_the_leader_is_isolated() {
    run_test(LAYOUT, async |scene| {
        let (room, leader) = scene.victim().await?;
        let began = Instant::now();
        scene.site.network()?.isolate(leader)?;
        scene.check_writes_succeed().await?;
        ensure!(scene.site.cluster().leader_of(&room).await? != leader, "host {leader} cannot lead");
        hold(scene, began, leader).await
    });
}

#[test]
fn a_leader_cut_off_from_its_peers_serves_no_stale_reads() {
    run_test(LAYOUT, async |scene| {
        scene.evidence.require("question to the deposed leader", 10);
        let (room, leader) = scene.victim().await?;
        let direct = Direct::connect(scene.site.cluster(), leader).await?;
        ensure!(direct.revision(&room).await? > 0, "the leader does not answer");
        let began = Instant::now();
        scene.site.network()?.isolate_from_peers(leader)?;
        scene.check_writes_succeed().await?;
        let mut turns = tokio::time::interval(ASK_EVERY);
        while began.elapsed() < CUT {
            turns.tick().await;
            let known = scene.ledger.highest_revision(&room)?;
            if let Ok(Ok(revision)) = tokio::time::timeout(ANSWER_WITHIN, direct.revision(&room)).await {
                ensure!(revision >= known, "told revision {revision} after {known} was acknowledged");
            }
            scene.evidence.saw("question to the deposed leader");
        }
        hold(scene, began, leader).await
    });
}

#[test]
fn a_leader_behind_a_one_way_partition_is_replaced() {
    run_test(LAYOUT, async |scene| {
        for is_heard in [false, true] {
            let (_, leader) = scene.victim().await?;
            let began = Instant::now();
            for peer in (0..HOSTS).filter(|peer| *peer != leader) {
                let (from, to) = if is_heard { (peer, leader) } else { (leader, peer) };
                scene.site.network()?.drop_packets_one_way(from, to)?;
            }
            scene.check_writes_succeed().await?;
            hold(scene, began, leader).await?;
            scene.site.wait_until_replicated(super::scene::RECOVER_WITHIN).await?;
        }
        Ok(())
    });
}

/// Keeps the network partition until `CUT` has passed since `began`. Then checks that the partition dropped packets,
/// and heals it.
async fn hold(scene: &mut Fixture, began: Instant, leader: usize) -> Result<()> {
    // This sleep sets the duration of the fault. It does not wait for a condition.
    tokio::time::sleep(CUT.saturating_sub(began.elapsed())).await;
    scene.check_writes_succeed().await?;
    let network = scene.site.network()?;
    let mut dropped = 0;
    for host in 0..HOSTS {
        dropped += network.dropped(host)?;
    }
    ensure!(dropped > 0, "not enough evidence: no packet of host {leader} was dropped");
    scene.evidence.saw(DROPPED);
    network.heal()
}
