//! Tests the parc API on real processes.

mod access;
mod bad_input;
mod client;
mod guide;
mod kit;
mod storage;
mod two_gateways;

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::{Cluster, Gateway, STABLE_LEADERS};
use conclave_tests::status::whole;
use conclave_workload::patience::eventually;

use client::Member;

/// With one shard, a test can choose the leader of all rooms.
const SHARDS: u16 = 1;
/// The settings of `conclave dev`.
const OPEN: [(&str, &str); 4] = [
    ("CONCLAVE_GATEWAY_PARC_ANYONE_CREATES", "true"),
    ("CONCLAVE_GATEWAY_PARC_ANYONE_READS", "true"),
    ("CONCLAVE_GATEWAY_PARC_ROOMS_PER_MINUTE", "100000"),
    STABLE_LEADERS,
];

#[tokio::test]
async fn guides_work_with_curl_and_bad_input_and_strangers_are_refused() {
    with_cluster(1, async |cluster| {
        guide::requests_of_the_original_guide_work(cluster).await.context("the original guide")?;
        guide::requests_of_the_served_guide_work(cluster).await.context("the served guide")?;
        bad_input::is_refused_with_its_limit(cluster).await.context("bad input")?;
        bad_input::unusual_input_is_kept_exactly(cluster).await.context("unusual input")?;
        bad_input::other_requests_overtake_slow_expressions(cluster).await.context("slow expressions")?;
        access::operator_decides_who_creates_and_reads(cluster).await.context("settings")?;
        access::deletion_ends_tokens_and_waits(cluster).await.context("deletion")?;
        storage::native_clients_share_state_and_messages(cluster).await.context("native clients")?;
        storage::room_beyond_the_mirror_is_served_until_it_is_full(cluster).await.context("a large room")
    })
    .await;
}

#[tokio::test]
async fn two_gateways_act_as_one() {
    with_cluster(1, async |cluster| {
        let second = start_gateway(cluster, &[]).await?;
        let addresses = [cluster.address(), second.address.clone()];
        two_gateways::one_of_64_claimants_wins(&addresses).await.context("claims")?;
        two_gateways::all_of_1000_increments_count(&addresses).await.context("increments")?;
        two_gateways::waits_see_the_other_gateway_and_timers(&addresses).await.context("waits")?;
        two_gateways::stopping_gateway_answers_its_waits(cluster, &second.address).await.context("stopping")
    })
    .await;
}

/// Runs a test on a new cluster whose gateway is open to anyone. Prints the nodes' logs if the test fails.
async fn with_cluster(hosts: usize, test: impl AsyncFnOnce(&mut Cluster) -> Result<()>) {
    let mut cluster = Cluster::start_with(hosts, SHARDS, &OPEN).await.expect("a cluster");
    let outcome = Box::pin(async {
        cluster.wait_for_latest_feature_level().await?;
        eventually("full replication", || whole(&cluster)).await?;
        eventually("a first room", || async { Member::create_room(&cluster.address()).await }).await?;
        test(&mut cluster).await?;
        ensure!(cluster.panics().is_empty(), "nodes panicked: {:?}", cluster.panics());
        Ok(())
    });
    if let Err(error) = outcome.await {
        panic!("{error:?}\n{}", cluster.last_lines(20));
    }
}

/// Starts a gateway with the default settings and `flags`, and waits until it serves.
async fn start_gateway(cluster: &Cluster, flags: &[&str]) -> Result<Gateway> {
    let gateway =
        cluster.start_extra_gateway_with_flags(&flags.iter().map(|flag| (*flag).into()).collect::<Vec<_>>())?;
    let admin = Member::create_room(&cluster.address()).await?.through(&gateway.address);
    eventually("another gateway", || admin.get("")).await?;
    Ok(gateway)
}
