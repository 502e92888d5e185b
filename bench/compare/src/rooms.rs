//! Compares writes that are spread over 1,000 rooms. All settings are the defaults, but NATS syncs every write.
//!
//! Each client keeps one write in flight, and moves on to another room after each write.

mod load;
pub mod sends;

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_bench::bench::HOSTS;
use conclave_bench::load::{Progress, Tally};
use conclave_bench::neighbours::DEFAULT_SHARDS;
use conclave_bench::ratio::Ratios;
use conclave_bench::report::{OURS, Row, Target};
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use crate::comparison::{ROUNDS, TURN_TIMEOUT, alternate};
use load::LONG_ROUND;
pub use load::{CONNECTIONS, Caller, Load, ROOMS, select};

/// Pause between two puts of the quiet project.
const QUIET_PAUSE: Duration = Duration::from_millis(20);

/// The name, version and fsync policy of the other system.
pub struct Peer {
    pub name: &'static str,
    pub version: String,
    pub fsync: &'static str,
}

/// Measures both systems in turns. `theirs` returns a tally for each load. Returns the rows of [`summarize`].
pub async fn compare(
    work: &str,
    peer: Peer,
    loads: &[Load],
    theirs: impl AsyncFn() -> Result<Vec<Tally>>,
    ours: impl AsyncFn(&Cluster, &Tenant, Load) -> Result<Tally>,
) -> Result<Vec<Row>> {
    let turn = async |system: &'static str| {
        if system != OURS {
            return Box::pin(theirs()).await;
        }
        let cluster = Cluster::start(HOSTS, DEFAULT_SHARDS).await?;
        let tenant = Box::pin(Tenant::create(&cluster, "shop", ROOMS)).await?;
        let mut tallies = Vec::new();
        for load in loads {
            let measured = Box::pin(ours(&cluster, &tenant, *load));
            let tally = if load.has_neighbour {
                Box::pin(beside_quiet_project(&cluster, measured)).await
            } else {
                measured.await
            };
            tallies.push(tally?);
        }
        Ok(tallies)
    };
    let long_loads = loads.iter().filter(|load| load.is_long).count() as u32;
    let (rounds, time_limit) = (if long_loads > 0 { 1 } else { ROUNDS }, TURN_TIMEOUT + long_loads * LONG_ROUND);
    let all = alternate(rounds, time_limit, &[peer.name, OURS], |system| system, turn).await?;
    let rounds = |place: usize| [0, 1].map(|system| all[system].turns.iter().map(|turn| &turn[place]).collect());
    Ok(loads.iter().enumerate().flat_map(|(place, load)| summarize(work, &peer, *load, rounds(place))).collect())
}

/// Returns the other system's tally for each load. Loads with the same `key` are the same to that system, and share one
/// round. That round is never a long one, in which etcd would fill its quota.
pub async fn measure_distinct<K: PartialEq>(
    loads: &[Load],
    key: impl Fn(&Load) -> K,
    measure: impl AsyncFn(Load) -> Result<Tally>,
) -> Result<Vec<Tally>> {
    let mut tallies: Vec<Tally> = Vec::new();
    for (place, load) in loads.iter().enumerate() {
        let tally = match loads[..place].iter().position(|earlier| key(earlier) == key(load)) {
            Some(earlier) => tallies[earlier].clone(),
            None => Box::pin(measure(Load { is_long: false, ..*load })).await?,
        };
        tallies.push(tally);
    }
    Ok(tallies)
}

/// Runs one round. `write` gets the numbers of a client and of a room.
pub async fn round(load: Load, write: impl AsyncFn(usize, usize) -> Result<()>) -> Result<Tally> {
    let mut total = Tally::new(load.span()?, Progress::default());
    let client = async |number: usize, mut tally: Tally| {
        let mut room = number % load.rooms;
        while Instant::now() < tally.span.until {
            let begun = Instant::now();
            write(number, room).await?;
            tally.done(begun, Instant::now());
            room = (room + load.clients) % load.rooms;
        }
        anyhow::Ok(tally)
    };
    for tally in try_join_all((0..load.clients).map(|number| client(number, total.clone()))).await? {
        total.add(&tally);
    }
    ensure!(!total.latency_us.is_empty(), "no write ended within the round");
    Ok(total)
}

/// The project counts as active for a while afterwards, so such a load must be the last of its turn.
async fn beside_quiet_project(cluster: &Cluster, work: impl Future<Output = Result<Tally>>) -> Result<Tally> {
    let quiet = Tenant::create(cluster, "quiet", 64).await?;
    let put_forever = async {
        loop {
            for room in 0..quiet.rooms {
                quiet.probe(room).await?;
                sleep(QUIET_PAUSE).await;
            }
        }
    };
    tokio::select! {
        tally = work => tally,
        failure = put_forever => failure,
    }
}

/// Returns each system's median round, and the ratio of their rates.
fn summarize(work: &str, peer: &Peer, load: Load, [theirs, ours]: [Vec<&Tally>; 2]) -> [Row; 3] {
    let config = load.config();
    let ratios = Ratios::of(ours.iter().copied().map(rate), theirs.iter().copied().map(rate));
    let [theirs, ours] = [theirs, ours].map(|mut rounds| {
        rounds.sort_by_key(|tally| tally.latency_us.len());
        let median = rounds[rounds.len() / 2];
        Row::new(work, &config, rate(median), "op/s").latency(&median.latency_us)
    });
    let ratio = Row::new(&format!("{work}: rate, ours to theirs"), &config, ratios.median(), "x").detail(ratios.each());
    let ratio =
        ratio.of(&format!("{OURS} to {}", peer.name), &format!("{} to {}", ours.version, peer.version), peer.fsync);
    [ours, theirs.of(peer.name, &peer.version, peer.fsync), Row { target: load.target.map(Target::AtLeast), ..ratio }]
}

fn rate(tally: &Tally) -> f64 {
    tally.latency_us.len() as f64 / (tally.span.until - tally.span.from).as_secs_f64()
}
