//! Removes lost nodes from the table, and gives each group without a majority one new replica.

use std::collections::BTreeSet;

use conclave_faults::{Bug, planted};
use conclave_types::{Epoch, FeatureLevel, Generation, GroupId, NodeUuid, ReplicaId, ShardId};

use super::{MetaRefusal, new_store};
use crate::command::GiveUpNodes;
use crate::table::{ClusterTable, GroupState, NodeState, Placement, Replica, TableError};

/// The command raises the level itself, because the lost nodes would keep it from rising. Its proposer has checked that
/// all other nodes support it.
const REPAIR_LEVEL: FeatureLevel = FeatureLevel(5);

pub(crate) fn give_up(table: &mut ClusterTable, command: &GiveUpNodes) -> Result<(), MetaRefusal> {
    if command.decided_at != table.revision {
        return Ok(());
    }
    table.feature_level = table.feature_level.max(REPAIR_LEVEL);
    table.grouping.running.retain(|running| !command.end.contains(&running.number));
    command.carriers.iter().try_for_each(|(shard, group)| assign(table, *shard, *group))?;
    // The table's check refuses the deletion of a group that has shards.
    for group in &command.delete {
        table.grouping.placements.remove(group);
        table.moves.running.remove(group);
    }
    command.heirs.iter().try_for_each(|(group, node)| begin_repair(table, *group, *node))?;
    for group in table.groups().collect::<Vec<_>>() {
        drop_replicas(table, group, &command.lost)?;
    }
    for node in &command.lost {
        let known = table.nodes.get_mut(node).ok_or(MetaRefusal::UnknownNode(*node))?;
        known.state = NodeState::Gone;
        // The node's store now counts as replaced: if it returns, its peers refuse it, and it erases nothing.
        known.store = known.store.saturating_add(u32::from(!planted(Bug::SurvivorNotFenced)));
        table.moves.lost.remove(node);
    }
    new_store::replace_lost_replicas_of_all_groups(table);
    Ok(())
}

pub(super) fn finish(table: &mut ClusterTable, group: GroupId, replica: ReplicaId) {
    if let Some(placement) = table.grouping.placements.get_mut(&group)
        && placement.heir().is_some_and(|heir| heir.replica == replica)
    {
        placement.state = GroupState::Active;
    }
}

/// Returns a replica with a new id in the node's store.
pub(crate) fn new_replica(table: &mut ClusterTable, node: NodeUuid) -> Result<Replica, MetaRefusal> {
    let store = table.node(node).ok_or(MetaRefusal::UnknownNode(node))?.store;
    let replica = table.next_replica;
    table.next_replica = ReplicaId(replica.0 + 1);
    Ok(Replica { replica, node, store })
}

fn assign(table: &mut ClusterTable, shard: ShardId, group: GroupId) -> Result<(), MetaRefusal> {
    let former = table.shard(shard).ok_or(MetaRefusal::UnknownShard { shard, count: table.shard_count() })?.epoch;
    let placement = placement_of(table, group)?;
    placement.epoch = placement.epoch.max(Epoch(former.0 + 1));
    table.grouping.group_of[usize::from(shard.0)] = group;
    Ok(())
}

fn begin_repair(table: &mut ClusterTable, group: GroupId, node: NodeUuid) -> Result<(), MetaRefusal> {
    let heir = new_replica(table, node)?;
    let generation = table.grouping.last_reassignment.0.checked_add(1).map(Generation);
    let generation = generation.ok_or_else(|| TableError::new("reassignments", "have used up their numbers"))?;
    table.grouping.last_reassignment = generation;
    table.moves.running.remove(&group);
    let placement = placement_of(table, group)?;
    *placement = Placement {
        epoch: Epoch(placement.epoch.0 + 1),
        state: GroupState::Repairing(generation),
        replicas: vec![heir],
        preferred_leader: heir.replica,
    };
    Ok(())
}

/// Lists all other replicas of a group that keeps its majority, also a leaving one, and forgets its move. The
/// controller then plans anew.
fn drop_replicas(table: &mut ClusterTable, group: GroupId, lost: &BTreeSet<NodeUuid>) -> Result<(), MetaRefusal> {
    let (dropped, kept): (Vec<_>, Vec<_>) =
        table.replicas_that_must_run(group).partition(|replica| lost.contains(&replica.node));
    if dropped.is_empty() {
        return Ok(());
    }
    table.moves.running.remove(&group);
    match group {
        GroupId::META => table.meta_replicas = kept,
        _ => placement_of(table, group)?.relist(kept),
    }
    Ok(())
}

fn placement_of(table: &mut ClusterTable, group: GroupId) -> Result<&mut Placement, MetaRefusal> {
    table.grouping.placements.get_mut(&group).ok_or(MetaRefusal::UnknownGroup(group))
}
