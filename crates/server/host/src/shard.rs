//! One shard on this host, for as long as one group holds it: the stored room data, and the in-memory state that exists
//! only while that group's replica is the leader.

pub mod clock_check;
mod directory;
mod disk_reserve;
pub mod leader_clock;
pub mod leadership;
pub mod level;
pub mod machine;
pub mod offset;
pub mod proposer;
mod room_names;
pub mod streams;
pub mod tables;
pub mod time;
mod timers;
mod trash;
pub mod write_throttle;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use conclave_admission::Admission;
use conclave_faults::{Bug, planted};
use conclave_proto::v1::Consistency;
use conclave_raft::{Group, Holding, Leadership, ReadBarrierError};
use conclave_room::{RoomRecord, RoomState, TableError};
use conclave_storage::{Engine, EngineView};
use conclave_telemetry::instruments::HostInstruments;
use conclave_types::{Clock, FeatureLevel, ProjectId, Revision, RoomName, RoomUid, ShardId, Slot, Timestamp};
use futures::future::BoxFuture;
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::error;

pub use self::room_names::NamedRoom;
use crate::disk_shares::{DiskShares, RecentVerdict};
use crate::documents::compactor;
use crate::documents::edited::Edited;
use crate::documents::marks::Marks;
use crate::faults::{self, Fault};
use crate::memory::HostMemory;
use crate::queues::counts::ShardQueueMetrics;
use crate::shard::leadership::{LeaderDependencies, LeaderState, Tenure};
use crate::shard::level::ClusterFeatureLevel;
use crate::shard::machine::SharedShardState;
use crate::shard::proposer::ProposalFailure;
use crate::shard::tables::{EngineTables, SnapshotTables};
use crate::shard::time::{ShardTime, VoterClocks};
use crate::workers::Workers;

#[cfg(test)]
pub mod tests;

/// Function that creates a reader of the wall clocks of a Raft group's other voters. Called each time this replica
/// becomes leader.
pub type VoterClocksOf = Arc<dyn Fn(&Group) -> Box<dyn VoterClocks> + Send + Sync>;

/// Factory for a task that starts each time this replica becomes leader. The task must end when leadership ends.
pub type LeaderTask = Box<dyn Fn(Arc<Shard>, Arc<LeaderState>) -> BoxFuture<'static, ()> + Send + Sync>;

/// The shards that this host's replicas hold.
pub type HeldShards = Arc<RwLock<BTreeMap<ShardId, Arc<Shard>>>>;

/// What all shards of a host share.
pub struct ShardParts {
    pub engine: Arc<dyn Engine>,
    pub workers: Arc<Workers>,
    pub leader_tasks: Vec<LeaderTask>,
    /// Shards propose only commands that hosts at this level understand.
    pub level: ClusterFeatureLevel,
    /// Limit on the embedded content of each shard's files.
    pub max_file_bytes: u64,
    /// The host's queues, which charge projects for their watchers.
    pub admission: Arc<Admission>,
    pub memory: Arc<HostMemory>,
    pub disk_shares: Arc<DiskShares>,
    pub instruments: Arc<HostInstruments>,
    pub clock: Arc<dyn Clock>,
    pub voters: VoterClocksOf,
    pub room_watchers: Arc<crate::rooms::watchers::RoomWatchers>,
    /// A weak reference, because the shards refer to these parts.
    pub held: Weak<RwLock<BTreeMap<ShardId, Arc<Shard>>>>,
    /// Notified whenever this host gains or loses the leadership of a group or a shard.
    pub leadership_changed: watch::Sender<()>,
}

pub struct Shard {
    holding: Holding,
    group: Group,
    parts: Arc<ShardParts>,
    signals: Arc<SharedShardState>,
    disk_verdict: RecentVerdict,
    /// The tasks of the group's replica, which waits for them when it stops.
    tasks: TaskTracker,
    cancel: CancellationToken,
}

impl Shard {
    /// Starts serving a holding of `group`, as a follower.
    pub fn start(
        holding: Holding,
        group: Group,
        parts: Arc<ShardParts>,
        signals: Arc<SharedShardState>,
        tasks: TaskTracker,
    ) -> Arc<Shard> {
        let (disk_verdict, cancel) = (RecentVerdict::default(), CancellationToken::new());
        let shard = Arc::new(Shard { holding, group, parts, signals, disk_verdict, tasks, cancel });
        shard.spawn_until_stopped(compactor::run(shard.clone(), shard.parts.clock.clone()));
        if let Some(held) = shard.parts.held.upgrade() {
            // The source and the target of a reassignment notice it in either order.
            let mut held = held.write();
            if held.get(&holding.shard).is_none_or(|other| other.holding <= holding) {
                held.insert(holding.shard, shard.clone());
            }
        }
        shard
    }

    pub fn id(&self) -> ShardId {
        self.holding.shard
    }

    pub fn holding(&self) -> Holding {
        self.holding
    }

    pub fn group(&self) -> &Group {
        &self.group
    }

    /// False from the moment at which this replica has applied the shard's release.
    pub fn is_held(&self) -> bool {
        self.group.holds(self.holding)
    }

    /// Returns a snapshot of the room tables, so that several lookups see the same state.
    pub fn snapshot_tables(&self) -> SnapshotTables {
        SnapshotTables(self.snapshot())
    }

    /// Returns the room tables without taking a snapshot. Each lookup sees the latest writes.
    pub fn tables(&self) -> EngineTables<'_, dyn Engine> {
        EngineTables(&*self.parts.engine)
    }

    /// Feature level of the cluster.
    pub fn feature_level(&self) -> FeatureLevel {
        self.parts.level.now()
    }

    /// Returns the maximum size of a document update that all hosts accept.
    pub fn max_update_bytes(&self) -> usize {
        self.parts.level.max_update_bytes()
    }

    pub fn max_file_bytes(&self) -> u64 {
        self.parts.max_file_bytes
    }

    /// Returns the size of the embedded content for the metrics: 0 on a follower, and if it cannot be read.
    pub fn led_file_bytes(&self) -> u64 {
        match self.is_led_here() {
            true => conclave_room::read::shard_file_bytes(&self.tables(), self.id()).unwrap_or_default(),
            false => 0,
        }
    }

    pub fn admission(&self) -> &Arc<Admission> {
        &self.parts.admission
    }

    pub fn memory(&self) -> &HostMemory {
        &self.parts.memory
    }

    pub fn instruments(&self) -> &HostInstruments {
        &self.signals.instruments
    }

    /// Returns a snapshot of the store, unaffected by later writes.
    pub fn snapshot(&self) -> Arc<dyn EngineView> {
        self.parts.engine.clone().snapshot()
    }

    /// Returns the number of writes that this replica has applied as the leader.
    pub fn led_writes(&self) -> u64 {
        self.signals.led_writes.load(Ordering::Relaxed)
    }

    /// Returns how many Raft snapshots have replaced this replica's state since the replica started.
    pub fn snapshots_installed(&self) -> u64 {
        self.signals.snapshots_installed.load(Ordering::SeqCst)
    }

    /// Returns the worker pool for large documents.
    pub fn workers(&self) -> &Workers {
        &self.parts.workers
    }

    /// Returns the pending work of this replica's document compactor.
    pub fn marks(&self) -> &Marks {
        &self.signals.marks
    }

    /// Returns the edited documents for which a version has yet to be saved automatically.
    pub fn edited(&self) -> &Edited {
        &self.signals.edited
    }

    /// Returns the newest queue writes that this replica has applied.
    pub fn queue_writes(&self) -> &crate::history::queue_writes::QueueWrites {
        &self.signals.queue_writes
    }

    /// Returns the shard's queue metrics. They count the items that this replica has handled as leader, the items now
    /// in the queues, and the consumers that wait for items.
    pub fn queue_metrics(&self) -> ShardQueueMetrics {
        let takers = self.signals.leading.read().as_deref().map(LeaderState::takers);
        // Read the item counts of all the shard's queues, whose sums are stored in a single record. Ignore a read error
        // here; client requests that read the same data will report the error.
        let backlog =
            takers.and_then(|_| conclave_room::read::backlog(&self.tables(), self.id()).ok()).unwrap_or_default();
        let (tally, takers) = (self.signals.queues.tally(), takers.unwrap_or_default());
        ShardQueueMetrics { shard: self.id().0.into(), tally, takers, backlog }
    }

    /// Returns the leader state, or an error that redirects the caller to the leader.
    pub fn leading(&self) -> Result<Arc<LeaderState>, Fault> {
        self.signals.leading.read().clone().ok_or_else(|| self.not_leader_error())
    }

    pub fn is_led_here(&self) -> bool {
        self.signals.leading.read().is_some()
    }

    /// Returns a not-leader error with the leader's address, if this replica knows it.
    pub fn not_leader_error(&self) -> Fault {
        let (leader, term) = match &*self.group.leadership().borrow() {
            Leadership::Follower { term, leader } => (leader.as_ref().map(|(_, peer)| peer.address.clone()), *term),
            Leadership::Leader { term } => (None, term.term),
            Leadership::Stopped => (None, 0),
        };
        Fault::not_leader(leader.as_deref().filter(|_| self.is_held()), self.holding.generation.shard_term(term))
    }

    pub fn unproposed(&self, unproposed: ProposalFailure) -> Fault {
        match unproposed {
            ProposalFailure::NotLeader => self.not_leader_error(),
            other => other.into(),
        }
    }

    /// Confirms that this replica is still the leader, and has applied every write that was acknowledged before this
    /// call.
    pub async fn read_barrier(&self) -> Result<(), Fault> {
        if planted(Bug::ReadWithoutBarrier) {
            return Ok(());
        }
        self.group.read_barrier_of(self.holding).await.map_err(|error| match error {
            ReadBarrierError::NotLeader { .. } | ReadBarrierError::Stopped | ReadBarrierError::Released => {
                self.not_leader_error()
            }
            ReadBarrierError::NoQuorum => Fault::no_leader(),
        })
    }

    /// Waits until this replica can serve a read at the requested consistency level. Fails on a follower, even if the
    /// client accepts stale data.
    pub async fn wait_for_read_consistency(&self, consistency: i32) -> Result<(), Fault> {
        match Consistency::try_from(consistency) {
            Ok(Consistency::Stale) => self.leading().map(drop),
            Ok(Consistency::Unspecified | Consistency::Linearizable) => self.read_barrier().await,
            Err(_) => Err(Fault::field_invalid("consistency", "is not a value of Consistency")),
        }
    }

    /// Finds a room by name. Confirms leadership with a read barrier before it reports "not found", because a deposed
    /// leader may not know the newest rooms.
    pub async fn find_room(&self, slot: Slot, project: &ProjectId, name: &RoomName) -> Result<NamedRoom, Fault> {
        if let Some(room) = self.read_room_by_name(slot, project, name)? {
            return Ok(room);
        }
        self.read_barrier().await?;
        self.read_room_by_name(slot, project, name)?.ok_or_else(|| faults::room_not_found(name))
    }

    fn read_room_by_name(&self, slot: Slot, project: &ProjectId, name: &RoomName) -> Result<Option<NamedRoom>, Fault> {
        let read = || {
            let Some(uid) = conclave_room::read::find_room(&self.tables(), self.id(), slot, project, name)? else {
                return Ok(None);
            };
            // Read second, so that it has every deletion that came before this room.
            let lives = conclave_room::read::room_lives(&self.tables(), self.id(), project, name)?;
            Ok(Some(NamedRoom { uid, lives: lives.map(Arc::new) }))
        };
        self.signals.room_names.find((project.clone(), name.clone()), read).map_err(broken)
    }

    /// Returns the room's record, or `None` once the room is deleted.
    pub fn room(&self, room: RoomUid) -> Result<Option<RoomRecord>, Fault> {
        let record = conclave_room::read::room(&self.tables(), self.id(), room).map_err(broken)?;
        Ok(record.filter(|record| record.state == RoomState::Active))
    }

    pub fn room_revision(&self, room: RoomUid) -> Result<Revision, Fault> {
        let revision = conclave_room::read::revision(&self.tables(), self.id(), room).map_err(broken)?;
        Ok(revision.unwrap_or_default())
    }

    /// Spawns a task that is cancelled when the shard stops.
    pub fn spawn_until_stopped(&self, task: impl Future<Output = ()> + Send + 'static) {
        let cancel = self.cancel.clone();
        self.tasks.spawn(async move {
            cancel.run_until_cancelled(task).await;
        });
    }

    /// Spawns a task that is never cancelled; the task must return by itself when leadership ends.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(task);
    }

    /// Ends the shard's leader state and its tasks, and sends its callers elsewhere.
    pub fn stop(self: &Arc<Self>) {
        self.end_leading();
        self.cancel.cancel();
        if let Some(held) = self.parts.held.upgrade()
            && let Entry::Occupied(listed) = held.write().entry(self.id())
            && Arc::ptr_eq(listed.get(), self)
        {
            listed.remove();
        }
    }

    pub fn last_applied_timestamp(&self) -> Result<Timestamp, TableError> {
        conclave_room::read::clock(&self.tables(), self.id())
    }

    /// Creates the leader state, which lasts until the tenure or the holding ends.
    pub fn begin_leading(self: &Arc<Self>, tenure: &Tenure) {
        let applied = match self.last_applied_timestamp() {
            Ok(applied) => applied,
            Err(reason) => {
                error!(shard = self.id().0, %reason, "the applied clock cannot be read; the shard is not served");
                return;
            }
        };
        let dependencies = LeaderDependencies {
            holding: self.holding,
            time: ShardTime::start(applied, self.parts.clock.clone(), (self.parts.voters)(&self.group)),
            instruments: self.signals.instruments.clone(),
        };
        let leading = LeaderState::begin(tenure, dependencies, &self.tasks);
        self.spawn(timers::run(self.clone(), leading.clone(), self.signals.next_advance.subscribe()));
        *self.signals.leading.write() = Some(leading.clone());
        self.signals.plan_next_advance(self.id(), &*self.parts.engine);
        self.parts.leader_tasks.iter().for_each(|task| self.spawn(task(self.clone(), leading.clone())));
    }

    pub fn end_leading(&self) {
        let ended = self.signals.leading.write().take();
        ended.iter().for_each(|leading| leading.ended.cancel());
    }
}

/// Logs a table read error and converts it into an internal error, since the request is not at fault.
pub fn broken(reason: TableError) -> Fault {
    error!(%reason, "tables cannot be read");
    faults::storage()
}
