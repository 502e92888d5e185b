//! Injects two kinds of faults into hosts. A crash point is a place in the code where a host pauses itself. A planted
//! bug is a deliberate bug that the tests must catch.
//!
//! The hosts run a build with fault injection; see the crate `conclave-faults`. A host that reaches its crash point
//! pauses with all its connections open. The test detects the pause, and then kills the host, cuts its power, or lets
//! it continue.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::scale::small_or_full;
use crate::site::{Layout, Site, enclosed};
use conclave_workload::patience::eventually;

const CRASH_POINT: &str = "CONCLAVE_CRASH_POINT";
const PLANTED_BUG: &str = "CONCLAVE_PLANTED_BUG";
/// Test timeout, far above the normal duration. A test that hangs fails and prints its logs.
const WITHIN: Duration = Duration::from_secs(180);
/// Number of lines of each log that a failed test prints.
const LAST_LINES: usize = 30;
/// Timeout for all replicas to catch up. Even an empty replica needs only seconds.
const REPLICATED_WITHIN: Duration = Duration::from_secs(60);
/// Maximum number of attempts to make a host the leader. Each attempt succeeds about half of the time, so the limit is
/// almost never reached.
const LEAD_ATTEMPTS: usize = 12;

/// Runs a test on a [`Site`]. `environment` holds environment variables that are set at every start of a host.
pub fn run_with_fault_injection(
    layout: Layout,
    environment: &[(&str, &str)],
    test: impl AsyncFnOnce(&mut Site) -> Result<()>,
) {
    run_test_on_custom_cluster(layout, || Site::start_with(layout, environment), test);
}

/// Runs `test` on a [`Site`]: a cluster with the machines into which the test can inject faults. The closure `site`
/// creates it.
pub fn run_test_on_custom_cluster(
    layout: Layout,
    site: impl FnOnce() -> Result<Site>,
    test: impl AsyncFnOnce(&mut Site) -> Result<()>,
) {
    let run = async || {
        let mut site = site()?;
        let tested = test(&mut site).await;
        tested.map_err(|error| error.context(site.cluster().last_lines(LAST_LINES)))
    };
    enclosed(&layout.needs(), small_or_full(WITHIN, 2 * WITHIN), run);
}

impl Site {
    /// Makes this host run without the deliberate bug that `CONCLAVE_PLANTED_BUG` selects. Takes effect at the host's
    /// next start.
    pub fn disable_planted_bug(&mut self, host: usize) {
        self.cluster_mut().set_host_environment(host, PLANTED_BUG, Some(""));
    }

    /// Lets this host inherit `CONCLAVE_PLANTED_BUG` from the test process. If that variable is set, the host runs with
    /// the deliberate bug that it selects. Takes effect at the host's next start.
    pub fn enable_planted_bug(&mut self, host: usize) {
        self.cluster_mut().set_host_environment(host, PLANTED_BUG, None);
    }

    /// Sets the crash point at which the host pauses after its next start. For example, `applied:20` pauses the host
    /// the 20th time it reaches the point `applied`.
    pub fn arm(&mut self, host: usize, point: &str) {
        self.cluster_mut().set_host_environment(host, CRASH_POINT, Some(point));
    }

    pub fn disarm(&mut self, host: usize) {
        self.cluster_mut().set_host_environment(host, CRASH_POINT, None);
    }

    /// Kills a host and restarts it with a crash point set.
    pub fn restart_with_crash_point(&mut self, host: usize, point: &str) -> Result<()> {
        self.kill_host(host)?;
        self.arm(host, point);
        self.start_host(host)
    }

    /// Clears the crash point of a killed host and starts the host.
    pub fn start_without_crash_point(&mut self, host: usize) -> Result<()> {
        self.disarm(host);
        self.start_host(host)
    }

    /// Returns true if the host has paused itself at its crash point, a place in the code that the test selected.
    pub fn is_paused_at_crash_point(&self, host: usize) -> Result<bool> {
        let pid = self.cluster().host_pid(host).context("the host does not run")?;
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // In `/proc/<pid>/stat`, the process state follows the command name in parentheses. Split at the last `)`,
        // because the name may contain spaces and parentheses.
        let state = stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().next());
        Ok(state == Some("T"))
    }

    /// Waits until the host is paused at its crash point.
    pub async fn stopped(&self, host: usize) -> Result<()> {
        let look = || async {
            ensure!(self.is_paused_at_crash_point(host)?, "host {host} has not come to its crash point");
            Ok(())
        };
        eventually("a stop at the crash point", look).await
    }

    /// Makes `host` the leader of a room's shard. All hosts must be running.
    ///
    /// Waits until all replicas have caught up, and stops the host that is neither `host` nor the current leader. Next
    /// stops the leader gracefully, so that `host` is the only candidate for the leadership transfer. Finally restarts
    /// both stopped hosts.
    pub async fn make_leader(&mut self, host: usize, room: &str) -> Result<()> {
        for _ in 0..LEAD_ATTEMPTS {
            self.wait_until_replicated(REPLICATED_WITHIN).await?;
            let leader = self.cluster().leader_of(room).await?;
            if leader == host {
                return Ok(());
            }
            let third: Vec<usize> = (0..self.hosts()).filter(|other| ![host, leader].contains(other)).collect();
            for &other in &third {
                self.cluster_mut().stop_host(other).await?;
            }
            self.cluster_mut().stop_host(leader).await?;
            for &other in third.iter().chain([&leader]) {
                self.start_host(other)?;
            }
        }
        anyhow::bail!("host {host} does not come to lead")
    }
}
