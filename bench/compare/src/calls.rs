//! Compares calls with NATS request-reply, and measures the memory of idle MeshAgent connections.
//!
//! In both systems, every caller and every responder has its own connection. A caller keeps one call in flight, and
//! the responder of its room or subject returns the input.

mod idle;
mod nats;
mod ours;

use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_bench::bench::{Span, measurement_duration_from_env};
use conclave_bench::load::{Progress, Tally, incompressible_bytes};
use conclave_bench::probe::{Budget, Probe, Round, median};
use conclave_bench::ratio::Ratios;
use conclave_bench::report::{OURS, Row, Target};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::cluster::Processes;
use crate::comparison::run_systems_alternately;

const CALLERS: usize = 64;
const WORKS: [Work; 4] = [
    Work { rooms: 1, payload_bytes: 128 },
    Work { rooms: 64, payload_bytes: 128 },
    Work { rooms: 1, payload_bytes: 64 << 10 },
    Work { rooms: 64, payload_bytes: 64 << 10 },
];
const ROUNDS: usize = 5;
/// Calls touch no disk, so their rate is steady after a short time.
const WARM_UP: Duration = Duration::from_millis(500);
const MEASUREMENT: Duration = Duration::from_secs(3);
const NATS: &str = "nats";
const OUR_VERSION: &str = env!("CARGO_PKG_VERSION");
/// Durability label of the result rows.
const FSYNC: &str = "none";

#[derive(Clone, Copy)]
struct Work {
    /// Number of rooms or subjects, over which the callers are spread evenly.
    rooms: usize,
    payload_bytes: usize,
}

trait Caller: Send + 'static {
    fn call(&self, input: Bytes) -> impl Future<Output = Result<Bytes>> + Send;
}

/// Measures the given groups or, if none is given, both.
pub async fn run(groups: &[String]) -> Result<Vec<Row>> {
    for group in groups {
        ensure!(matches!(group.as_str(), "rate" | "idle"), "there is no `{group}`; there are rate, idle");
    }
    let is_selected = |group: &str| groups.is_empty() || groups.iter().any(|selected| selected == group);
    let mut rows = Vec::new();
    if is_selected("rate") {
        rows.extend(Box::pin(compare()).await?);
    }
    if is_selected("idle") {
        rows.extend(Box::pin(idle::run()).await?);
    }
    Ok(rows)
}

async fn compare() -> Result<Vec<Row>> {
    let version = crate::nats::version()?;
    let turn = async |system: &'static str| {
        if system == NATS { Box::pin(nats::turn()).await } else { Box::pin(ours::turn()).await }
    };
    let all = run_systems_alternately(ROUNDS, &[NATS, OURS], |system| system, turn).await?;
    let mut ratio_rows = Vec::new();
    let mut rows = Vec::new();
    for (index, work) in WORKS.into_iter().enumerate() {
        let [theirs, ours] =
            [0, 1].map(|system| Vec::from_iter(all[system].turns.iter().map(|turn| turn[index].clone())));
        let ratios = Ratios::of(ours.iter().map(Round::rate), theirs.iter().map(Round::rate));
        let row = Row::new("calls: rate, ours to theirs", &work.config(), ratios.median(), "x").detail(ratios.each());
        let row = row.of(&format!("{OURS} to {NATS}"), &format!("{OUR_VERSION} to {version}"), FSYNC);
        ratio_rows.push(row.target(Target::AtLeast(1.0)));
        rows.extend(work.rows(median(ours)).map(|row| row.of(OURS, OUR_VERSION, FSYNC)));
        rows.extend(work.rows(median(theirs)).map(|row| row.of(NATS, &version, FSYNC)));
    }
    rows.extend(ratio_rows);
    Ok(rows)
}

impl Work {
    fn config(self) -> String {
        let plural = if self.rooms == 1 { "" } else { "s" };
        format!("{} B, {CALLERS} callers in {} room{plural}", self.payload_bytes, self.rooms)
    }

    fn rows(self, round: Round) -> impl Iterator<Item = Row> {
        let rate = Row::new("calls", &self.config(), round.rate(), "calls/s").latency(&round.latency_us);
        let costs = round.cpu_cost_rows("calls", &self.config(), &Budget::default());
        [rate.detail(round.conditions())].into_iter().chain(costs)
    }

    async fn measure(self, callers: Vec<impl Caller>, processes: Processes) -> Result<Round> {
        let from = Instant::now() + WARM_UP;
        let until = from + measurement_duration_from_env()?.unwrap_or(MEASUREMENT);
        let mut tally = Tally::new(Span { from, until }, Progress::default());
        let mut tasks = JoinSet::new();
        for (caller, seed) in callers.into_iter().zip(1..) {
            tasks.spawn(call_repeatedly(caller, incompressible_bytes(seed, self.payload_bytes), tally.clone()));
        }
        let used = Probe::measure_resources_during_round(&[], processes, 0, &tally).await?;
        while let Some(ended) = tasks.join_next().await {
            tally.add(&ended??);
        }
        let round = Round { latency_us: tally.latency_us, used };
        println!("  {}: {:.0} calls/s", self.config(), round.rate());
        Ok(round)
    }
}

async fn call_repeatedly(caller: impl Caller, input: Bytes, mut tally: Tally) -> Result<Tally> {
    while Instant::now() < tally.span.until {
        let begun = Instant::now();
        let output = caller.call(input.clone()).await?;
        ensure!(output == input, "a call returned other bytes than its input");
        tally.done(begun, Instant::now());
    }
    Ok(tally)
}
