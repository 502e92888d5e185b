//! One shard's replica on this host: the Raft group, the stored room data, and the in-memory state that exists only
//! while the replica is leader.

pub mod clock_check;
mod directory;
mod disk_reserve;
pub mod leader_clock;
pub mod leadership;
pub mod level;
pub mod machine;
pub mod offset;
pub mod proposer;
pub mod streams;
pub mod tables;
pub mod time;
pub mod write_throttle;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use conclave_admission::Admission;
use conclave_faults::{Bug, planted};
use conclave_proto::v1::Consistency;
use conclave_raft::{Group, Leadership, LeadershipTransferError, PeerAddress, ReadBarrierError, StateMachine};
use conclave_room::{RoomRecord, RoomState, TableError};
use conclave_storage::{Engine, EngineView};
use conclave_telemetry::instruments::HostInstruments;
use conclave_types::file::DEFAULT_MAX_SHARD_FILE_BYTES;
use conclave_types::{Clock, FeatureLevel, GroupId, ProjectId, Revision, RoomName, RoomUid, ShardId, Slot, Timestamp};
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{error, info, warn};

use crate::documents::edited::Edited;
use crate::documents::marks::Marks;
use crate::faults::{self, Fault};
use crate::queues::counts::ShardQueueMetrics;
use crate::shard::leadership::{LeaderDependencies, LeaderState};
use crate::shard::level::ClusterFeatureLevel;
use crate::shard::machine::{ShardMachine, SharedShardState};
use crate::shard::proposer::ProposalFailure;
use crate::shard::tables::{EngineTables, SnapshotTables};
use crate::shard::time::{ShardTime, VoterClocks, clock_skew_beyond_tolerance_ms};
use crate::shard::write_throttle::WriteThrottle;
use crate::workers::Workers;

#[cfg(test)]
mod tests;

/// Function that creates a reader of the wall clocks of a Raft group's other voters. Called each time this replica
/// becomes leader.
pub type VoterClocksOf = Arc<dyn Fn(&Group) -> Box<dyn VoterClocks> + Send + Sync>;

/// Factory for a task that starts each time this replica becomes leader. The task must end when leadership ends.
pub type LeaderTask = Box<dyn Fn(Arc<Shard>, Arc<LeaderState>) -> BoxFuture<'static, ()> + Send + Sync>;

pub struct Shard {
    id: ShardId,
    group: Group,
    engine: Arc<dyn Engine>,
    workers: Arc<Workers>,
    leader_tasks: Vec<LeaderTask>,
    level: ClusterFeatureLevel,
    max_file_bytes: u64,
    admission: Arc<Admission>,
    signals: Arc<SharedShardState>,
    leadership_changed: watch::Sender<()>,
    tasks: TaskTracker,
    cancel: CancellationToken,
}

/// Builder for a shard. It supplies the state machine that is needed to open the Raft group.
pub struct ShardBuilder {
    signals: Arc<SharedShardState>,
    engine: Arc<dyn Engine>,
    workers: Arc<Workers>,
    leader_tasks: Vec<LeaderTask>,
    level: ClusterFeatureLevel,
    max_file_bytes: u64,
    admission: Arc<Admission>,
    leadership_changed: watch::Sender<()>,
}

impl ShardBuilder {
    /// Creates the builder. `leadership_changed` is notified whenever this replica gains or loses leadership.
    pub fn new(engine: Arc<dyn Engine>, workers: Arc<Workers>, leadership_changed: watch::Sender<()>) -> Self {
        let (signals, level) = (Arc::default(), ClusterFeatureLevel::default());
        ShardBuilder {
            signals,
            engine,
            workers,
            leader_tasks: Vec::new(),
            level,
            admission: Arc::default(),
            max_file_bytes: DEFAULT_MAX_SHARD_FILE_BYTES,
            leadership_changed,
        }
    }

    /// Sets the cluster's feature level. The shard proposes only commands that hosts at this level understand.
    pub fn with_feature_level(self, level: ClusterFeatureLevel) -> Self {
        ShardBuilder { level, ..self }
    }

    /// Sets the limit on the embedded content of the shard's files.
    pub fn with_max_file_bytes(self, max_file_bytes: u64) -> Self {
        ShardBuilder { max_file_bytes, ..self }
    }

    /// Sets the tasks to run whenever this replica is the leader.
    pub fn with_leader_tasks(self, tasks: impl IntoIterator<Item = LeaderTask>) -> Self {
        ShardBuilder { leader_tasks: tasks.into_iter().collect(), ..self }
    }

    /// Sets the host's queues, which charge projects for their watchers.
    pub fn with_admission(self, admission: Arc<Admission>) -> Self {
        ShardBuilder { admission, ..self }
    }

    /// Sets the metrics, which all shards of a host share.
    pub fn with_instruments(self, instruments: Arc<HostInstruments>) -> Self {
        ShardBuilder { signals: Arc::new(SharedShardState { instruments, ..SharedShardState::default() }), ..self }
    }

    /// Creates the state machine with which to open the Raft group.
    pub fn machine(&self, group: GroupId) -> Box<dyn StateMachine> {
        Box::new(ShardMachine::new(group, self.engine.clone(), self.signals.clone()))
    }

    /// Creates the shard for an open Raft group and starts tracking the group's leadership.
    pub fn start(self, id: ShardId, group: Group, clock: Arc<dyn Clock>, voters: VoterClocksOf) -> Arc<Shard> {
        let shard = Arc::new(Shard {
            id,
            group,
            engine: self.engine,
            workers: self.workers,
            leader_tasks: self.leader_tasks,
            level: self.level,
            max_file_bytes: self.max_file_bytes,
            admission: self.admission,
            signals: self.signals,
            leadership_changed: self.leadership_changed,
            tasks: TaskTracker::new(),
            cancel: CancellationToken::new(),
        });
        shard.tasks.spawn(track_leadership_changes(shard.clone(), clock, voters));
        shard
    }
}

impl Shard {
    pub fn id(&self) -> ShardId {
        self.id
    }

    pub fn group(&self) -> &Group {
        &self.group
    }

    pub fn group_id(&self) -> GroupId {
        self.id.group()
    }

    /// Returns a snapshot of the room tables, so that several lookups see the same state.
    pub fn snapshot_tables(&self) -> SnapshotTables {
        SnapshotTables(self.snapshot())
    }

    /// Returns the room tables without taking a snapshot. Each lookup sees the latest writes.
    pub fn tables(&self) -> EngineTables<'_, dyn Engine> {
        EngineTables(&*self.engine)
    }

    /// Feature level of the cluster.
    pub fn feature_level(&self) -> FeatureLevel {
        self.level.now()
    }

    /// Returns the maximum size of a document update that all hosts accept.
    pub fn max_update_bytes(&self) -> usize {
        self.level.max_update_bytes()
    }

    pub fn max_file_bytes(&self) -> u64 {
        self.max_file_bytes
    }

    /// Returns the size of the embedded content for the metrics: 0 on a follower, and if it cannot be read.
    pub fn led_file_bytes(&self) -> u64 {
        match self.is_led_here() {
            true => conclave_room::read::shard_file_bytes(&self.tables(), self.group_id()).unwrap_or_default(),
            false => 0,
        }
    }

    pub fn admission(&self) -> &Arc<Admission> {
        &self.admission
    }

    pub fn instruments(&self) -> &HostInstruments {
        &self.signals.instruments
    }

    /// Returns a snapshot of the store, unaffected by later writes.
    pub fn snapshot(&self) -> Arc<dyn EngineView> {
        self.engine.clone().snapshot()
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
        &self.workers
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
            takers.and_then(|_| conclave_room::read::backlog(&self.tables(), self.group_id()).ok()).unwrap_or_default();
        let (tally, takers) = (self.signals.queues.tally(), takers.unwrap_or_default());
        ShardQueueMetrics { shard: self.id.0.into(), tally, takers, backlog }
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
        match &*self.group.leadership().borrow() {
            Leadership::Follower { term, leader: Some((_, PeerAddress { address, .. })) } => {
                Fault::not_leader(Some(address), *term)
            }
            Leadership::Follower { term, leader: None } => Fault::not_leader(None, *term),
            Leadership::Leader { term } => Fault::not_leader(None, term.term),
            Leadership::Stopped => Fault::not_leader(None, 0),
        }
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
        self.group.read_barrier().await.map_err(|error| match error {
            ReadBarrierError::NotLeader { .. } | ReadBarrierError::Stopped => self.not_leader_error(),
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
    pub async fn find_room(&self, slot: Slot, project: &ProjectId, name: &RoomName) -> Result<RoomUid, Fault> {
        if let Some(room) = self.read_room_uid_by_name(slot, project, name)? {
            return Ok(room);
        }
        self.read_barrier().await?;
        self.read_room_uid_by_name(slot, project, name)?.ok_or_else(|| faults::room_not_found(name))
    }

    fn read_room_uid_by_name(
        &self,
        slot: Slot,
        project: &ProjectId,
        name: &RoomName,
    ) -> Result<Option<RoomUid>, Fault> {
        conclave_room::read::find_room(&self.tables(), self.group_id(), slot, project, name).map_err(broken)
    }

    /// Returns the room's record, or `None` once the room is deleted.
    pub fn room(&self, room: RoomUid) -> Result<Option<RoomRecord>, Fault> {
        let record = conclave_room::read::room(&self.tables(), self.group_id(), room).map_err(broken)?;
        Ok(record.filter(|record| record.state == RoomState::Active))
    }

    pub fn room_revision(&self, room: RoomUid) -> Result<Revision, Fault> {
        let revision = conclave_room::read::revision(&self.tables(), self.group_id(), room).map_err(broken)?;
        Ok(revision.unwrap_or_default())
    }

    /// Transfers leadership to another voter, if this replica leads and another is ready.
    pub async fn transfer(&self) -> Result<(), LeadershipTransferError> {
        match self.group.transfer_leader().await {
            Ok(_) | Err(LeadershipTransferError::NotLeader) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Spawns a task that is cancelled when the shard stops.
    pub fn spawn_until_stopped(&self, task: impl Future<Output = ()> + Send + 'static) {
        let cancel = self.cancel.clone();
        self.tasks.spawn(async move {
            cancel.run_until_cancelled(task).await;
        });
    }

    /// Spawns a task that is never cancelled; the task must return by itself when leadership ends. [`Shard::stop`]
    /// waits for the task.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(task);
    }

    /// Stops the replica: its leadership, its tasks and its Raft group.
    pub async fn stop(&self) {
        self.cancel.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        self.group.clone().shutdown().await;
    }

    /// Transfers leadership to another replica if this node's wall clock is far from the other voters' clocks. Called
    /// before a new leader timestamps any entry. Returns true if leadership was transferred. If the transfer fails,
    /// this node leads anyway, and its timestamps start close to the median of the voters' clocks.
    async fn transfer_leadership_if_clock_skewed(&self, clock: &dyn Clock, voters: &VoterClocksOf) -> bool {
        // Ignore a read error here. `Shard::begin` reads the same value again and logs the error.
        let applied = self.last_applied_timestamp().unwrap_or_default();
        let Some(skewed_ms) = clock_skew_beyond_tolerance_ms(applied, clock, &*voters(&self.group)) else {
            return false;
        };
        warn!(shard = self.id.0, skewed_ms, "this node's wall clock is far from its peers'; transferring leadership");
        self.group.transfer_leader().await.is_ok()
    }

    fn last_applied_timestamp(&self) -> Result<Timestamp, TableError> {
        conclave_room::read::clock(&self.tables(), self.group_id())
    }

    fn begin(&self, term: conclave_raft::LeaderTerm, clock: &Arc<dyn Clock>, voters: &VoterClocksOf) {
        let applied = match self.last_applied_timestamp() {
            Ok(applied) => applied,
            Err(reason) => {
                error!(shard = self.id.0, %reason, "the applied clock cannot be read; the shard is not served");
                return;
            }
        };
        let time = ShardTime::start(applied, clock.clone(), voters(&self.group));
        let instruments = self.signals.instruments.clone();
        let dependencies = LeaderDependencies {
            time,
            level: self.level.clone(),
            next_advance: self.signals.next_advance.subscribe(),
            write_throttle: WriteThrottle::new(self.engine.clone(), instruments.clone()),
            instruments,
        };
        let leading = LeaderState::begin(self.group.clone(), term, dependencies, &self.tasks);
        *self.signals.leading.write() = Some(leading);
        self.signals.plan_next_advance(self.group_id(), &*self.engine);
        self.leadership_changed.send_replace(());
        info!(shard = self.id.0, term = term.term, "leading");
    }

    fn end(&self) {
        let ended = self.signals.leading.write().take();
        if let Some(leading) = ended {
            leading.ended.cancel();
            self.leadership_changed.send_replace(());
            info!(shard = self.id.0, term = leading.term.term, "leadership ended");
        }
    }
}

/// Pause between Raft refusing a log entry and the shard recreating its in-memory leader state. Raft usually refuses
/// because of a leadership transfer or an ended lease, and keeps refusing for about this long.
const RETAKE_PAUSE: Duration = Duration::from_millis(50);

/// Creates the shard's leader state when this replica becomes leader, and drops the state when leadership ends.
///
/// The task that proposes log entries also ends the leader state whenever Raft refuses an entry. This replica may then
/// still be leader in the same term, in which case this function recreates the leader state. Otherwise the shard would
/// refuse all requests until the next election.
async fn track_leadership_changes(shard: Arc<Shard>, clock: Arc<dyn Clock>, voters: VoterClocksOf) {
    let mut leadership: watch::Receiver<Leadership> = shard.group.leadership();
    loop {
        let present = leadership.borrow_and_update().clone();
        let led = shard.signals.leading.read().clone().filter(|leading| !leading.ended.is_cancelled());
        match present {
            Leadership::Leader { term } if led.as_ref().is_some_and(|leading| leading.term == term) => {}
            Leadership::Leader { term } => {
                shard.end();
                if !shard.transfer_leadership_if_clock_skewed(&*clock, &voters).await {
                    shard.begin(term, &clock, &voters);
                    if let Ok(leading) = shard.leading() {
                        shard.leader_tasks.iter().for_each(|task| shard.spawn(task(shard.clone(), leading.clone())));
                    }
                }
            }
            Leadership::Follower { .. } | Leadership::Stopped => shard.end(),
        }
        let ended_by_itself = shard.signals.leading.read().as_ref().map(|leading| leading.ended.clone());
        let ended_by_itself = async {
            match ended_by_itself {
                Some(ended) => ended.cancelled_owned().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = shard.cancel.cancelled() => break,
            changed = leadership.changed() => if changed.is_err() { break },
            () = ended_by_itself => {
                shard.end();
                if shard.cancel.run_until_cancelled(wait_before_recreating_leader_state(&shard.group)).await.is_none() {
                    break;
                }
            }
        }
    }
    shard.end();
}

/// Waits for [`RETAKE_PAUSE`], and then until no leadership transfer is in progress. If this replica served again
/// during a transfer, it would announce itself to the gateways as the leader, but would have to refuse their calls.
async fn wait_before_recreating_leader_state(group: &Group) {
    loop {
        tokio::time::sleep(RETAKE_PAUSE).await;
        if !group.is_handing_over() {
            return;
        }
    }
}

/// Logs a table read error and converts it into an internal error, since the request is not at fault.
pub fn broken(reason: TableError) -> Fault {
    error!(%reason, "tables cannot be read");
    faults::storage()
}
