//! Tests the gateway's MCP endpoint with third-party clients: the external acceptance tests, the official MCP
//! inspector, and a team of scripted agents that use the official Python SDK.

mod inspector;
mod kit;
mod packages;
mod team;

use std::io::Write;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::Cluster;
use conclave_tests::mesh::start_cluster;
use tokio::time::timeout;

/// Time limit of one test, far above the normal duration.
const WITHIN: Duration = Duration::from_secs(240);
/// The default of `--mesh-claim-ttl`, for tests in which no agent's claim on a task expires.
const DEFAULT_CLAIM_TTL: Duration = Duration::from_secs(30 * 60);

/// Runs a test on a new cluster of three hosts. Prints the end of the nodes' logs if the test fails.
async fn with_cluster(shards: u16, claim_ttl: Duration, test: impl AsyncFnOnce(&mut Cluster) -> Result<()>) {
    let mut cluster = start_cluster(3, shards, claim_ttl).await.expect("a cluster");
    let outcome = timeout(WITHIN, Box::pin(test(&mut cluster))).await.context("the test took too long");
    if let Err(error) = outcome.and_then(|outcome| outcome).and_then(|()| check_no_node_crashed(&mut cluster)) {
        panic!("{error:?}\n{}", cluster.last_lines(40));
    }
}

fn check_no_node_crashed(cluster: &mut Cluster) -> Result<()> {
    let crashes = [cluster.ended()?, cluster.panics()].concat();
    ensure!(crashes.is_empty(), "nodes crashed: {crashes:?}");
    Ok(())
}

/// Prints a line that is also visible when the test passes, by bypassing the test harness's output capture.
fn print_result(line: &str) -> Result<()> {
    Ok(writeln!(std::io::stderr(), "{line}")?)
}
