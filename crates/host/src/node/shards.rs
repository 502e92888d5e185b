//! Opens and stops this node's shard replicas to match the cluster's table.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::membership::listed as listed_members;
use conclave_cluster::{Cluster, ClusterTable, LeaderHint, LeaderHints, MetaCommand, Replica, ShardState, TableWatch};
use conclave_raft::{Group, InitializeError, PeerAddress, RaftNode};
use conclave_storage::{Engine, EngineError};
use conclave_transport::{ClockReading, GrpcTransport, LocalIdentity, PeerClocks};
use conclave_types::{Clock, NodeUuid, ReplicaId, ShardId, Timestamp};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use crate::documents::{autosave, compactor};
use crate::node::registry;
use crate::serving::{Serving, Unopened};
use crate::shard::level::ClusterFeatureLevel;
use crate::shard::time::VoterClocks;
use crate::shard::{Shard, ShardBuilder, VoterClocksOf};
use crate::workers::Workers;

/// Time that a new shard's preferred leader gets to initialize the Raft group before another replica does.
const INITIALIZE_FALLBACK_DELAY: Duration = Duration::from_secs(3);

/// Delay before retrying a failed request to the metadata group to activate a new shard.
const ACTIVATE_AGAIN: Duration = Duration::from_secs(1);

pub struct ReplicaManager {
    pub node: NodeUuid,
    /// Number of this host's store. Replicas that the table lists under another store number are not opened.
    pub store: u32,
    pub engine: Arc<dyn Engine>,
    pub workers: Arc<Workers>,
    pub version_interval: Option<Duration>,
    pub raft: Arc<RaftNode>,
    pub transport: Arc<GrpcTransport>,
    pub identity: Arc<LocalIdentity>,
    pub clock: Arc<dyn Clock>,
    pub serving: Arc<Serving>,
    /// Shards whose Raft group this process has started to initialize.
    pub founding: Mutex<BTreeSet<ShardId>>,
}

impl ReplicaManager {
    /// Opens every replica that this node has recorded.
    pub async fn open_recorded_replicas(&self) -> Result<(), EngineError> {
        for (shard, replica) in registry::hosted(&*self.engine)? {
            self.open(shard, replica).await;
        }
        Ok(())
    }

    /// Opens and stops replicas as the cluster table changes, until `keep` is cancelled. A replica that is being opened
    /// at that time is opened completely, because a half-opened replica would never be stopped.
    pub async fn follow(self, mut table: TableWatch, keep: CancellationToken) {
        while !keep.is_cancelled() {
            let present = table.borrow_and_update().clone();
            if let Some(present) = present
                && let Err(reason) = self.take(&present, &keep).await
            {
                error!(%reason, "a replica cannot be recorded; new shards are not opened");
                return;
            }
            match keep.run_until_cancelled(table.changed()).await {
                Some(Ok(())) => {}
                Some(Err(_)) | None => return,
            }
        }
    }

    async fn take(&self, table: &ClusterTable, keep: &CancellationToken) -> Result<(), EngineError> {
        if let Err(reason) = self.identity.learn_cluster(table.cluster) {
            error!(?reason, "ignoring a table that belongs to another cluster");
            return Ok(());
        }
        self.transport.set_addresses(table.nodes.values().map(|node| (node.node, node.address.clone())));
        for (id, shard, listed) in table.shards_of(self.node) {
            if keep.is_cancelled() {
                return Ok(());
            }
            let Some(hosted) = self.host(id, listed).await? else { continue };
            // Initialize the Raft group of every shard that is still being created:
            //
            // - This includes replicas that an earlier process opened, because all hosts may have crashed before any of
            //   them initialized the group.
            // - It excludes active shards. Their group already has members, so a replica with an empty log only needs
            //   to catch up.
            //
            // All replicas initialize the group with the same members, because a shard's row in the cluster table does
            // not change while the shard is being created.
            if shard.state == ShardState::Creating && self.founding.lock().insert(id) {
                let members = listed_members(table, id.group());
                let group = hosted.group().clone();
                hosted.spawn_until_stopped(initialize_group(group, members, shard.preferred_leader == listed.replica));
            }
        }
        Ok(())
    }

    /// Returns the replica that the table lists for this node, opening it if needed. Returns `None` if it is not in
    /// this store.
    async fn host(&self, id: ShardId, listed: Replica) -> Result<Option<Arc<Shard>>, EngineError> {
        let hosted = self.serving.shards.read().get(&id).cloned();
        match (listed.store.cmp(&self.store), hosted) {
            // The table still lists the replica in an earlier store, which this node has lost. The replica gets a new
            // id once the table lists the node's current store.
            (Ordering::Less, _) => Ok(None),
            (Ordering::Equal, Some(hosted)) if hosted.group().replica() == listed.replica => Ok(Some(hosted)),
            (Ordering::Equal, None) if self.serving.unopened.read().contains_key(&id) => Ok(None),
            (Ordering::Equal, None) => {
                registry::record(&*self.engine, id, listed.replica)?;
                Ok(self.open(id, listed.replica).await)
            }
            (Ordering::Equal | Ordering::Greater, Some(replaced)) => {
                warn!(
                    shard = id.0,
                    replica = replaced.group().replica().0,
                    by = listed.replica.0,
                    store = listed.store,
                    "this replica was replaced by another; it is stopped"
                );
                self.serving.shards.write().remove(&id);
                replaced.stop().await;
                registry::forget(&*self.engine, id)?;
                Ok(None)
            }
            (Ordering::Greater, None) => Ok(None),
        }
    }

    async fn open(&self, id: ShardId, replica: ReplicaId) -> Option<Arc<Shard>> {
        let seed =
            ShardBuilder::new(self.engine.clone(), self.workers.clone(), self.serving.leadership_changed.clone())
                .with_leader_tasks(self.version_interval.map(autosave::task))
                .with_level(ClusterFeatureLevel::of(self.serving.table.clone()))
                .with_instruments(self.serving.instruments.clone());
        match self.raft.open(id.group(), replica, seed.machine(id.group())).await {
            Ok(group) => {
                let shard = seed.start(id, group, self.clock.clone(), self.voter_clocks());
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

    fn voter_clocks(&self) -> VoterClocksOf {
        let (own, clocks, clock) = (self.node, self.transport.clocks(), self.clock.clone());
        Arc::new(move |group: &Group| {
            let voters = group.status().voters;
            let voters = voters.values().filter_map(|peer| peer.node).filter(|node| *node != own).collect();
            Box::new(ReportedVoterClocks { voters, clocks: clocks.clone(), clock: clock.clone() })
                as Box<dyn VoterClocks>
        })
    }
}

/// Initializes a new Raft group's membership. The preferred leader does so at once, which spreads leaders from the
/// start; other replicas do so only after a delay. All use the same members, so the order does not matter.
async fn initialize_group(group: Group, members: BTreeMap<ReplicaId, PeerAddress>, preferred: bool) {
    if !preferred {
        tokio::time::sleep(INITIALIZE_FALLBACK_DELAY).await;
    }
    if group.is_initialized().await {
        return;
    }
    match group.initialize(members).await {
        Ok(()) | Err(InitializeError::AlreadyInitialized) => {}
        Err(reason) => warn!(group = group.id().0, %reason, "cannot initialize the Raft group of a new shard"),
    }
}

/// The other voters' last reported clocks, advanced by this node's monotonic clock.
struct ReportedVoterClocks {
    voters: Vec<NodeUuid>,
    clocks: Arc<PeerClocks>,
    clock: Arc<dyn Clock>,
}

impl VoterClocks for ReportedVoterClocks {
    fn others(&self) -> Vec<Timestamp> {
        let now = self.clock.monotonic();
        let heard = self.voters.iter().filter_map(|node| self.clocks.reading(*node));
        heard.map(|reading| extrapolate(reading, now)).collect()
    }
}

/// The last reported clocks of all connected hosts, advanced by this node's monotonic clock.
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
    fn others(&self) -> Vec<Timestamp> {
        let now = self.clock.monotonic();
        self.clocks.readings().into_iter().map(|(_, reading)| extrapolate(reading, now)).collect()
    }
}

/// Estimates a remote clock's current time from its last reading.
fn extrapolate(reading: ClockReading, now: Duration) -> Timestamp {
    reading.wall.plus_ms(now.saturating_sub(reading.heard).as_millis() as u64)
}

/// Publishes the list of shards that this host leads, after each leadership change.
pub async fn publish_leaders(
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
            // Retry on a timer, because there may be no further leadership or table change to trigger a retry.
            () = tokio::time::sleep(ACTIVATE_AGAIN), if failed => {}
        }
    }
}
