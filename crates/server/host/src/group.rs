//! One group's replica on this host. It runs a [`Shard`](crate::shard::Shard) for each holding, and while it leads,
//! fills the log from all of them.

pub mod entries;
pub mod reassigning;
mod runner;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use conclave_raft::{Group, Holding, LeadershipTransferError, OpenMachine, OpenReplicaError, RaftNode};
use conclave_types::{GroupId, ReplicaId};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::entries::ProposedLoad;
use self::runner::Runner;
use crate::shard::ShardParts;
use crate::shard::machine::{ShardMachine, SharedShardState};

pub struct HostedGroup {
    pub raft: Group,
    pub load: Mutex<ProposedLoad>,
    parts: Arc<ShardParts>,
    states: Arc<SharedStates>,
    is_led_here: AtomicBool,
    tasks: TaskTracker,
    cancel: CancellationToken,
}

/// Gives the state machine and the shard of a holding the same state, whichever of them comes first.
#[derive(Default)]
struct SharedStates(Mutex<BTreeMap<Holding, Weak<SharedShardState>>>);

impl HostedGroup {
    pub async fn open(
        node: &RaftNode,
        group: GroupId,
        replica: ReplicaId,
        parts: Arc<ShardParts>,
    ) -> Result<Arc<HostedGroup>, OpenReplicaError> {
        let states = Arc::<SharedStates>::default();
        let hosted = Arc::new(HostedGroup {
            raft: node.open_with_shards(group, replica, states.clone().machines(parts.clone())).await?,
            load: Mutex::default(),
            parts,
            states,
            is_led_here: AtomicBool::new(false),
            tasks: TaskTracker::new(),
            cancel: CancellationToken::new(),
        });
        hosted.tasks.spawn(Runner::start(hosted.clone()).run());
        Ok(hosted)
    }

    /// True while this replica leads, and takes commands.
    pub fn is_led_here(&self) -> bool {
        self.is_led_here.load(Ordering::SeqCst)
    }

    /// Transfers leadership to another voter, if this replica leads and another is ready.
    pub async fn transfer(&self) -> Result<(), LeadershipTransferError> {
        match self.raft.transfer_leader().await {
            Ok(_) | Err(LeadershipTransferError::NotLeader) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Spawns a task that is cancelled when the replica stops.
    pub fn spawn_until_stopped(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.cancel.clone().run_until_cancelled_owned(task));
    }

    /// Stops the replica: its leadership, its shards, its tasks and Raft.
    pub async fn stop(&self) {
        self.cancel.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        self.raft.clone().shutdown().await;
    }
}

impl SharedStates {
    fn machines(self: Arc<Self>, parts: Arc<ShardParts>) -> OpenMachine {
        Box::new(move |holding| {
            Box::new(ShardMachine::new(holding.shard, parts.engine.clone(), self.of(holding, &parts)))
        })
    }

    fn of(&self, holding: Holding, parts: &ShardParts) -> Arc<SharedShardState> {
        let mut states = self.0.lock();
        states.get(&holding).and_then(Weak::upgrade).unwrap_or_else(|| {
            let (instruments, room_watchers) = (parts.instruments.clone(), parts.room_watchers.clone());
            let state = Arc::new(SharedShardState { instruments, room_watchers, ..Default::default() });
            states.insert(holding, Arc::downgrade(&state));
            state
        })
    }

    fn forget_unused(&self) {
        self.0.lock().retain(|_, state| state.strong_count() > 0);
    }
}
