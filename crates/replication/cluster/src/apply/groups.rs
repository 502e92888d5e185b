//! Creates and deletes groups in the cluster table, and begins and ends reassignments.

use conclave_placement::regroup::PlannedReassignment;
use conclave_raft::{Decision, Reassignment, Verdict};
use conclave_types::{Epoch, Generation, GroupId, NodeUuid, ReplicaId, ShardId};

use super::{GROUPS_FEATURE_LEVEL, MetaRefusal, new_store};
use crate::command::{Bootstrap, ChangeGroups, PlannedGroup};
use crate::identity::store::FIRST_STORE;
use crate::table::{ClusterTable, GroupState, Grouping, Isolation, Placement, Replica, TableError};

/// Divides the shards evenly. With a group for each, these are the single groups, whose entries are shorter.
pub(super) fn found(bootstrap: &Bootstrap, next_replica: &mut ReplicaId) -> Result<Grouping, TableError> {
    let place = |planned: &PlannedGroup| {
        new_placement(planned.nodes.iter().map(|node| (*node, FIRST_STORE)), planned.preferred_leader, next_replica)
    };
    let placements: Vec<_> = bootstrap.groups.iter().map(place).collect::<Result<_, _>>()?;
    let regroups = bootstrap.grouped_shards.is_some();
    let shards = bootstrap.grouped_shards.map_or(placements.len(), usize::from);
    if shards == placements.len() {
        return Ok(Grouping { regroups, ..Grouping::single(placements) });
    }
    let (count, mut grouping) = (placements.len(), Grouping { regroups, ..Grouping::default() });
    for (number, placement) in (1..).zip(placements) {
        let group = grouping.add_shared_group(placement)?;
        grouping.group_of.resize(number * shards / count, group);
    }
    Ok(grouping)
}

pub(super) fn activate(table: &mut ClusterTable, group: GroupId) -> Result<(), MetaRefusal> {
    let placement = table.grouping.placements.get_mut(&group).ok_or(MetaRefusal::UnknownGroup(group))?;
    // A late repetition of this command must not end a repair.
    if placement.heir().is_some() {
        return Ok(());
    }
    placement.state = GroupState::Active;
    new_store::replace_lost_group_replicas(placement, &table.nodes, &mut table.next_replica);
    Ok(())
}

/// Returns the grouping, if all hosts support changing it.
pub(super) fn supported(table: &mut ClusterTable) -> Result<&mut Grouping, TableError> {
    match table.feature_level >= GROUPS_FEATURE_LEVEL {
        true => Ok(&mut table.grouping),
        false => Err(TableError::new("feature_level", "must be at least 4 to regroup: upgrade all hosts first")),
    }
}

pub(super) fn isolate(
    table: &mut ClusterTable,
    shard: ShardId,
    isolation: Option<Isolation>,
) -> Result<(), MetaRefusal> {
    table.shard(shard).ok_or(MetaRefusal::UnknownShard { shard, count: table.shard_count() })?;
    let isolated = &mut supported(table)?.isolated;
    isolated.remove(&shard);
    isolated.extend(isolation.map(|isolation| (shard, isolation)));
    Ok(())
}

pub(super) fn change(table: &mut ClusterTable, change: &ChangeGroups) -> Result<(), MetaRefusal> {
    supported(table)?;
    if change.decided_at != table.revision {
        return Ok(());
    }
    change.end.iter().try_for_each(|decision| end(table, *decision))?;
    // The table's check refuses the deletion of a group that has shards, or is about to get some.
    change.delete.iter().for_each(|group| delete(table, *group));
    change.begin.iter().try_for_each(|planned| begin(table, planned))
}

fn begin(table: &mut ClusterTable, planned: &PlannedReassignment) -> Result<(), MetaRefusal> {
    let source = resting_placement(table, planned.source)?.clone();
    let target = match planned.target {
        Some(target) if resting_placement(table, target)?.nodes() == source.nodes() => target,
        Some(_) => return Err(TableError::new("target_group", "must be on the hosts of the source").into()),
        None => create_beside(table, &source)?,
    };
    let grouping = &mut table.grouping;
    let number = grouping.last_reassignment.0.checked_add(1).map(Generation);
    let number = number.ok_or_else(|| TableError::new("reassignments", "have used up their numbers"))?;
    grouping.last_reassignment = number;
    grouping.running.push(Reassignment { number, source: planned.source, target, shards: planned.shards.clone() });
    Ok(())
}

fn resting_placement(table: &ClusterTable, group: GroupId) -> Result<&Placement, MetaRefusal> {
    let placement = table.placement(group).ok_or(MetaRefusal::UnknownGroup(group))?;
    match placement.state == GroupState::Active && !table.moves.running.contains_key(&group) {
        true => Ok(placement),
        false => Err(TableError::new("group", format!("{} is being created or moved", group.0)).into()),
    }
}

/// Creates an empty group in the stores of `source`. The host that the fewest shared groups prefer will lead it.
fn create_beside(table: &mut ClusterTable, source: &Placement) -> Result<GroupId, TableError> {
    let preferring = |node: NodeUuid| {
        let groups = table.groups_on_node(node);
        groups.filter(|(group, placement, own)| group.is_shared() && placement.preferred_leader == own.replica).count()
    };
    let preferred = (0..source.replicas.len()).min_by_key(|position| preferring(source.replicas[*position].node));
    let stores = source.replicas.iter().map(|replica| (replica.node, replica.store));
    let placement = new_placement(stores, preferred.unwrap_or_default(), &mut table.next_replica)?;
    table.grouping.add_shared_group(placement)
}

fn new_placement(
    stores: impl Iterator<Item = (NodeUuid, u32)>,
    preferred: usize,
    next_replica: &mut ReplicaId,
) -> Result<Placement, TableError> {
    let numbered = stores.zip(next_replica.0..);
    let replicas: Vec<_> =
        numbered.map(|((node, store), id)| Replica { replica: ReplicaId(id), node, store }).collect();
    next_replica.0 += replicas.len() as u64;
    let unlisted = || TableError::new("shards.preferred_leader", "must be one of the shard's replicas");
    let preferred_leader = replicas.get(preferred).ok_or_else(unlisted)?.replica;
    Ok(Placement { epoch: Epoch(1), state: GroupState::Creating, replicas, preferred_leader })
}

fn end(table: &mut ClusterTable, Decision { number, verdict }: Decision) -> Result<(), TableError> {
    let Grouping { placements, group_of, running, .. } = &mut table.grouping;
    let position = running.iter().position(|running| running.number == number);
    let position = position.ok_or_else(|| TableError::new("reassignment", format!("{} is not running", number.0)))?;
    let Reassignment { source, target, shards, .. } = running.remove(position);
    if verdict == Verdict::Refused {
        return Ok(());
    }
    shards.iter().for_each(|shard| group_of[usize::from(shard.0)] = target);
    let former = placements[&source].epoch;
    placements.entry(target).and_modify(|placement| placement.epoch = Epoch(placement.epoch.max(former).0 + 1));
    if !group_of.contains(&source) {
        delete(table, source);
    }
    Ok(())
}

/// The hosts then erase the group's replicas, like any that the table no longer lists.
fn delete(table: &mut ClusterTable, group: GroupId) {
    if table.grouping.placements.remove(&group).is_some() {
        table.moves.running.remove(&group);
    }
}

#[cfg(test)]
pub(crate) mod tests;
