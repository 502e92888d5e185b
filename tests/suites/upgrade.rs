//! Tests rolling upgrades from the previous release to the current one, without disruption to clients.

mod commit;
mod every_method;
mod many_clients;
mod messages;
mod mixed;
mod regrouping;
mod state;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, ClientError};
use conclave_proto::v1::{DescribeDocumentRequest, PushUpdateRequest};
use conclave_tests::cluster::{GROUP_PER_HOST, GROUP_PER_SHARD, NodeConfig};
use conclave_tests::evidence::Evidence;
use conclave_tests::faults::run_test_on_custom_cluster;
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::site::{Layout, Site};
use conclave_tests::tls::move_to_tls_under_load;
use conclave_types::FeatureLevel;
use conclave_workload::checks::{Demand, verify_history};
use conclave_workload::dice::choose_and_print_seed;
use conclave_workload::load::{Load, Workload};
use conclave_workload::patience::eventually;
use prost::encoding::encode_varint;

const HOSTS: usize = 3;
/// Number of shards, enough for each host to lead some.
const SHARDS: u16 = 8;
const ROOMS: usize = 4;
/// Operations of each kind that the test requires per upgraded host. The test checks only the total, at the end of the
/// run.
const OPERATIONS_A_STEP: u64 = 20;
const REPLICATED_WITHIN: Duration = Duration::from_secs(60);
/// Time for which the cluster runs under load at each upgrade step, counted from when all replicas have caught up.
const MIXED_FOR: Duration = Duration::from_secs(5);
const THREAD: &str = "rooms/forum/documents/thread";
/// Nesting depth of the test document. It is above the 256 levels at which a recursive reader would give up.
const REPLIES: u64 = 300;

#[test]
fn a_cluster_is_upgraded_host_by_host_and_regroups_by_itself_under_load() {
    run_on_released_version(upgrade);
}

#[test]
fn a_deeply_nested_document_opens_after_upgrade() {
    run_on_released_version(check_deep_document_opens_after_upgrade);
}

#[test]
fn one_old_and_two_new_hosts_serve_every_old_method_and_refuse_new_ones() {
    run_on_mixed_versions(1, mixed::serve);
}

#[test]
fn two_old_hosts_and_a_new_one_serve_every_old_method_and_refuse_new_ones() {
    run_on_mixed_versions(2, mixed::serve);
}

#[test]
fn all_four_roles_are_upgraded_under_load_without_a_failed_call() {
    match Release::from_environment() {
        Ok(_) => crate::python::run_file("upgrade/test_all_roles.py"),
        Err(lack) => report_skipped(&test_name(), &lack),
    }
}

#[test]
fn a_released_cluster_moves_to_tls_without_a_failed_write() {
    run_on_mixed_versions(HOSTS, async |site, released, _| {
        let cluster = site.cluster_mut();
        // The restart sends SIGTERM, which a gateway handles only after its startup. So first wait until the
        // gateway serves a request.
        cluster.client_with_room("writer", "before").await?;
        cluster.restart_gateway_with_binary(&released.binary).await?;
        move_to_tls_under_load(cluster).await
    });
}

/// The released version from which the tests upgrade.
struct Release {
    binary: PathBuf,
    /// The highest feature level that the version supports.
    level: FeatureLevel,
}

impl Release {
    fn from_environment() -> Result<Release> {
        let binary = std::env::var("CONCLAVE_RELEASED_BIN").context("no release is built (cargo xtask test does)")?;
        Ok(Release { binary: std::path::absolute(binary)?, level: FeatureLevel::OLDEST_PEER })
    }
}

/// Runs a test on hosts of the released version.
fn run_on_released_version(test: impl AsyncFnOnce(&mut Site, &Release) -> Result<()>) {
    run_on_mixed_versions(HOSTS, async |site, released, _| test(site, released).await);
}

/// Runs a test on a cluster whose first `old` hosts run the released version of Conclave. Passes the release and
/// the number `old` to `test`.
fn run_on_mixed_versions(old: usize, test: impl AsyncFnOnce(&mut Site, &Release, usize) -> Result<()>) {
    let released = match Release::from_environment() {
        Ok(released) => released,
        Err(lack) => return report_skipped(&test_name(), &lack),
    };
    let layout = Layout::plain(HOSTS, SHARDS);
    let site = || {
        Site::start_with_host_configs(layout, |host, place| {
            let mut config = NodeConfig { binary: (host < old).then(|| released.binary.clone()), ..place };
            // Like a cluster from before groups. `many_clients` and the test of all roles start with shared groups.
            config.environment.push((GROUP_PER_SHARD.0.into(), GROUP_PER_SHARD.1.into()));
            Ok(config)
        })
    };
    run_test_on_custom_cluster(layout, site, async |site| {
        site.cluster().wait_for_feature_level(released.level).await?;
        test(site, &released, old).await
    });
}

async fn upgrade(site: &mut Site, released: &Release) -> Result<()> {
    let seed = choose_and_print_seed("upgrade");
    let client = site.cluster().client_with_room("writer", "before").await?;
    let posted = messages::post_two(&client, "rooms/before").await?;
    let old_gateway = site.cluster().start_extra_gateway_with_binary(&released.binary)?;
    let token = site.cluster().token("old").await?;
    let old_client =
        eventually("the old gateway", async || Ok(Client::connect(&old_gateway.address, &token).await?)).await?;
    let workload = Workload::start(vec![client.clone()], Load::new(ROOMS, seed)).await?;
    for host in 0..HOSTS {
        site.wait_until_replicated(REPLICATED_WITHIN).await.with_context(|| format!("with {host} new hosts"))?;
        ensure!(level(site).await? == released.level, "some hosts are old, and what they do not know is in use");
        // This sleep lets the mixed cluster serve for a while. It does not wait for a condition.
        tokio::time::sleep(MIXED_FOR).await;
        ensure!(site.cluster().reassignments().await? == 0, "the cluster regroups beside old hosts");
        site.cluster_mut().set_host_environment(host, GROUP_PER_HOST.0, Some(GROUP_PER_HOST.1));
        site.cluster_mut().upgrade_host(host).await?;
    }
    site.cluster().wait_for_latest_feature_level().await?;
    regrouping::regroup(site.cluster_mut(), old_client).await.context("regrouping")?;
    state::check_state_works(&client, "rooms/before").await.context("state after the upgrade")?;
    messages::check_numbers(&client, "rooms/before", posted).await.context("messages after the upgrade")?;
    commit::check_commit_works(&client, "rooms/before").await.context("a commit after the upgrade")?;
    let history = workload.finish().await?;
    let verdict = verify_history(&history, &Demand::new(HOSTS as u64 * OPERATIONS_A_STEP));
    let tally = verdict.settle("upgrade", &history, &std::env::temp_dir())?;
    let mut evidence = Evidence::default();
    evidence.fact("operations that were checked", tally.all());
    eprintln!("{}", evidence.report());
    Ok(())
}

async fn check_deep_document_opens_after_upgrade(site: &mut Site, _: &Release) -> Result<()> {
    let client = site.cluster().client_with_room("writer", "forum").await?;
    for clock in 0..REPLIES {
        push(&client, reply(clock)).await?;
    }

    for host in 0..HOSTS {
        site.cluster_mut().upgrade_host(host).await?;
        site.wait_until_replicated(REPLICATED_WITHIN).await?;
    }
    site.cluster().wait_for_latest_feature_level().await?;
    ensure!(!site.cluster().table().await?.grouping.regroups, "a cluster that is set to per-shard regroups");
    let json = eventually("the thread", async || Ok(describe(&client).await?)).await?;
    let depth = json.matches('[').count() as u64;
    ensure!(depth == REPLIES + 1, "the root type and {REPLIES} replies are read as {depth} arrays");

    // An update with no blocks, whose delete set covers all clocks of client 1.
    let mut deletion = vec![0, 1, 1, 1, 0];
    encode_varint(REPLIES, &mut deletion);
    push(&client, deletion).await?;
    let json = eventually("the emptied thread", async || Ok(describe(&client).await?)).await?;
    ensure!(json == r#"{"t":[]}"#, "the emptied thread reads {json}");
    Ok(())
}

/// Returns an update in which Yjs client 1 creates an array at `clock`. The array is nested inside the array created at
/// `clock - 1`. The array at clock 0 goes into the root type `t`.
fn reply(clock: u64) -> Vec<u8> {
    const TYPE: u8 = 7;
    let mut update = vec![1, 1, 1];
    encode_varint(clock, &mut update);
    match clock.checked_sub(1) {
        None => update.extend([TYPE, 1, 1, b't']),
        Some(parent) => {
            update.extend([TYPE, 0, 1]);
            encode_varint(parent, &mut update);
        }
    }
    // Append two zero bytes: the first says that the new Yjs type is an array, and the second encodes an empty delete
    // set.
    update.extend([0, 0]);
    update
}

/// Pushes an update, retrying until it is acknowledged. Pushing an update twice has no further effect.
async fn push(client: &Client, update: Vec<u8>) -> Result<()> {
    let request = PushUpdateRequest { name: THREAD.to_owned(), update: update.into(), ..Default::default() };
    eventually("a pushed update", async || Ok(client.push_update(request.clone()).await.map(drop)?)).await
}

async fn describe(client: &Client) -> Result<String, ClientError> {
    let request = DescribeDocumentRequest { name: THREAD.to_owned(), ..Default::default() };
    Ok(client.describe_document(request).await?.json)
}

async fn level(site: &Site) -> Result<FeatureLevel> {
    Ok(site.cluster().table().await?.feature_level)
}
