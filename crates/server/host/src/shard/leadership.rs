//! Holds the state that a shard has only on its leader: the proposer, the shard's clock, the consumers that wait for
//! items, session streams, presence, and event listeners.
//!
//! This state exists only in memory and is dropped when leadership ends. A new leader starts with empty state, and
//! gateways resume their sessions on the new leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_admission::Budget;
use conclave_raft::{Holding, LeaderTerm};
use conclave_room::{ChangeKind, Effect};
use conclave_telemetry::instruments::HostInstruments;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::calls::Calls;
use crate::documents::awareness::Awareness;
use crate::documents::paths::Documents;
use crate::events::changes;
use crate::events::hub::{Channel, Hub};
use crate::pools::feed::PoolFeed;
use crate::presence::Presence;
use crate::queues::consumers::Consumers;
use crate::queues::counts::ReceiverCounts;
use crate::queues::waiters::Waiters;
use crate::shard::proposer::{GroupInlet, Proposer, ProposingShard};
use crate::shard::streams::Streams;
use crate::shard::time::ShardTime;
use crate::state::turns::Turns;

/// Maximum number of server streams that a lone participant can open on a shard. Each stream costs connection buffers
/// and an entry in the list of event listeners.
pub const MAX_STREAMS: usize = 8_192;

/// An unbroken period in which this host's replica of a group takes commands.
pub struct Tenure {
    pub term: LeaderTerm,
    pub inlet: GroupInlet,
    pub ended: CancellationToken,
}

pub struct LeaderState {
    /// The leader, with the [shard's term](conclave_types::Generation::shard_term).
    pub term: LeaderTerm,
    pub proposer: Proposer,
    pub time: Arc<ShardTime>,
    pub waiters: Arc<Waiters>,
    pub consumers: Arc<Consumers>,
    pub queue_series: crate::queues::series::QueueSeries,
    /// Number of open delivery streams.
    pub delivery_streams: AtomicU64,
    pub streams: Streams,
    pub hub: Hub,
    pub pools: PoolFeed,
    pub room_names: crate::rooms::index::NameIndex,
    pub presence: Presence,
    pub calls: Arc<Calls>,
    pub awareness: Awareness,
    pub documents: Documents,
    pub turns: Turns,
    pub exports: crate::archive::Exports,
    /// The places for open server-streaming calls on the shard.
    pub server_streams: Budget,
    /// Cancelled when this leader state becomes invalid: the tenure or the holding has ended.
    pub ended: CancellationToken,
}

/// The parts of the shard and host that the leader state needs.
pub struct LeaderDependencies {
    pub time: ShardTime,
    pub holding: Holding,
    pub instruments: Arc<HostInstruments>,
}

impl LeaderState {
    /// Creates the leader state. Its tasks are spawned on `tasks` and stop when `ended` is cancelled.
    pub fn begin(tenure: &Tenure, dependencies: LeaderDependencies, tasks: &TaskTracker) -> Arc<LeaderState> {
        let LeaderDependencies { holding, time, instruments } = dependencies;
        let (waiters, time, ended) = (Arc::new(Waiters::default()), Arc::new(time), tenure.ended.child_token());
        let shard = ProposingShard { holding, time: time.clone(), waiters: waiters.clone(), ended: ended.clone() };
        let calls = Arc::new(Calls::new(instruments, tasks.clone(), ended.clone()));
        let leading = Arc::new(LeaderState {
            term: LeaderTerm { term: holding.generation.shard_term(tenure.term.term), ..tenure.term },
            proposer: Proposer::new(shard, tenure.inlet.clone()),
            time: time.clone(),
            waiters,
            consumers: Arc::default(),
            queue_series: Default::default(),
            delivery_streams: AtomicU64::new(0),
            streams: Streams::default(),
            hub: Hub::default(),
            pools: PoolFeed::default(),
            room_names: Default::default(),
            presence: Presence::new(time.clone()).reporting_to(calls.clone()),
            calls,
            awareness: Awareness::new(time),
            documents: Documents::default(),
            turns: Turns::default(),
            exports: Default::default(),
            server_streams: Budget::for_one(MAX_STREAMS),
            ended,
        });
        let own = leading.clone();
        tasks.spawn(async move { own.ended.run_until_cancelled(own.presence.run(&own.hub)).await });
        let own = leading.clone();
        tasks.spawn(async move { own.ended.run_until_cancelled(own.awareness.run(&own.hub)).await });
        let own = leading.clone();
        tasks.spawn(async move { own.ended.run_until_cancelled(own.exports.expire()).await });
        leading
    }

    /// Returns the current numbers of waiting receivers and delivery streams.
    pub fn takers(&self) -> ReceiverCounts {
        let (waiting, full) = self.waiters.counts();
        ReceiverCounts { waiting, full, streams: self.delivery_streams.load(Ordering::Relaxed) }
    }

    /// Acts on the notifications (effects) that applied log entries produced, for example by waking a queue's waiting
    /// consumers. Called after the entries' changes are written, and before their outcomes are returned. This function
    /// runs on the thread that applies entries and must be quick. It therefore only wakes other tasks, which do the
    /// actual work.
    pub fn run(&self, effects: Vec<Effect>) {
        let mut changed = Vec::new();
        for effect in effects {
            match effect {
                Effect::QueueReady { room, queue } => self.waiters.wake_first_waiter(room, &queue),
                Effect::ConsumerFreed { room, queue, consumer } => {
                    self.waiters.wake_consumer_with_free_delivery_slot(room, queue, consumer)
                }
                Effect::ConsumersFreed { room, queue } => self.waiters.wake_consumers_at_delivery_limit(room, &queue),
                Effect::QueueDeleted { room, queue } => self.waiters.wake_all_waiters_of_queue(room, &queue),
                Effect::Changed(change) => {
                    if let ChangeKind::EntryChanged { key, .. } = &change.kind {
                        self.turns.release_key_after_entry_change(change.room, key);
                    } else if let ChangeKind::QueueChanged { queue, .. } = &change.kind {
                        self.queue_series.mark(change.room, queue);
                    }
                    changed.push(change);
                }
                Effect::SessionAttached { session, attachment, .. } => self.streams.supersede(session, attachment),
                Effect::StreamChanged { room, path } => self.hub.wake(room, Channel::of_stream(&path)),
                Effect::JobChanged { room, job } => self.hub.wake(room, Channel::of_job(&job)),
                Effect::OutboxReady => self.presence.outbox.ready.notify_waiters(),
                Effect::RoomDeleted { room } => {
                    self.streams.end_room(room);
                    self.hub.end_room(room);
                    self.waiters.wake_all_waiters_of_room(room);
                    self.presence.forget_room(room);
                    self.awareness.forget_room(room);
                }
                // `ShardMachine::written` handles these effects.
                Effect::DocumentDropped { .. } | Effect::VersionDeleted { .. } | Effect::DocumentRestored { .. } => {}
            }
        }
        changes::publish(&self.hub, changed);
    }
}
