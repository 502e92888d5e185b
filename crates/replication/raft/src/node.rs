//! All groups of one process: they share an engine, a log queue and a transport.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};

use conclave_faults::{Bug, planted};
use conclave_storage::{Engine, EngineError, WriteBatch};
use conclave_types::{GroupId, ReplicaId};
use openraft::raft::VoteRequest;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio::time::Instant;

use crate::acknowledged::Acknowledged;
use crate::apply::{Applier, Opened};
use crate::apply_lane::StateWriteLock;
use crate::catch_up::CatchUpBudget;
use crate::disk_health::{self, DiskCondition, DiskHealth};
use crate::group::{Failover, Keeper, LastLeaderContact, OpenraftCallGate, Replica, Running, watch_role};
use crate::group_log::GroupLog;
use crate::handler::Handler;
use crate::limits::{MAX_CONCURRENT_APPENDS, MAX_SNAPSHOT_SENDS};
use crate::log_cache::LogCacheBudget;
use crate::log_scrub::LogScrub;
use crate::log_store::LogStore;
use crate::log_writer::{LogQueue, log_writer};
use crate::machines::{Machines, OpenMachine};
use crate::network::{Peers, SnapshotTransferIdGenerator};
use crate::ownership::store::{OwnerLock, erasing, sweeping};
use crate::pace::RateLimiter;
use crate::pulse;
use crate::rest::Rest;
use crate::snapshot::incoming::Incoming;
use crate::snapshot::space::Shortages;
use crate::timing::Timing;
use crate::types::StoredMembership;
use crate::{
    Group, Leadership, LogSyncer, LogWriter, PeerAddress, PeerHandler, PeerTransport, RaftOptions, StateMachine,
};

/// Error from opening or erasing a replica.
#[derive(Debug, thiserror::Error)]
pub enum OpenReplicaError {
    /// This node already has a replica of the group that is open, still shutting down, or being erased.
    #[error("the group is open already")]
    AlreadyOpen,
    #[error("the settings are not acceptable: {0}")]
    Options(String),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("the replica cannot start: {0}")]
    Start(String),
}

/// The Raft groups of one process. Each group runs until it is shut down, even if the `RaftNode` is dropped.
pub struct RaftNode {
    shared: Arc<Shared>,
    /// The node's tasks start with the first replica, because the node may be created outside of a runtime.
    tasks: Once,
}

/// State shared by a node's groups, their peer clients and the call handler.
pub(crate) struct Shared {
    pub(crate) options: RaftOptions,
    /// Start time of the node. All groups schedule their heartbeats relative to this time, so that several groups'
    /// heartbeats can be sent together.
    pub(crate) began: Instant,
    pub(crate) transport: Arc<dyn PeerTransport>,
    pub(crate) snapshot_sends: Semaphore,
    pub(crate) incoming: Mutex<Incoming>,
    pub(crate) shortages: Arc<Shortages>,
    pub(crate) snapshot_pace: RateLimiter,
    transfers: SnapshotTransferIdGenerator,
    pub(crate) engine: Arc<dyn Engine>,
    /// Disk space that is set aside for the writes in flight of all groups that this node leads.
    pub(crate) claimed_disk_bytes: Arc<std::sync::atomic::AtomicU64>,
    pub(crate) queue: LogQueue,
    pub(crate) disk: Arc<DiskHealth>,
    is_stopping: AtomicBool,
    owner_lock: OwnerLock,
    /// Semaphore with one permit. A group holds the permit while it verifies its log after startup, so that groups
    /// verify their logs one at a time.
    scrub_turn: Arc<Semaphore>,
    cache: Arc<LogCacheBudget>,
    catch_up_budget: Arc<CatchUpBudget>,
    /// This node's replicas by group. The value is `None` while a group is being opened or erased.
    groups: RwLock<BTreeMap<GroupId, Option<Arc<Replica>>>>,
}

impl RaftNode {
    /// Creates the node with its log writer and log syncer. The caller must call `step` on both in a loop while any
    /// group is open.
    pub fn new(
        options: RaftOptions,
        engine: Arc<dyn Engine>,
        transport: Arc<dyn PeerTransport>,
    ) -> (Arc<RaftNode>, LogWriter, LogSyncer) {
        let (queue, writer, syncer) = log_writer(engine.clone());
        let incoming = Incoming::default();
        let shared = Shared {
            began: Instant::now(),
            transport,
            catch_up_budget: Arc::new(CatchUpBudget::new(engine.clone(), options.keep_log_bytes)),
            snapshot_sends: Semaphore::new(MAX_SNAPSHOT_SENDS),
            shortages: incoming.shortages.clone(),
            incoming: Mutex::new(incoming),
            snapshot_pace: RateLimiter::new(options.snapshot_bytes_per_second),
            transfers: SnapshotTransferIdGenerator::default(),
            engine,
            claimed_disk_bytes: Arc::default(),
            queue,
            disk: writer.disk_health(),
            is_stopping: AtomicBool::new(false),
            owner_lock: OwnerLock::default(),
            scrub_turn: Arc::new(Semaphore::new(1)),
            cache: Arc::new(LogCacheBudget::new(options.log_cache_bytes)),
            groups: RwLock::default(),
            options,
        };
        (Arc::new(RaftNode { shared: Arc::new(shared), tasks: Once::new() }), writer, syncer)
    }

    /// Returns the handler that answers peers' calls to the groups of this node.
    pub fn handler(self: &Arc<Self>) -> Arc<dyn PeerHandler> {
        Arc::new(Handler(self.shared.clone()))
    }

    pub fn disk_health(&self) -> Arc<DiskHealth> {
        self.shared.disk.clone()
    }

    /// Tells the leaders, from now on, not to hand over to this node. Call this before it hands over its own groups.
    pub fn announce_stop(&self) {
        self.shared.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Opens a replica from its data in the engine. A new replica starts empty. The replica runs on the caller's tokio
    /// runtime. The call may take a while, because it first applies the committed entries that are missing from the
    /// stored state.
    pub async fn open(
        &self,
        group: GroupId,
        replica: ReplicaId,
        machine: Box<dyn StateMachine>,
    ) -> Result<Group, OpenReplicaError> {
        self.open_with(group, replica, Machines::Whole(machine)).await
    }

    /// Like [`Self::open`], for a group whose entries are [sections](crate::encode_sections).
    pub async fn open_with_shards(
        &self,
        group: GroupId,
        replica: ReplicaId,
        open: OpenMachine,
    ) -> Result<Group, OpenReplicaError> {
        self.open_with(group, replica, Machines::per_shard(group, open)).await
    }

    async fn open_with(
        &self,
        group: GroupId,
        replica: ReplicaId,
        machines: Machines,
    ) -> Result<Group, OpenReplicaError> {
        let place = GroupReservation::take(&self.shared, group)?;
        let shared = &self.shared;
        if let Some(reason) = shared.engine.damage().reported() {
            return Err(EngineError::Damaged(reason.to_owned()).into());
        }
        let config = shared.options.openraft(group).map_err(|error| OpenReplicaError::Options(error.to_string()))?;
        let log = GroupLog::open(group, shared.engine.clone(), shared.queue.clone(), &shared.cache)?;
        let lane = StateWriteLock::new(shared.engine.clone(), shared.queue.clone());
        let (engine, owner_lock) = (shared.engine.clone(), shared.owner_lock.clone());
        let opened = Applier::open(group, &shared.options, engine, log.clone(), lane.clone(), owner_lock, machines)?;
        let Opened { applier, progress, record, gone } = opened;
        let gate = Arc::new(OpenraftCallGate::default());
        let acknowledged = Arc::new(Acknowledged::default());
        let is_mute = Arc::new(AtomicBool::new(false));
        let peers = Peers {
            node: shared.clone(),
            log: log.clone(),
            gate: gate.clone(),
            acknowledged: acknowledged.clone(),
            is_mute: is_mute.clone(),
            replica,
        };
        let raft = openraft::Raft::build(replica.0, Arc::new(config), peers, LogStore(log.clone()), applier).await;
        let raft = raft.map_err(|error| OpenReplicaError::Start(error.to_string()))?;

        let (leadership, watched_leadership) = watch::channel(Leadership::Follower { term: 0, leader: None });
        let (leading, watched_leading) = watch::channel(None);
        let scrub = LogScrub::new(log.clone(), shared.scrub_turn.clone(), shared.options.scrub_bytes_per_second);
        let rest = Arc::new(Rest::new(shared.options.rest_after));
        self.tasks.call_once(|| {
            tokio::spawn(pulse::run(Arc::downgrade(shared)));
            tokio::spawn(disk_health::monitor::run(Arc::downgrade(shared)));
        });
        let (resignation, watched_resignation) = watch::channel(None);
        let first_purge = Arc::new(Notify::new());
        let keeper = Keeper {
            replica,
            raft: raft.clone(),
            log: log.clone(),
            scrub,
            catch_up_budget: shared.catch_up_budget.clone(),
            node: shared.clone(),
            applied: progress,
            record: record.clone(),
            first_purge: first_purge.clone(),
            rest: rest.clone(),
            resignation: watched_resignation,
            is_mute: is_mute.clone(),
            leadership,
            leading,
            state: Default::default(),
        };
        let (stop_keeper, stopped) = oneshot::channel();
        let failover = Arc::new(Failover {
            group,
            replica,
            raft: raft.clone(),
            gate: gate.clone(),
            node: shared.clone(),
            heard: LastLeaderContact::at_start(),
            waiver: Mutex::default(),
            resignation,
        });
        let keeper = tokio::spawn(run_background_work(keeper, failover.clone(), stopped));
        let replica = Arc::new(Replica {
            group,
            id: replica,
            raft,
            gate,
            node: shared.clone(),
            log,
            lane,
            record,
            first_purge,
            leadership: watched_leadership,
            leading: watched_leading,
            proposals: Arc::new(Semaphore::new(shared.options.core_queue as usize)),
            appends: Semaphore::new(MAX_CONCURRENT_APPENDS),
            acknowledged,
            rest,
            failover,
            is_mute,
            handing_over: AtomicBool::new(false),
            read_barrier: Default::default(),
            running: Mutex::new(Some(Running { keeper, stop_keeper, applier_gone: gone })),
        });
        // Register the replica before it starts. A peer may call back as soon as the replica sends its first request,
        // and the handler must then find the replica.
        place.fill(replica.clone());
        replica.raft.run();
        if planted(Bug::RestoreLeadership)
            && let Some(vote) = replica.log.vote().filter(|vote| vote.committed)
        {
            // A former leader that is given its own saved vote leads again in the same term.
            let _ = replica.raft.vote(VoteRequest::new(vote, replica.log.bounds().1)).await;
        }
        Ok(Group(replica))
    }

    /// Writes `batch` through the log writer, and returns once it is durable. Unlike [`Engine::sync`], never blocks the
    /// caller's thread, on which heartbeats and client calls may be waiting.
    pub async fn write_durably(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.shared.write_durably(batch).await
    }

    /// Deletes a closed group's vote, log and records, and the shards that no other replica needs. The deletion is
    /// durable, and safe to repeat. Fails with [`OpenReplicaError::AlreadyOpen`] if the group is open.
    ///
    /// The erased replica has forgotten its vote, so the group may be opened again only under a new replica id.
    pub async fn erase(&self, group: GroupId) -> Result<(), OpenReplicaError> {
        let reservation = GroupReservation::take(&self.shared, group)?;
        // The task holds the group's reservation even if the caller stops waiting. The reservation keeps a new replica
        // of the group from opening before the deletion is done.
        let erased = tokio::spawn(async move {
            let erased = reservation.shared.erase(group).await;
            drop(reservation);
            erased
        });
        Ok(erased.await.map_err(|aborted| EngineError::Io(aborted.to_string()))??)
    }

    /// Erases the shards that a crash has left to no replica.
    pub async fn sweep(&self) -> Result<(), EngineError> {
        let _owners = self.shared.owner_lock.lock().await;
        self.shared.sweep().await
    }
}

/// Runs a replica's maintenance task (`keeper`) until that task ends. Meanwhile `failover` times its elections.
async fn run_background_work(keeper: Keeper, failover: Arc<Failover>, stop: oneshot::Receiver<()>) {
    let role = watch_role(&keeper.raft);
    tokio::select! {
        biased;
        () = keeper.run(role.clone(), stop) => {}
        never = failover.run(role) => match never {},
    }
}

impl Shared {
    async fn erase(&self, group: GroupId) -> Result<(), EngineError> {
        // The closed replica may have left writes in the log writer's queue.
        self.write_durably(WriteBatch::new()).await?;
        let owners = self.owner_lock.lock().await;
        self.write(erasing(&*self.engine, group)?).await?;
        self.sweep().await?;
        drop(owners);
        self.write_durably(WriteBatch::new()).await
    }

    async fn sweep(&self) -> Result<(), EngineError> {
        self.write(sweeping(&*self.engine)?).await
    }

    async fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let written = if batch.is_empty() { Ok(()) } else { self.engine.write(batch) };
        if let Err(error) = &written {
            self.queue.fail(error.clone()).await;
        }
        written
    }

    async fn write_durably(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.queue.write_durably(batch, None).await.map_err(|stopped| EngineError::Io(stopped.to_string()))
    }

    /// Returns the timeouts that suit the slowest of `peers`.
    pub(crate) fn timing<'a>(&self, peers: impl IntoIterator<Item = &'a PeerAddress>) -> Timing<'_> {
        let slowest = peers.into_iter().map(|peer| self.transport.round_trip(peer)).max();
        Timing::new(&self.options, slowest.unwrap_or_default())
    }

    pub(crate) fn timing_of_voters(&self, members: &StoredMembership) -> Timing<'_> {
        self.timing(members.voter_ids().filter_map(|voter| members.get_node(&voter)))
    }

    pub(crate) fn replica(&self, group: GroupId) -> Option<Arc<Replica>> {
        self.groups.read().get(&group).cloned().flatten()
    }

    pub(crate) fn replicas(&self) -> Vec<Arc<Replica>> {
        self.groups.read().values().flatten().cloned().collect()
    }

    pub(crate) fn forget(&self, group: GroupId) {
        self.incoming.lock().forget(group);
        self.groups.write().remove(&group);
    }

    /// True if the store is damaged and none of its data can be trusted.
    pub(crate) fn is_damaged(&self) -> bool {
        self.engine.damage().reported().is_some()
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// True if this node would give a leadership away again.
    pub(crate) fn declines_leadership(&self) -> bool {
        self.is_stopping() || self.disk.condition() != DiskCondition::Healthy
    }

    pub(crate) fn next_snapshot_transfer_id(&self) -> u64 {
        self.transfers.next()
    }
}

/// Reserves a group's place in the node's map of open replicas. Dropping the reservation before `fill` is called frees
/// the place.
struct GroupReservation {
    shared: Arc<Shared>,
    group: GroupId,
    filled: bool,
}

impl GroupReservation {
    fn take(shared: &Arc<Shared>, group: GroupId) -> Result<Self, OpenReplicaError> {
        match shared.groups.write().entry(group) {
            Entry::Occupied(_) => Err(OpenReplicaError::AlreadyOpen),
            Entry::Vacant(place) => {
                place.insert(None);
                Ok(GroupReservation { shared: shared.clone(), group, filled: false })
            }
        }
    }

    fn fill(mut self, replica: Arc<Replica>) {
        self.filled = true;
        self.shared.groups.write().insert(self.group, Some(replica));
    }
}

impl Drop for GroupReservation {
    fn drop(&mut self) {
        if !self.filled {
            self.shared.forget(self.group);
        }
    }
}
