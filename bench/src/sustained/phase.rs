//! Runs one phase of a workload. Each client has at most one batch in flight, and sends either as fast as possible or
//! at a fixed rate.
//!
//! At a fixed rate, latency counts from a call's scheduled time. If a slow call makes the client's next calls start
//! late, the delay counts towards the latency of those calls.

use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::calls::{Calls, Failure, call};
use super::work::Batch;
use crate::load::Bodies;
use crate::open_loop::sleep_until_avoiding_short_sleeps;

/// Time between two lines of progress, and between two points of the plot.
const INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of calls by which a client may fall behind its schedule. If any client falls further behind, the
/// benchmark stops scheduling calls.
const MAX_BEHIND: usize = 1 << 17;
/// Extra time after the end of a phase, in which clients that are behind schedule may still send their remaining calls.
const CATCH_UP: Duration = Duration::from_secs(5);

/// A client that sends batches.
pub trait BatchSender: Send + Sync + 'static {
    /// Sends the items and waits until all are acknowledged.
    fn send(&self, items: Vec<Bytes>) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// Determines when calls start.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Pace {
    /// Closed loop: each call starts when the previous one has ended.
    Closed,
    /// A fixed number of calls per second, over all clients.
    Rate(f64),
}

#[derive(Debug, Clone, Copy)]
pub struct Plan {
    pub batch: Batch,
    pub length: Duration,
    pub pace: Pace,
}

/// The calls that completed in one reporting interval of a phase.
#[derive(Debug, Clone)]
pub struct Interval {
    /// End of the interval, from the beginning of the phase.
    pub end: Duration,
    pub seconds: f64,
    pub calls: Calls,
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let calls = &self.calls;
        let rate = calls.acknowledged as f64 / self.seconds;
        write!(f, "{:5.0} s {rate:7.0} calls/s, ", self.end.as_secs_f64())?;
        write!(
            f,
            "p50 {:6.1} ms, p99 {:7.1} ms, longest {:7.1} ms",
            calls.ms(0.5),
            calls.ms(0.99),
            calls.max_latency_ms()
        )?;
        write!(f, " ({:.0} and {:.0} from their start)", calls.response_time_ms(0.99), calls.response_time_ms(1.0))?;
        write!(f, ", {}", calls.troubles())
    }
}

#[derive(Debug, Clone)]
pub struct Phase {
    pub calls: Calls,
    /// Duration of the phase, up to the end of its last call.
    pub seconds: f64,
    pub intervals: Vec<Interval>,
    /// The reason, if the phase ended earlier than planned.
    pub ended_early: Option<String>,
}

impl Phase {
    /// Returns the number of acknowledged calls per second.
    pub fn rate(&self) -> f64 {
        self.calls.acknowledged as f64 / self.seconds
    }

    /// Formats items and bytes per second, the maximum latency, and the error counts.
    pub fn summary(&self, batch: Batch) -> String {
        let items = self.rate() * batch.items as f64;
        let mib = self.rate() * batch.bytes() as f64 / (1 << 20) as f64;
        let calls = &self.calls;
        format!("{items:.0} items/s, {mib:.1} MiB/s; longest {:.0} ms; {}", calls.max_latency_ms(), calls.troubles())
    }
}

/// State that all clients of a phase share.
struct Shared {
    batch: Batch,
    /// Time after which no call is scheduled. Moved earlier if the phase is ended early.
    until: Mutex<Instant>,
    /// Statistics of the calls in the current reporting interval.
    calls: Mutex<Calls>,
}

impl Shared {
    fn new(batch: Batch, until: Instant) -> Arc<Shared> {
        Arc::new(Shared { batch, until: Mutex::new(until), calls: Mutex::default() })
    }

    fn until(&self) -> Instant {
        *self.until.lock()
    }
}

/// Runs one phase of the benchmark. Returns the results, and hands back `clients` for the next phase. Calls `watch`
/// after each reporting interval; `watch` can end the phase by returning `Break`.
pub async fn run<S: BatchSender>(
    clients: Vec<S>,
    plan: Plan,
    mut watch: impl FnMut(&Interval) -> ControlFlow<String>,
) -> Result<(Phase, Vec<S>)> {
    let bodies: Vec<Bodies> = clients.iter().map(|_| Bodies::incompressible(plan.batch.item_bytes)).collect();
    let begun = Instant::now();
    let shared = Shared::new(plan.batch, begun + plan.length);
    let (starts, pacer) = starts(plan.pace, clients.len(), begun, &shared)?;
    let mut running = JoinSet::new();
    for ((client, bodies), starts) in clients.into_iter().zip(bodies).zip(starts) {
        running.spawn(send(client, bodies, starts, shared.clone()));
    }

    let mut phase = Phase { calls: Calls::default(), seconds: 0.0, intervals: Vec::new(), ended_early: None };
    let mut clients = Vec::new();
    let mut last = begun;
    loop {
        let client = tokio::select! {
            client = running.join_next() => client,
            () = sleep_until(last + INTERVAL) => {
                let reason = watch(phase.finish_reporting_interval(&shared, begun, &mut last)).break_value();
                if reason.is_some() && phase.ended_early.is_none() {
                    phase.ended_early = reason;
                    *shared.until.lock() = Instant::now();
                }
                continue;
            }
        };
        match client {
            Some(client) => clients.push(client?),
            None => break,
        }
    }
    if !shared.calls.lock().latency_us.is_empty() || phase.intervals.is_empty() {
        // The `watch` callback can ask to end the phase. The phase is already over, so ignore its answer.
        let _ = watch(phase.finish_reporting_interval(&shared, begun, &mut last));
    }
    phase.seconds = begun.elapsed().as_secs_f64();
    if let Some(pacer) = pacer {
        // `join` returns at once. The clients have finished, and they finish only after the pacing thread has closed
        // their channels.
        pacer.join().ok().context("the pacing thread panicked")?;
    }
    Ok((phase, clients))
}

impl Phase {
    fn finish_reporting_interval(&mut self, shared: &Shared, begun: Instant, last: &mut Instant) -> &Interval {
        let calls = std::mem::take(&mut *shared.calls.lock());
        self.calls.add(&calls);
        let now = Instant::now();
        let interval = Interval { end: now - begun, seconds: (now - *last).as_secs_f64(), calls };
        *last = now;
        self.intervals.push(interval);
        &self.intervals[self.intervals.len() - 1]
    }
}

async fn send<S: BatchSender>(client: S, mut bodies: Bodies, mut starts: Starts, shared: Arc<Shared>) -> S {
    while let Some(due) = starts.next(&shared).await {
        let last = shared.until() + CATCH_UP;
        if Instant::now() >= last {
            shared.calls.lock().record_abandoned_call(due.elapsed());
            continue;
        }
        let items: Vec<Bytes> = (0..shared.batch.items).map(|_| bodies.take()).collect();
        call(&shared.calls, due, last, || client.send(items.clone())).await;
    }
    client
}

/// Determines when a client starts each of its calls.
enum Starts {
    /// Closed loop: each call starts as soon as the previous call has ended, until the phase is over.
    Closed,
    /// Calls start at the times sent by the pacing thread.
    Paced(mpsc::Receiver<Instant>),
}

impl Starts {
    async fn next(&mut self, shared: &Shared) -> Option<Instant> {
        match self {
            Starts::Closed => Some(Instant::now()).filter(|now| *now < shared.until()),
            Starts::Paced(dues) => dues.recv().await,
        }
    }
}

type Pacer = thread::JoinHandle<()>;

fn starts(pace: Pace, clients: usize, begun: Instant, shared: &Arc<Shared>) -> Result<(Vec<Starts>, Option<Pacer>)> {
    let Pace::Rate(rate) = pace else { return Ok(((0..clients).map(|_| Starts::Closed).collect(), None)) };
    ensure!(rate > 0.0, "no call succeeded, so there is no rate to hold");
    let (senders, receivers): (Vec<_>, Vec<_>) = (0..clients).map(|_| mpsc::channel(MAX_BEHIND)).unzip();
    let shared = shared.clone();
    let pacer = thread::Builder::new().name("pacer".into());
    #[expect(clippy::disallowed_methods, reason = "a runtime that is busy would send late, and hide it")]
    let pacer = pacer.spawn(move || schedule_call_starts(rate, begun, &senders, &shared))?;
    Ok((receivers.into_iter().map(Starts::Paced).collect(), Some(pacer)))
}

/// Sends the start time of each call to the clients in turn. Stops when the phase is over, or when a client is
/// `MAX_BEHIND` calls behind its schedule.
fn schedule_call_starts(rate: f64, begun: Instant, clients: &[mpsc::Sender<Instant>], shared: &Shared) {
    for index in 0.. {
        let due = begun + scheduled_offset_of_call(index, rate);
        sleep_until_avoiding_short_sleeps(due.min(shared.until()));
        if due >= shared.until() || clients[index as usize % clients.len()].try_send(due).is_err() {
            return;
        }
    }
}

/// Returns the scheduled time of call `index`, relative to the start of the phase.
fn scheduled_offset_of_call(index: u64, rate: f64) -> Duration {
    Duration::from_secs_f64(index as f64 / rate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_schedule_does_not_drift_over_an_hour() {
        assert_eq!(scheduled_offset_of_call(0, 700.0), Duration::ZERO);
        assert_eq!(scheduled_offset_of_call(7, 700.0), Duration::from_millis(10));
        assert_eq!(scheduled_offset_of_call(3_600 * 700, 700.0), Duration::from_secs(3_600));
    }

    /// A sender that takes one second per batch.
    struct Slow;

    impl BatchSender for Slow {
        async fn send(&self, _items: Vec<Bytes>) -> Result<(), Failure> {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Ok(())
        }
    }

    const BATCH: Batch = Batch { items: 1, item_bytes: 8 };

    #[tokio::test(start_paused = true)]
    async fn closed_loop_phase_keeps_one_call_in_flight_per_client() {
        let plan = Plan { batch: BATCH, length: Duration::from_secs(25), pace: Pace::Closed };
        let (phase, clients) = run(vec![Slow, Slow], plan, |_| ControlFlow::Continue(())).await.unwrap();
        assert_eq!((phase.calls.acknowledged, clients.len(), phase.intervals.len()), (2 * 25, 2, 3));
        assert!((phase.rate() - 2.0).abs() < 0.1, "{}", phase.rate());
    }

    #[tokio::test(start_paused = true)]
    async fn call_latency_is_measured_from_the_scheduled_start_time() {
        let begun = Instant::now();
        let shared = Shared::new(BATCH, begun + Duration::from_secs(60));
        let (give, dues) = mpsc::channel(2);
        give.send(begun).await.unwrap();
        give.send(begun).await.unwrap();
        drop(give);
        send(Slow, Bodies::incompressible(8), Starts::Paced(dues), shared.clone()).await;
        let calls = shared.calls.lock();
        assert_eq!(calls.acknowledged, 2);
        assert!(calls.max_latency_ms() >= 2_000.0, "{}", calls.max_latency_ms());
        assert!((1_000.0..1_100.0).contains(&calls.response_time_ms(1.0)), "{}", calls.response_time_ms(1.0));
    }

    #[tokio::test(start_paused = true)]
    async fn scheduled_calls_that_do_not_start_before_time_runs_out_count_as_unsent() {
        let begun = Instant::now();
        let shared = Shared::new(BATCH, begun);
        let (give, dues) = mpsc::channel(8);
        for _ in 0..8 {
            give.send(begun).await.unwrap();
        }
        drop(give);
        send(Slow, Bodies::incompressible(8), Starts::Paced(dues), shared.clone()).await;
        let calls = shared.calls.lock();
        assert_eq!((calls.acknowledged, calls.unsent), (5, 3));
    }

    #[tokio::test(start_paused = true)]
    async fn phase_ends_early_when_the_interval_callback_asks_to_stop() {
        let plan = Plan { batch: BATCH, length: Duration::from_secs(1_000), pace: Pace::Closed };
        let (phase, _) = run(vec![Slow], plan, |_| ControlFlow::Break("full".to_owned())).await.unwrap();
        assert_eq!(phase.ended_early.as_deref(), Some("full"));
        assert!(phase.seconds < 12.0, "{}", phase.seconds);
    }
}
