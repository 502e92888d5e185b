//! Fixture of the fault tests: a cluster under load, and the final checks that every test runs.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use conclave_tests::cluster::STABLE_LEADERS;
use conclave_tests::evidence::{Evidence, FAILOVER_WITHIN};
use conclave_tests::ledger::Ledger;
use conclave_tests::site::supervision::HostExit;
use conclave_tests::site::{Layout, Site, enclosed};
use conclave_workload::patience::POLL;

pub const HOSTS: usize = 3;
pub const SHARDS: u16 = 4;
const ROOMS: usize = 4;
const SERVE_WITHIN: Duration = Duration::from_secs(20);
/// Timeout for restarted or reconnected hosts to catch up.
pub const RECOVER_WITHIN: Duration = Duration::from_secs(30);
/// Timeout of one test. A test normally takes far less, even on a busy machine.
const TEST_WITHIN: Duration = Duration::from_secs(180);

pub struct Fixture {
    pub site: Site,
    pub ledger: Ledger,
    pub evidence: Evidence,
    longest_wait: Duration,
}

/// Runs one test.
pub fn run_test(layout: Layout, test: impl AsyncFnOnce(&mut Fixture) -> Result<()>) {
    enclosed(&layout.needs(), TEST_WITHIN, || async move {
        let mut scene = Fixture::open(layout).await?;
        let played = test(&mut scene).await;
        let logs = |scene: &Fixture| scene.site.cluster().last_lines(40);
        played.with_context(|| logs(&scene))?;
        let logs = logs(&scene);
        scene.close().await.context(logs)
    });
}

impl Fixture {
    async fn open(layout: Layout) -> Result<Fixture> {
        // Turn off leader balancing. The tests aim their faults at the host that leads a room, so leaders must not move
        // on their own.
        let mut site = Site::start_with(layout, &[STABLE_LEADERS])?;
        let client = site.cluster().client_with_room("writer", "ledger").await?;
        let mut ledger = Ledger::open(client, ROOMS).await?;
        ledger.flow(SERVE_WITHIN).await?;
        site.wait_until_replicated(SERVE_WITHIN).await?;
        Ok(Fixture { site, ledger, evidence: Evidence::default(), longest_wait: Duration::ZERO })
    }

    /// Returns one of the rooms under load, and the host that leads it. A fault on that host is sure to affect the
    /// load.
    pub async fn victim(&self) -> Result<(String, usize)> {
        let room = self.ledger.rooms().into_iter().next().context("no room")?;
        let leader = self.site.cluster().leader_of(&room).await?;
        Ok((room, leader))
    }

    /// Checks that every room acknowledges a new write within the failover timeout.
    pub async fn check_writes_succeed(&mut self) -> Result<()> {
        let took = self.ledger.flow(FAILOVER_WITHIN).await?;
        self.longest_wait = self.longest_wait.max(took);
        self.evidence.fact("longest wait for writes to flow again", format!("{:?}", self.longest_wait));
        Ok(())
    }

    /// Waits until the host exits by itself. `Site::supervise` then restarts the host, as after any other exit.
    pub async fn ends(&mut self, host: usize, within: Duration) -> Result<HostExit> {
        let began = Instant::now();
        loop {
            let noticed = self.site.supervise()?;
            if let Some(ending) = noticed.into_iter().find(|ending| ending.host == host) {
                self.evidence.saw("host ended by itself");
                return Ok(ending);
            }
            if began.elapsed() > within {
                bail!("host {host} still runs {within:?} after its disk failed");
            }
            tokio::time::sleep(POLL / 5).await;
        }
    }

    /// Checks that all replicas have caught up and that no write was lost.
    async fn close(mut self) -> Result<()> {
        self.site.wait_until_replicated(RECOVER_WITHIN).await?;
        self.check_writes_succeed().await?;
        let account = self.ledger.close().await?;
        self.evidence.fact("writes and reads", &account);
        eprintln!("{}", self.evidence.report());
        account.check()?;
        self.evidence.check()?;
        let panics = self.site.cluster().panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    }
}
