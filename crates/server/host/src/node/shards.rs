//! Opens, stops and erases this node's shard replicas to match the cluster's table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_cluster::membership::listed as listed_members;
use conclave_cluster::retired;
use conclave_cluster::{Cluster, ClusterTable, LeaderHint, LeaderHints, MetaCommand, Replica, ShardState, TableWatch};
use conclave_raft::{Group, InitializeGroupError, OpenReplicaError, PeerAddress, RaftNode};
use conclave_storage::{Engine, EngineError};
use conclave_transport::{ClockReading, GrpcTransport, LocalIdentity, PeerClocks};
use conclave_types::{Clock, NodeUuid, ReplicaId, ShardId, Timestamp};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use crate::cluster_time::{MajorityTime, RECENT};
use crate::documents::{autosave, compactor};
use crate::node::registry;
use crate::serving::{Serving, Unopened};
use crate::shard::level::ClusterFeatureLevel;
use crate::shard::time::VoterClocks;
use crate::shard::{Shard, ShardBuilder, VoterClocksOf};
use crate::workers::Workers;

/// Time that a new shard's other replicas wait for the preferred leader to initialize the Raft group. After this time
/// they initialize the group themselves.
const INITIALIZE_FALLBACK_DELAY: Duration = Duration::from_secs(3);

/// Delay before this host retries a failed request to the metadata group to mark a new shard as active.
const ACTIVATE_AGAIN: Duration = Duration::from_secs(1);

pub struct ReplicaManager {
    pub node: NodeUuid,
    /// Number of this host's store. A host that replaces a lost store gives the new store a higher number. The host
    /// opens only the replicas that the cluster table lists under this number.
    pub store: u32,
    pub engine: Arc<dyn Engine>,
    pub workers: Arc<Workers>,
    pub version_interval: Option<Duration>,
    pub max_shard_file_bytes: u64,
    pub raft: Arc<RaftNode>,
    pub transport: Arc<GrpcTransport>,
    pub identity: Arc<LocalIdentity>,
    pub clock: Arc<dyn Clock>,
    pub serving: Arc<Serving>,
    /// Shards whose Raft group this process has started to initialize.
    pub founding: Mutex<BTreeSet<ShardId>>,
}

impl ReplicaManager {
    /// Opens every replica that this node's store records as its own, except those that were erased.
    pub async fn open_recorded_replicas(&self) -> Result<(), EngineError> {
        for (shard, replica) in registry::hosted(&*self.engine)? {
            if !retired::was_erased(&*self.engine, shard.group(), replica)? {
                self.open(shard, replica).await;
            }
        }
        Ok(())
    }

    /// Opens and stops replicas as the cluster table changes, until `keep` is cancelled. Cancellation does not
    /// interrupt the opening of a replica, because nothing would ever stop a half-opened replica.
    pub async fn follow(self, mut table: TableWatch, keep: CancellationToken) {
        while !keep.is_cancelled() {
            let present = table.borrow_and_update().clone();
            if let Some(present) = present
                && let Err(reason) = self.take(&present, &keep).await
            {
                error!(%reason, "a replica cannot be recorded or erased; new shards are not opened");
                return;
            }
            match keep.run_until_cancelled(table.changed()).await {
                Some(Ok(())) => {}
                Some(Err(_)) | None => return,
            }
        }
    }

    async fn take(&self, table: &ClusterTable, keep: &CancellationToken) -> Result<(), OpenReplicaError> {
        if let Err(reason) = self.identity.learn_cluster(table.cluster) {
            error!(?reason, "ignoring a table that belongs to another cluster");
            return Ok(());
        }
        self.transport.set_addresses(table.nodes.values().map(|node| (node.node, node.address.clone())));
        for (id, replica) in self.replicas_in_store() {
            if !keep.is_cancelled() && table.has_replica_left_group(id.group(), replica) {
                self.retire(table, id, replica).await?;
            }
        }
        for (id, shard, listed) in table.shards_on_node(self.node) {
            if keep.is_cancelled() {
                return Ok(());
            }
            let Some(hosted) = self.host(id, listed).await? else { continue };
            // Initialize the Raft group of every shard that is still being created. Do so even if the replica already
            // existed before this host restarted, because all hosts may have crashed before any of them initialized the
            // group.
            //
            // Skip active shards. An active shard's group already has members, so a replica with an empty log only
            // needs to catch up.
            //
            // Several replicas may initialize the group, and all of them use the same members. The members come from
            // the shard's row in the cluster table, which does not change while the shard is being created.
            if shard.state == ShardState::Creating && self.founding.lock().insert(id) {
                let members = listed_members(table, id.group());
                let group = hosted.group().clone();
                hosted.spawn_until_stopped(initialize_group(group, members, shard.preferred_leader == listed.replica));
            }
        }
        Ok(())
    }

    /// Returns this store's replicas, including those that could not be opened.
    fn replicas_in_store(&self) -> Vec<(ShardId, ReplicaId)> {
        let mut held: Vec<_> =
            self.serving.shards.read().iter().map(|(id, shard)| (*id, shard.group().replica())).collect();
        held.extend(self.serving.unopened.read().iter().map(|(id, unopened)| (*id, unopened.replica)));
        held
    }

    /// Stops a replica that has left its group, and erases its data. Erases nothing if the cluster table lists a newer
    /// store (RocksDB database) for this node. In that case the host is running on an outdated copy of its data folder,
    /// and will exit with an error when it tries to register with the cluster.
    async fn retire(&self, table: &ClusterTable, id: ShardId, replica: ReplicaId) -> Result<(), OpenReplicaError> {
        self.serving.unopened.write().remove(&id);
        let open = self.serving.shards.write().remove(&id);
        if let Some(shard) = open {
            shard.stop().await;
        }
        match table.node(self.node).is_some_and(|node| node.store == self.store) {
            true => retired::erase(&self.raft, id.group(), replica).await?,
            false => warn!(shard = id.0, replica = replica.0, "this replica was replaced by another; it is stopped"),
        }
        Ok(self.raft.write_durably(registry::forgetting(id)).await?)
    }

    /// Returns the replica that the cluster table lists for this node, and opens the replica if needed.
    ///
    /// Returns `None` if the table lists the replica under another store number than this node's current one. That
    /// happens, for example, just after the node has replaced a lost store. Also returns `None` if the table is out of
    /// date: this store already holds a newer replica of the shard, or has erased the listed one.
    async fn host(&self, id: ShardId, listed: Replica) -> Result<Option<Arc<Shard>>, EngineError> {
        if listed.store != self.store || self.serving.unopened.read().contains_key(&id) {
            return Ok(None);
        }
        let hosted = self.serving.shards.read().get(&id).cloned();
        match hosted {
            Some(hosted) => Ok(Some(hosted).filter(|hosted| hosted.group().replica() == listed.replica)),
            None if retired::was_erased(&*self.engine, id.group(), listed.replica)? => Ok(None),
            None => {
                self.raft.write_durably(registry::recording(id, listed.replica)).await?;
                Ok(self.open(id, listed.replica).await)
            }
        }
    }

    async fn open(&self, id: ShardId, replica: ReplicaId) -> Option<Arc<Shard>> {
        let seed =
            ShardBuilder::new(self.engine.clone(), self.workers.clone(), self.serving.leadership_changed.clone())
                .with_leader_tasks(
                    self.version_interval.map(autosave::task).into_iter().chain([crate::queues::series::task()]),
                )
                .with_max_file_bytes(self.max_shard_file_bytes)
                .with_feature_level(ClusterFeatureLevel::of(self.serving.table.clone()))
                .with_admission(self.serving.admission.clone())
                .with_instruments(self.serving.instruments.clone());
        match self.raft.open(id.group(), replica, seed.machine(id.group())).await {
            Ok(group) => {
                let shard = seed.start(id, group, self.clock.clone(), self.voter_clocks_factory());
                shard.spawn_until_stopped(compactor::run(shard.clone(), self.clock.clone()));
                self.serving.shards.write().insert(id, shard.clone());
                Some(shard)
            }
            Err(reason) => {
                error!(shard = id.0, %reason, "a replica cannot be opened; the shard is not served here");
                self.serving.unopened.write().insert(id, Unopened { replica, reason: reason.to_string() });
                None
            }
        }
    }

    fn voter_clocks_factory(&self) -> VoterClocksOf {
        let (own, clocks, clock) = (self.node, self.transport.clocks(), self.clock.clone());
        let serving = Arc::downgrade(&self.serving);
        Arc::new(move |group: &Group| {
            let voters = group.status().voters;
            let voters = voters.values().filter_map(|peer| peer.node).filter(|node| *node != own).collect();
            Box::new(ReportedVoterClocks {
                voters,
                clocks: clocks.clone(),
                clock: clock.clone(),
                serving: serving.clone(),
            }) as Box<dyn VoterClocks>
        })
    }
}

/// Initializes a new Raft group's membership. The shard's preferred leader initializes the group at once, so that it
/// tends to win the first election and leaders are spread over the hosts. The other replicas initialize the group only
/// after a delay. All replicas use the same members, so it is safe for any replica to be first.
async fn initialize_group(group: Group, members: BTreeMap<ReplicaId, PeerAddress>, preferred: bool) {
    if !preferred {
        tokio::time::sleep(INITIALIZE_FALLBACK_DELAY).await;
    }
    let initialized = if group.is_initialized().await {
        // The replica may only have voted, for a candidate that is lost before it sends the members.
        tokio::time::sleep(INITIALIZE_FALLBACK_DELAY).await;
        group.initialize_after_vote(members).await
    } else {
        group.initialize(members).await
    };
    match initialized {
        Ok(()) | Err(InitializeGroupError::AlreadyInitialized) => {}
        Err(reason) => warn!(group = group.id().0, %reason, "cannot initialize the Raft group of a new shard"),
    }
}

/// Estimates the wall clocks of a group's other voters: each voter's last reported time, plus the time elapsed since
/// the report.
struct ReportedVoterClocks {
    voters: Vec<NodeUuid>,
    serving: Weak<Serving>,
    clocks: Arc<PeerClocks>,
    clock: Arc<dyn Clock>,
}

impl VoterClocks for ReportedVoterClocks {
    fn majority(&self) -> Option<MajorityTime> {
        self.serving.upgrade()?.majority_time()
    }

    fn recent(&self) -> Vec<Timestamp> {
        extrapolate_recent(self.voters.iter().filter_map(|node| self.clocks.reading(*node)), self.clock.monotonic())
    }

    fn others(&self) -> Vec<Timestamp> {
        let now = self.clock.monotonic();
        let heard = self.voters.iter().filter_map(|node| self.clocks.reading(*node));
        heard.map(|reading| extrapolate(reading, now)).collect()
    }
}

/// Estimates the wall clocks of all connected hosts: each host's last reported time, plus the time elapsed since the
/// report.
pub struct ReportedHostClocks {
    clocks: Arc<PeerClocks>,
    clock: Arc<dyn Clock>,
}

impl ReportedHostClocks {
    pub fn new(clocks: Arc<PeerClocks>, clock: Arc<dyn Clock>) -> Self {
        ReportedHostClocks { clocks, clock }
    }
}

impl VoterClocks for ReportedHostClocks {
    fn recent(&self) -> Vec<Timestamp> {
        extrapolate_recent(self.clocks.readings().into_iter().map(|(_, reading)| reading), self.clock.monotonic())
    }

    fn others(&self) -> Vec<Timestamp> {
        let now = self.clock.monotonic();
        self.clocks.readings().into_iter().map(|(_, reading)| extrapolate(reading, now)).collect()
    }
}

fn extrapolate_recent(readings: impl Iterator<Item = ClockReading>, now: Duration) -> Vec<Timestamp> {
    let recent = readings.filter(|reading| now.saturating_sub(reading.heard) <= RECENT);
    recent.map(|reading| extrapolate(reading, now)).collect()
}

/// Estimates a remote clock's current time from its last reading.
fn extrapolate(reading: ClockReading, now: Duration) -> Timestamp {
    reading.wall.plus_ms(now.saturating_sub(reading.heard).as_millis() as u64)
}

/// Publishes the list of shards that this host leads, after each leadership change.
pub async fn publish_shards_led_here(
    serving: Arc<Serving>,
    advertise: String,
    led: watch::Sender<LeaderHints>,
    keep: CancellationToken,
) {
    let mut leadership = serving.leadership_changed.subscribe();
    loop {
        leadership.borrow_and_update();
        let shards: Vec<_> = serving.shards.read().values().cloned().collect();
        let hints = shards.iter().filter_map(|shard| {
            let term = shard.leading().ok()?.term;
            let address = advertise.clone();
            Some(LeaderHint { shard: shard.id(), term: term.term, replica: term.leader, address })
        });
        led.send_replace(hints.collect());
        tokio::select! {
            () = keep.cancelled() => return,
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

/// Asks the metadata group to activate each new shard that this host leads. A shard serves only after activation.
pub async fn activate_shards(serving: Arc<Serving>, cluster: Arc<Cluster>, keep: CancellationToken) {
    let mut leadership = serving.leadership_changed.subscribe();
    let mut table = serving.table.clone();
    loop {
        leadership.borrow_and_update();
        let present = table.borrow_and_update().clone();
        let mut failed = false;
        let new =
            present.iter().flat_map(|table| table.shards()).filter(|(_, shard)| shard.state == ShardState::Creating);
        for (id, _) in new {
            let led = serving.shards.read().get(&id).is_some_and(|shard| shard.is_led_here());
            if !led {
                continue;
            }
            let activate = cluster.propose(MetaCommand::ActivateShard { shard: id });
            match keep.run_until_cancelled(activate).await {
                Some(Ok(_)) => {}
                Some(Err(reason)) => {
                    warn!(shard = id.0, %reason, "a new shard is not active yet");
                    failed = true;
                }
                None => return,
            }
        }
        tokio::select! {
            () = keep.cancelled() => return,
            changed = leadership.changed() => if changed.is_err() { return },
            changed = table.changed() => if changed.is_err() { return },
            // Retry on a timer, because the leadership and the cluster table may never change again to wake this loop.
            () = tokio::time::sleep(ACTIVATE_AGAIN), if failed => {}
        }
    }
}
