//! Makes the heirs of repaired groups from this store's replicas, while its other groups serve.
//!
//! ```text
//! stop the survivors ─► fence them, sync ─► apply the rest of each log ─► jump in each shard ─►
//!     one write: the heirs' Raft state and records ─► sync
//! ```
//! After a crash, no survivor opens again, and the next table repeats these steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use conclave_cluster::membership::listed;
use conclave_cluster::{ClusterTable, GroupState, retired};
use conclave_faults::{Bug, planted};
use conclave_raft::{PeerAddress, StoppedReplica};
use conclave_room::Jump;
use conclave_storage::{Engine, EngineError, WriteBatch};
use conclave_types::{Generation, GroupId, ReplicaId, ShardId, Timestamp};
use tracing::{error, warn};

use super::registry;
use super::replicas::ReplicaManager;
use crate::recovery::{RecoveryError, replay_and_jump};
use crate::serving::Unopened;

#[derive(Clone)]
struct Heir {
    group: GroupId,
    replica: ReplicaId,
    address: PeerAddress,
    shards: BTreeSet<ShardId>,
    generation: Generation,
}

impl ReplicaManager {
    /// Leaves the heirs closed. One that cannot be made counts as unopened, so that no empty replica takes its id.
    pub(super) async fn make_heirs(&self, table: &ClusterTable) -> Result<(), EngineError> {
        let heirs = self.due_heirs(table)?;
        if heirs.is_empty() {
            return Ok(());
        }
        let mut fences = WriteBatch::new();
        for heir in &heirs {
            self.stop(heir.group).await;
            fences.append(retired::fencing(heir.group, heir.replica));
            fences.append(StoppedReplica::beginning_repair(heir.group));
        }
        self.raft.write_durably(fences).await?;
        let (engine, due, now) = (self.parts.engine.clone(), heirs.clone(), self.serving.time.wall());
        let rewritten = self.blocking.run(move || rewrite(&engine, due, now).map_err(|error| error.to_string())).await;
        let rewritten = rewritten.unwrap_or_else(|panic| Err(panic.to_string()));
        self.raft.write_durably(WriteBatch::new()).await?;
        for Heir { group, replica, .. } in heirs {
            match &rewritten {
                Ok(()) => {
                    warn!(group = group.0, replica = replica.0, "a group continues from this host's replica alone")
                }
                Err(reason) => {
                    error!(group = group.0, reason, "a group cannot continue from this host's replica");
                    // No replica has this id, so the next table or start tries again.
                    let unopened = Unopened { replica: ReplicaId(0), reason: reason.clone() };
                    self.serving.unopened.write().insert(group, unopened);
                }
            }
        }
        Ok(())
    }

    fn due_heirs(&self, table: &ClusterTable) -> Result<Vec<Heir>, EngineError> {
        let held: BTreeMap<GroupId, ReplicaId> = self.replicas_in_store().into_iter().collect();
        let mut due = Vec::new();
        for (group, placement, own) in table.groups_on_node(self.node) {
            // An outdated table may list an heir that was made long ago.
            if let GroupState::Repairing(generation) = placement.state
                && own.store == self.store
                && held.get(&group).is_none_or(|held| *held < own.replica)
                && !retired::was_erased(&*self.parts.engine, group, own.replica)?
                && let Some((replica, address)) = listed(table, group).pop_first()
            {
                due.push(Heir { group, replica, address, shards: table.shards_of(group), generation });
            }
        }
        Ok(due)
    }
}

fn rewrite(engine: &Arc<dyn Engine>, heirs: Vec<Heir>, now: Timestamp) -> Result<(), RecoveryError> {
    let survivors = heirs.iter().map(|heir| StoppedReplica::read(&**engine, heir.group)).collect::<Result<_, _>>()?;
    let shards = heirs.iter().flat_map(|heir| &heir.shards).filter(|_| !planted(Bug::RepairWithoutJump));
    replay_and_jump(engine, survivors, shards.copied(), Jump::at(now)?)?;
    let mut writes = WriteBatch::new();
    for Heir { group, replica, address, shards, generation } in heirs {
        writes.append(StoppedReplica::read(&**engine, group)?.into_heir(replica, address, &shards, generation)?);
        writes.append(registry::recording(group, replica));
    }
    Ok(engine.write(writes)?)
}
