//! Measures how long writes pause when a leader is killed, and when a leader transfers its leadership.
//!
//! Each room has a writer with one durable send in flight. For each kill or transfer, the benchmark measures each
//! room's longest gap between two acknowledgements. This gap is the pause that users see. It includes the election, the
//! gateway's discovery of the new leader, and the resend of the write.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::Session;
use conclave_tests::fixture::reach;
use conclave_tests::progress::Progress;
use hdrhistogram::Histogram;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::bench::{Bench, HOSTS, SHARDS};
use crate::disk_probe::DiskProbe;
use crate::load::{LONGEST_US, request};
use crate::report::{Row, Target};

/// Number of rooms that the benchmark writes to. Nearly all of these rooms are on different shards.
const ROOMS: usize = 8;
const KILLS: usize = 30;
/// Number of times that the benchmark stops a host. Each stop pauses writes in about four rooms, so all stops together
/// give about 120 pauses. With fewer than 100 pauses, the p99 would be the longest pause.
const TRANSFERS: usize = 30;
/// Number of acknowledged writes to wait for in each room before (`BEFORE`) and after (`AFTER`) a host is killed or
/// stopped.
const BEFORE: u64 = 50;
const AFTER: u64 = 50;
const QUEUE: &str = "items";
/// Time limit for a round of the benchmark, in which one host is killed or stopped. A round exceeds the limit only if
/// writes to a room do not resume afterwards.
const ROUND_WITHIN: Duration = Duration::from_secs(60);

const KILL_MEDIAN_MS: f64 = 600.0;
const KILL_P99_MS: f64 = 1_000.0;
const TRANSFER_MS: f64 = 50.0;

/// Measures write pauses while repeatedly sending SIGKILL to a host that leads one of the rooms.
pub async fn failover(bench: &mut Bench) -> Result<Vec<Row>> {
    let kills = rounds(bench, KILLS, Event::Kill).await?;
    let pauses = histogram(&kills)?;
    let ms = |quantile| pauses.value_at_quantile(quantile) as f64 / 1e3;
    let config = format!("shards={SHARDS},rooms led there");
    let detail = format!("{} rooms in {KILLS} kills; longest {:.0} ms", pauses.len(), ms(1.0));
    Ok(vec![
        Row::new("leader killed, pause of writes: median", &config, ms(0.5), "ms")
            .latency(&pauses)
            .detail(detail)
            .target(Target::AtMost(KILL_MEDIAN_MS)),
        Row::new("leader killed, pause of writes: p99", &config, ms(0.99), "ms")
            .detail(describe_slow_rounds(&kills, KILL_P99_MS))
            .target(Target::AtMost(KILL_P99_MS)),
    ])
}

/// Measures write pauses after SIGTERM to a host that leads one of the rooms. The host transfers leadership before it
/// exits.
pub async fn transfer(bench: &mut Bench) -> Result<Vec<Row>> {
    let stops = rounds(bench, TRANSFERS, Event::Stop).await?;
    let pauses = histogram(&stops)?;
    let ms = |quantile| pauses.value_at_quantile(quantile) as f64 / 1e3;
    let config = format!("shards={SHARDS},rooms led there");
    let detail = format!("{} rooms in {TRANSFERS} stops; longest {:.1} ms", pauses.len(), ms(1.0));
    Ok(vec![
        Row::new("planned transfer, pause of writes: median", &config, ms(0.5), "ms").latency(&pauses).detail(detail),
        Row::new("planned transfer, pause of writes: p99", &config, ms(0.99), "ms")
            .detail(describe_slow_rounds(&stops, TRANSFER_MS))
            .target(Target::AtMost(TRANSFER_MS)),
    ])
}

/// Lists the rounds in which writes paused for longer than `target_ms`. Next to each pause, shows the slowest disk sync
/// that was measured in that round.
fn describe_slow_rounds(rounds: &[Round], target_ms: f64) -> String {
    let slow = rounds.iter().filter_map(|round| {
        let pause_ms = round.pauses.iter().max()?.as_secs_f64() * 1e3;
        let sync_ms = round.longest_sync.as_secs_f64() * 1e3;
        (pause_ms > target_ms).then(|| format!("pause {pause_ms:.0} ms, disk probe {sync_ms:.0} ms"))
    });
    let slow: Vec<_> = slow.collect();
    if slow.is_empty() {
        "no round is over the target".to_owned()
    } else {
        format!("rounds over the target: {}", slow.join("; "))
    }
}

/// The measurements from killing or stopping a host once.
struct Round {
    /// For each room whose leader was on the killed or stopped host, the longest pause of its writes.
    pauses: Vec<Duration>,
    /// The longest disk sync that the [`DiskProbe`] measured from the kill or stop of the host until writes had
    /// resumed.
    longest_sync: Duration,
}

fn histogram(rounds: &[Round]) -> Result<Histogram<u64>> {
    let mut pauses = Histogram::new_with_bounds(1, LONGEST_US, 3)?;
    for pause in rounds.iter().flat_map(|round| &round.pauses) {
        pauses.saturating_record(pause.as_micros() as u64);
    }
    Ok(pauses)
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Kill,
    Stop,
}

#[expect(clippy::print_stdout, reason = "the benchmark prints its progress")]
async fn rounds(bench: &mut Bench, count: usize, event: Event) -> Result<Vec<Round>> {
    let mut rounds = Vec::new();
    for number in 0..count {
        println!("round {} of {count}", number + 1);
        let round = tokio::time::timeout(ROUND_WITHIN, round(bench, number, event)).await;
        rounds.push(round.with_context(|| format!("round {number}: a room stands still"))??);
    }
    Ok(rounds)
}

/// Kills or stops one host, measures how long writes pause, and starts the host again.
async fn round(bench: &mut Bench, number: usize, event: Event) -> Result<Round> {
    let mut writers = Vec::new();
    for room in 0..ROOMS {
        writers.push(Writer::start(bench, &format!("available-{room}")).await?);
    }
    for writer in &writers {
        reach(&writer.progress(), BEFORE).await;
    }
    let victim = bench.cluster.leader_of(&writers[number % ROOMS].room).await?;
    let mut struck = Vec::new();
    for writer in &writers {
        if bench.cluster.leader_of(&writer.room).await? == victim {
            struck.push(writer);
        }
    }
    let disk = DiskProbe::start(bench.cluster.folder())?;
    struck.iter().for_each(|writer| writer.reset());
    match event {
        Event::Kill => bench.cluster.kill_host(victim)?,
        Event::Stop => bench.cluster.stop_host(victim).await?,
    }
    let mut pauses = Vec::new();
    for writer in &struck {
        let progress = writer.progress();
        reach(&progress, progress.events() + AFTER).await;
        pauses.push(progress.longest_gap_and_its_start().0);
    }
    let longest_sync = disk.longest_sync().await?;
    for writer in writers {
        writer.end().await?;
    }
    bench.cluster.start_host(victim)?;
    bench.wait_until_hosts_caught_up().await?;
    Ok(Round { pauses, longest_sync })
}

/// A session that sends queue items one at a time, each after the reply to the previous one.
struct Writer {
    room: String,
    progress: Arc<Mutex<Arc<Progress>>>,
    stop: Arc<AtomicBool>,
    task: JoinHandle<Result<()>>,
}

impl Writer {
    async fn start(bench: &Bench, room: &str) -> Result<Writer> {
        let session = bench.sessions(room, 1).await?.pop().context("a session")?;
        let progress = Arc::new(Mutex::new(Arc::new(Progress::begin())));
        let stop = Arc::new(AtomicBool::new(false));
        let task = tokio::spawn(write(session, room.to_owned(), progress.clone(), stop.clone()));
        Ok(Writer { room: room.to_owned(), progress, stop, task })
    }

    fn progress(&self) -> Arc<Progress> {
        self.progress.lock().clone()
    }

    /// Discards the pauses between acknowledged writes that were measured so far. The next pause is measured from now.
    fn reset(&self) {
        *self.progress.lock() = Arc::new(Progress::begin());
    }

    async fn end(self) -> Result<()> {
        self.stop.store(true, Ordering::Relaxed);
        self.task.await?
    }
}

async fn write(
    session: Session,
    room: String,
    progress: Arc<Mutex<Arc<Progress>>>,
    stop: Arc<AtomicBool>,
) -> Result<()> {
    let request = request(&room, QUEUE, 1);
    while !stop.load(Ordering::Relaxed) {
        session.send_items(request.clone()).await?;
        progress.lock().note(1);
    }
    session.close().await;
    Ok(())
}

/// True if all hosts have every shard, every shard has a leader, and each shard has the same applied index on all
/// hosts.
pub fn all_hosts_caught_up(positions: &[std::collections::BTreeMap<u32, Option<u64>>], led: usize) -> bool {
    let whole = positions.iter().all(|shards| shards.len() == usize::from(SHARDS));
    positions.len() == HOSTS && whole && led == usize::from(SHARDS) && positions.windows(2).all(|two| two[0] == two[1])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn report_lists_pause_and_disk_sync_time_only_for_rounds_that_miss_the_pause_target() {
        let stop = |pauses: &[u64], sync| Round {
            pauses: pauses.iter().copied().map(Duration::from_millis).collect(),
            longest_sync: Duration::from_millis(sync),
        };
        assert_eq!(describe_slow_rounds(&[stop(&[20, 50], 3), stop(&[], 90)], 50.0), "no round is over the target");
        assert_eq!(
            describe_slow_rounds(&[stop(&[20, 190], 180), stop(&[30], 4), stop(&[51], 5)], 50.0),
            "rounds over the target: pause 190 ms, disk probe 180 ms; pause 51 ms, disk probe 5 ms"
        );
    }

    #[test]
    fn hosts_are_caught_up_when_applied_indexes_match() {
        let host = |applied| (0..u32::from(SHARDS)).map(|shard| (shard, Some(applied))).collect::<BTreeMap<_, _>>();
        let shards = usize::from(SHARDS);
        assert!(all_hosts_caught_up(&[host(4), host(4), host(4)], shards));
        assert!(!all_hosts_caught_up(&[host(4), host(3), host(4)], shards));
        assert!(!all_hosts_caught_up(&[host(4), host(4)], shards));
        assert!(!all_hosts_caught_up(&[host(4), host(4), host(4)], shards - 1));
    }
}
