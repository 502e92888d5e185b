//! Runs a test against its own cluster. Also provides a helper that kills a room's leader.
//!
//! A test that drops packets runs in its own network namespace, see [`enclosed()`].

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::sync::Mutex;

use crate::cluster::Cluster;
use crate::progress::Progress;
use crate::scale::small_or_full;
use crate::site::{Need, enclosed};

/// Test timeout, far above the normal duration. A test that hangs fails and prints its logs.
const WITHIN: Duration = Duration::from_secs(600);

/// Size of a test's cluster.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    hosts: usize,
    shards: u16,
}

impl Size {
    pub const REPLICATED: Size = Size { hosts: 3, shards: 4 };

    /// Returns the size for a test that writes much data and injects no fault: one host in the small form.
    pub fn for_bulk_data() -> Size {
        small_or_full(Size { hosts: 1, shards: 1 }, Size::REPLICATED)
    }
}

/// Starts a cluster and runs a test against it. Prints the end of the nodes' logs if the test fails.
pub async fn with_cluster<F>(test: impl FnOnce(Arc<Mutex<Cluster>>) -> F)
where
    F: Future<Output = Result<()>>,
{
    with_cluster_of(Size::REPLICATED, test).await;
}

/// Like [`with_cluster`], but with a cluster of the given size.
pub async fn with_cluster_of<F>(size: Size, test: impl FnOnce(Arc<Mutex<Cluster>>) -> F)
where
    F: Future<Output = Result<()>>,
{
    if let Err(error) = start_cluster_and_run(size, test).await {
        panic!("{error:#}");
    }
}

/// Runs a test against a cluster in a separate network namespace.
pub fn with_cluster_in_network_namespace<F>(test: impl FnOnce(Arc<Mutex<Cluster>>) -> F)
where
    F: Future<Output = Result<()>>,
{
    enclosed(&[Need::Wires], WITHIN, || start_cluster_and_run(Size::REPLICATED, test));
}

/// Starts a cluster and runs the test on it. An error includes the last lines of the logs.
async fn start_cluster_and_run<F>(size: Size, test: impl FnOnce(Arc<Mutex<Cluster>>) -> F) -> Result<()>
where
    F: Future<Output = Result<()>>,
{
    let cluster = Cluster::start(size.hosts, size.shards).await.context("start a cluster")?;
    let cluster = Arc::new(Mutex::new(cluster));
    let result = tokio::time::timeout(WITHIN, test(cluster.clone())).await;
    let result = result.context("the test took too long").and_then(|result| result);
    if let Err(error) = result {
        let logs = cluster.lock().await.last_lines(40);
        bail!("{error:?}\n{logs}");
    }
    Ok(())
}

/// Waits until `progress` has counted `at` events, then kills the host that leads the shard of `room`. Restarts the
/// host after the workload has resumed.
pub async fn kill_and_restart_leader(
    cluster: Arc<Mutex<Cluster>>,
    room: &str,
    progress: &Progress,
    at: u64,
) -> Result<()> {
    reach(progress, at).await;
    let leader = {
        let mut cluster = cluster.lock().await;
        let leader = cluster.leader_of(room).await?;
        cluster.kill_host(leader)?;
        leader
    };
    let killed_at = progress.events();
    eprintln!("host {leader} killed after {killed_at} events");
    reach(progress, killed_at + at / 10).await;
    cluster.lock().await.start_host(leader)
}

/// Waits until `progress` has counted `events` events.
pub async fn reach(progress: &Progress, events: u64) {
    let mut look = tokio::time::interval(Duration::from_millis(20));
    while progress.events() < events {
        look.tick().await;
    }
}
