//! Starts the cluster under test and defines the timing of measurement rounds.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::{Client, Session};
use conclave_tests::cluster::Cluster;
use conclave_workload::patience::eventually;
use tokio::time::Instant;

use crate::availability::all_hosts_caught_up;
use crate::host_status::{Counters, HostStatusClient};
use crate::load::Tally;
use crate::probe::{Probe, Used};

pub const HOSTS: usize = 3;
/// Number of shards in every benchmark cluster. The targets for an idle host's CPU and memory use assume this number.
pub const SHARDS: u16 = 64;
/// Duration of the unmeasured load before each measured round. This load warms up connections, caches and the first
/// memtables.
const WARM_UP: Duration = Duration::from_secs(2);
const ROUND: Duration = Duration::from_secs(10);
/// Number of rounds per measurement; the median round is reported.
pub const ROUNDS: usize = 3;
/// Participant name used by every session.
const PARTICIPANT: &str = "bench";

/// The period in which operations are counted during one round (one repetition of a measurement).
#[derive(Debug, Clone, Copy)]
pub struct Span {
    pub from: Instant,
    pub until: Instant,
}

impl Span {
    /// Returns the measurement period of a round that starts now. The period begins when the warm-up ends.
    pub fn starting_after_warm_up() -> Result<Span> {
        let from = Instant::now() + WARM_UP;
        Ok(Span { from, until: from + round()? })
    }

    pub fn holds(&self, at: Instant) -> bool {
        (self.from..self.until).contains(&at)
    }
}

fn round() -> Result<Duration> {
    Ok(measurement_duration_from_env()?.unwrap_or(ROUND))
}

/// Returns the measurement length from `CONCLAVE_BENCH_SECONDS`, if it is set.
pub fn measurement_duration_from_env() -> Result<Option<Duration>> {
    let Ok(seconds) = std::env::var("CONCLAVE_BENCH_SECONDS") else { return Ok(None) };
    Ok(Some(Duration::from_secs(seconds.parse().context("CONCLAVE_BENCH_SECONDS is not whole seconds")?)))
}

/// A running cluster.
pub struct Bench {
    pub cluster: Cluster,
    hosts: Vec<HostStatusClient>,
    token: String,
}

impl Bench {
    pub async fn start() -> Result<Bench> {
        Bench::on(Cluster::start(HOSTS, SHARDS).await?).await
    }

    /// Like [`Bench::start`], but the cluster does not transfer leadership to balance its hosts. Benchmarks that time
    /// or count leader changes need this, because such a transfer would distort their results.
    pub async fn start_without_leader_balancing() -> Result<Bench> {
        Bench::on(Cluster::start_with(HOSTS, SHARDS, &[("CONCLAVE_CLUSTER_BALANCE_LEADERS_AFTER", "off")]).await?).await
    }

    /// Like [`Bench::start`], but runs the given `conclave` binary.
    pub async fn start_with_binary(binary: PathBuf) -> Result<Bench> {
        Bench::on(Cluster::start_with_binary(HOSTS, SHARDS, binary)?).await
    }

    /// Like [`Bench::start`], but with TLS for clients and mutual TLS between nodes.
    pub async fn start_with_tls() -> Result<Bench> {
        let (cluster, _) = Cluster::start_with_tls(HOSTS, SHARDS)?;
        Bench::on(cluster).await
    }

    /// Measures a cluster of [`HOSTS`] hosts and [`SHARDS`] shards that the caller has started.
    pub async fn on(cluster: Cluster) -> Result<Bench> {
        let token = cluster.token(PARTICIPANT).await?;
        let status_client = |host| HostStatusClient::over(cluster.network_to_hosts(), cluster.host_address(host));
        let hosts = (0..HOSTS).map(status_client).collect::<Result<_>>()?;
        let bench = Bench { cluster, hosts, token };
        bench.wait_for_shard_leaders().await?;
        Ok(bench)
    }

    async fn wait_for_shard_leaders(&self) -> Result<()> {
        eventually("a leader of every shard", || async {
            let mut led = 0;
            for host in &self.hosts {
                led += host.read().await?.leading;
            }
            anyhow::ensure!(led == usize::from(SHARDS), "{led} of {SHARDS} shards have a leader");
            Ok(())
        })
        .await
    }

    /// Reads the current counters of every host.
    pub async fn read_host_counters(&self) -> Result<Vec<Counters>> {
        let mut read = Vec::with_capacity(HOSTS);
        for host in &self.hosts {
            read.push(host.read().await?);
        }
        Ok(read)
    }

    /// Waits until every shard has a leader and all hosts have applied the same index. Requires that no client is
    /// writing.
    pub async fn wait_until_hosts_caught_up(&self) -> Result<()> {
        eventually("hosts that are level", || async {
            let read = self.read_host_counters().await?;
            let led = read.iter().map(|host| host.leading).sum();
            let positions: Vec<_> = read.into_iter().map(|host| host.applied).collect();
            anyhow::ensure!(
                all_hosts_caught_up(&positions, led),
                "{led} of {SHARDS} shards are led, or a host is behind"
            );
            Ok(())
        })
        .await
    }

    /// Creates the room and opens `count` sessions in it, each on its own connection, like independent clients.
    pub async fn sessions(&self, room: &str, count: usize) -> Result<Vec<Session>> {
        let mut sessions = Vec::with_capacity(count);
        for client in self.clients(room, count).await? {
            sessions.push(Session::open(&client, &format!("rooms/{room}")).await?);
        }
        Ok(sessions)
    }

    /// Creates the room and returns `count` clients for unary calls, each with its own connection.
    pub async fn clients(&self, room: &str, count: usize) -> Result<Vec<Client>> {
        self.cluster.client_with_room(PARTICIPANT, room).await?;
        let mut clients = Vec::with_capacity(count);
        for _ in 0..count {
            clients.push(self.cluster.connect(&self.token).await?);
        }
        Ok(clients)
    }

    /// Waits for the round to end and returns its resource usage.
    pub async fn watch(&self, tally: &Tally, leader: usize) -> Result<Used> {
        Probe::measure_resources_during_round(&self.hosts, self.processes(Some(leader))?, leader, tally).await
    }

    /// Takes the resource readings at the start of a round. In the results, the host with index `leader` is labelled as
    /// the leader, and the others as followers.
    pub async fn probe<'a>(&'a self, tally: &'a Tally, leader: usize) -> Result<Probe<'a>> {
        Probe::begin(&self.hosts, self.processes(Some(leader))?, leader, tally).await
    }

    /// Returns process names and ids: the load generator, the gateway, then the hosts with `leader` first.
    pub fn processes(&self, leader: Option<usize>) -> Result<Vec<(String, u32)>> {
        let mut named = vec![
            ("generator".to_owned(), std::process::id()),
            ("gateway".to_owned(), self.cluster.gateway_pid().context("the gateway does not run")?),
        ];
        let mut hosts: Vec<usize> = (0..HOSTS).collect();
        hosts.sort_by_key(|host| Some(*host) != leader);
        for (place, host) in hosts.into_iter().enumerate() {
            let name = match leader {
                Some(_) if place == 0 => "leader".to_owned(),
                Some(_) => format!("follower {place}"),
                None => format!("host {}", place + 1),
            };
            named.push((name, self.cluster.host_pid(host).context("a host does not run")?));
        }
        Ok(named)
    }
}
