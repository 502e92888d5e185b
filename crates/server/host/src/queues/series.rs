//! Samples the counts of the queues that change, and keeps the samples in the leader's memory.
//!
//! A write only marks its queue. A task reads the marked queues every five seconds, and sleeps while none is marked.

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_room::{QueueView, read};
use conclave_types::{QueueName, RoomUid, Timestamp};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::ring::{FINEST_STEP_MS, Ring};
use crate::shard::leadership::LeaderState;
use crate::shard::{LeaderTask, Shard};

/// Maximum number of queues with a series in one shard. A series takes up to 15 KiB.
const MAX_QUEUES: usize = 256;
/// Time without a change or a read after which a queue gives up its place in a full shard.
const IDLE_MS: u64 = 600_000;

#[derive(Default)]
pub struct QueueSeries {
    queues: Mutex<BTreeMap<(RoomUid, QueueName), Series>>,
    changed: Notify,
}

#[derive(Default)]
struct Series {
    is_marked: bool,
    last_use: Timestamp,
    /// Tells a queue from a deleted one of the same name.
    create_time: Timestamp,
    ring: Option<Ring<Counts>>,
}

#[derive(Clone, Copy, Default)]
struct Counts {
    ready: u64,
    leased: u64,
    sent: u64,
    acked: u64,
    dead: u64,
}

/// Returns the leader task that takes the samples.
pub fn task() -> LeaderTask {
    Box::new(|shard: Arc<Shard>, leading: Arc<LeaderState>| {
        Box::pin(async move {
            leading.ended.run_until_cancelled(run(&shard, &leading)).await;
        })
    })
}

async fn run(shard: &Shard, leading: &LeaderState) {
    loop {
        leading.queue_series.changed.notified().await;
        let due = Timestamp((leading.time.stamp().0 + 1).next_multiple_of(FINEST_STEP_MS));
        leading.time.sleep_until(due).await;
        leading.queue_series.sample(shard, due);
    }
}

impl QueueSeries {
    /// Notes that a queue has changed.
    pub fn mark(&self, room: RoomUid, queue: &QueueName) {
        let mut queues = self.queues.lock();
        let key = (room, queue.clone());
        let series =
            if queues.len() < MAX_QUEUES { Some(queues.entry(key).or_default()) } else { queues.get_mut(&key) };
        if series.is_none_or(|series| !std::mem::replace(&mut series.is_marked, true)) {
            self.changed.notify_one();
        }
    }

    /// Returns the samples of a period, and the present counts. Starts a series for the queue if it has none.
    pub fn read(&self, room: RoomUid, queue: &QueueView, now: Timestamp, period_ms: u64) -> Vec<v1::QueueSample> {
        let mut queues = self.queues.lock();
        let past = queues.entry((room, queue.name.clone())).or_default().ring(queue, now).read(now, period_ms);
        if queues.len() > MAX_QUEUES
            && let Some(oldest) = queues.iter().min_by_key(|(_, series)| series.last_use).map(|(key, _)| key.clone())
        {
            queues.remove(&oldest);
        }
        drop(queues);
        past.into_iter().chain([(now, Counts::of(queue))]).map(|(time, counts)| counts.at(time)).collect()
    }

    fn sample(&self, shard: &Shard, now: Timestamp) {
        for key in self.take_marked(now) {
            // The lock is not held during the read, because the thread that applies entries needs it.
            let view = read::queue(&shard.snapshot_tables(), shard.id(), key.0, &key.1);
            let mut queues = self.queues.lock();
            if let (Ok(Some(view)), Some(series)) = (view, queues.get_mut(&key)) {
                series.ring(&view, now).record(now, Counts::of(&view));
            } else {
                queues.remove(&key);
            }
        }
    }

    fn take_marked(&self, now: Timestamp) -> Vec<(RoomUid, QueueName)> {
        let mut queues = self.queues.lock();
        if queues.len() >= MAX_QUEUES {
            queues.retain(|_, series| series.is_marked || now.since_ms(series.last_use) < IDLE_MS);
        }
        let marked = queues.iter_mut().filter(|(_, series)| series.is_marked);
        let keys = marked.map(|(key, series)| {
            series.is_marked = false;
            key.clone()
        });
        keys.collect()
    }
}

impl Series {
    fn ring(&mut self, queue: &QueueView, now: Timestamp) -> &mut Ring<Counts> {
        self.last_use = now;
        if std::mem::replace(&mut self.create_time, queue.create_time) != queue.create_time {
            self.ring = None;
        }
        self.ring.get_or_insert_with(|| {
            let is_new = now.since_ms(queue.create_time) <= FINEST_STEP_MS;
            let mut ring = if is_new {
                Ring::new(queue.create_time, Counts::default())
            } else {
                Ring::new(now, Counts::of(queue))
            };
            ring.record(now, Counts::of(queue));
            ring
        })
    }
}

impl Counts {
    fn of(queue: &QueueView) -> Counts {
        let totals = &queue.totals;
        Counts { ready: queue.ready, leased: queue.leased, sent: totals.sent, acked: totals.acked, dead: totals.dead }
    }

    fn at(self, time: Timestamp) -> v1::QueueSample {
        let Counts { ready, leased, sent, acked, dead } = self;
        v1::QueueSample { time: Some(timestamp(time)), ready_count: ready, leased_count: leased, sent, acked, dead }
    }
}
