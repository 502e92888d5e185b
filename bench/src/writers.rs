//! Writers that run while the cluster changes: one session per shard, which sends numbered items and records each call.
//!
//! A writer has one send in flight, and never repeats a send that failed. [`check`] compares the contents of the queues
//! with the recorded calls. [`retries`] reads how often the gateway retried.

mod check;
mod retries;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::{Client, Session};
use conclave_placement::{shard_of, slot};
use conclave_proto::v1::{CreateRoomRequest, NewItem, SendItemsRequest};
use conclave_tests::cluster::Cluster;
use conclave_types::{ProjectId, RoomName, ShardId};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use crate::report::{Row, Target};

/// Environment variable that turns on the gateway's metrics. The cluster must run with it, because the benchmark reads
/// the number of retries from those metrics.
pub const GATEWAY_METRICS: (&str, &str) = ("CONCLAVE_GATEWAY_METRICS", "true");
/// Shortest time between the starts of two calls of a writer.
pub const TICK: Duration = Duration::from_millis(10);
/// Time after which a call without a reply counts as failed.
const CALL_WITHIN: Duration = Duration::from_secs(30);
/// Name of the project that the test cluster's tokens give access to.
const PROJECT: &str = "default";

/// Function that returns the current interval between two sends of the writer for a shard. The interval is a multiple
/// of [`TICK`].
pub type Pace = Arc<dyn Fn(ShardId) -> Duration + Send + Sync>;

/// Record of one call in which a writer sent a queue item.
#[derive(Debug, Clone)]
pub struct Call {
    pub began: Instant,
    pub took: Duration,
    /// Text of the error, if the call failed.
    pub failure: Option<String>,
}

/// Record of all calls that one writer made.
struct History {
    shard: ShardId,
    queue: String,
    /// The call at index `n` sent the item with the number `n`.
    calls: Vec<Call>,
    /// Number of times that the client library reconnected the session.
    resumes: u64,
}

/// Running writers. Dropping this value stops them.
pub struct Writers {
    reader: Client,
    rooms: Vec<String>,
    stop: Arc<AtomicBool>,
    tasks: JoinSet<History>,
    gateway_retries_before: u64,
}

/// The calls that all writers made, and the result of checking the queues' contents against those calls.
pub struct Outcome {
    /// Calls of each shard's writer, oldest first.
    pub calls: BTreeMap<ShardId, Vec<Call>>,
    resumes: u64,
    gateway_retries: u64,
    /// One message for each queue whose contents do not match the calls that its writer recorded.
    violations: Vec<String>,
}

impl Writers {
    /// Creates a room in each of the first `count` shards, and starts a writer with its own connection in each room.
    pub async fn start(cluster: &Cluster, count: u16, pace: Pace) -> Result<Writers> {
        let token = cluster.token("writer").await?;
        let reader = cluster.connect(&token).await?.with_request_ids();
        let rooms = one_room_name_per_shard(count, cluster.table().await?.shard_count())?;
        let mut sessions = Vec::new();
        for (shard, room) in &rooms {
            let name = format!("rooms/{room}");
            reader.create_room(CreateRoomRequest { name: name.clone(), ..Default::default() }).await?;
            let session = Session::open(&cluster.connect(&token).await?, &name).await?;
            let history =
                History { shard: *shard, queue: format!("{name}/queues/items"), calls: Vec::new(), resumes: 0 };
            sessions.push((session, history));
        }
        let gateway_retries_before = retries::read(cluster).await?;
        let stop = Arc::new(AtomicBool::new(false));
        let mut tasks = JoinSet::new();
        for (session, history) in sessions {
            // Stagger the writers' first sends over one send interval, so that they do not all send at the same moment.
            let first = Instant::now() + pace(history.shard) * u32::from(history.shard.0) / u32::from(count);
            tasks.spawn(write(session, history, first, pace.clone(), stop.clone()));
        }
        Ok(Writers { reader, rooms: rooms.into_values().collect(), stop, tasks, gateway_retries_before })
    }

    /// Returns the names of the writers' rooms, in the order of their shards.
    pub fn rooms(&self) -> &[String] {
        &self.rooms
    }

    /// Stops the writers and waits for their calls in flight. Then compares the items in each writer's queue with the
    /// calls that the writer recorded.
    pub async fn stop_and_check(self, cluster: &Cluster) -> Result<Outcome> {
        self.stop.store(true, Ordering::Relaxed);
        let histories = self.tasks.join_all().await;
        let gateway_retries = retries::read(cluster).await?.saturating_sub(self.gateway_retries_before);
        let mut outcome = Outcome { calls: BTreeMap::new(), resumes: 0, gateway_retries, violations: Vec::new() };
        for History { shard, queue, calls, resumes } in histories {
            let stored = check::stored_numbers(&self.reader, &queue).await.with_context(|| format!("list {queue}"))?;
            outcome.violations.extend(check::violation(&calls, &stored).map(|text| format!("{queue}: {text}")));
            outcome.resumes += resumes;
            outcome.calls.insert(shard, calls);
        }
        Ok(outcome)
    }
}

/// Finds one room name for each of the first `count` shards, in a cluster that has `shards` shards.
fn one_room_name_per_shard(count: u16, shards: u16) -> Result<BTreeMap<ShardId, String>> {
    let project: ProjectId = PROJECT.parse()?;
    let mut rooms = BTreeMap::new();
    let mut number = 0;
    while rooms.len() < usize::from(count.min(shards)) {
        let room = format!("writer-{number}");
        let shard = shard_of(slot(&project, &room.parse::<RoomName>()?), shards);
        if shard.0 < count {
            rooms.entry(shard).or_insert(room);
        }
        number += 1;
    }
    Ok(rooms)
}

async fn write(session: Session, mut history: History, first: Instant, pace: Pace, stop: Arc<AtomicBool>) -> History {
    let mut ticks = interval_at(first, TICK);
    // After a slow call, send the next item at once, but do not make up for the missed ticks.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut waited = Duration::ZERO;
    while !stop.load(Ordering::Relaxed) {
        ticks.tick().await;
        waited += TICK;
        if waited < pace(history.shard) {
            continue;
        }
        waited = Duration::ZERO;
        let items = vec![NewItem { body: check::body(history.calls.len()), ..Default::default() }];
        let request = SendItemsRequest { parent: history.queue.clone(), items, ..Default::default() };
        let began = Instant::now();
        let failure = match timeout(CALL_WITHIN, session.send_items(request)).await {
            Ok(reply) => reply.err().map(|error| error.to_string()),
            Err(_) => Some(format!("no reply within {CALL_WITHIN:?}")),
        };
        history.calls.push(Call { began, took: began.elapsed(), failure });
    }
    history.resumes = session.resumes();
    history
}

impl Outcome {
    pub fn all_calls(&self) -> impl Iterator<Item = &Call> {
        self.calls.values().flatten()
    }

    /// Returns the report's rows: the longest call, the number of failed calls, the numbers of retries, and the number
    /// of queues with a lost, repeated or reordered item.
    pub fn rows(&self, config: &str) -> Vec<Row> {
        let longest = self.all_calls().map(|call| call.took).max().unwrap_or_default();
        let failures: Vec<&String> = self.all_calls().filter_map(|call| call.failure.as_ref()).collect();
        let calls = self.all_calls().count();
        let example = failures.first().map(|text| format!("; for example {text}")).unwrap_or_default();
        let checked = format!("{} acknowledged items are stored once and in order", calls - failures.len());
        vec![
            Row::new("longest call of the run", config, longest.as_secs_f64() * 1e3, "ms"),
            Row::new("failed calls", config, failures.len() as f64, "calls")
                .detail(format!("of {calls} calls{example}"))
                .target(Target::AtMost(0.0)),
            Row::new("retries by the clients", config, self.resumes as f64, "retries")
                .detail("sessions that the client library resumed"),
            Row::new("retries by the gateway", config, self.gateway_retries as f64, "retries").detail(retries::METRIC),
            Row::new("queues with a lost, repeated or reordered item", config, self.violations.len() as f64, "queues")
                .detail(self.violations.first().cloned().unwrap_or(checked))
                .target(Target::AtMost(0.0)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asking_for_four_room_names_gives_one_for_each_of_the_first_four_shards() -> Result<()> {
        let shards: Vec<u16> = one_room_name_per_shard(4, 64)?.keys().map(|shard| shard.0).collect();
        assert_eq!(shards, [0, 1, 2, 3]);
        Ok(())
    }
}
