//! Applies the balancing controller's decisions to the cluster table: begins, reverses and ends replica moves.
//!
//! The cluster table lists a replica either among its group's replicas, or as part of the group's running move. Once it
//! is listed in neither place, the replica never rejoins the group, and its host erases it.

use conclave_types::{Epoch, FeatureLevel, GroupId, ReplicaId};

use super::{MetaRefusal, new_store, require_replica_move_support};
use crate::command::{ChangePlacement, PendingReplicaMove};
use crate::table::{ClusterTable, GroupState, Move, NodeState, Replica, TableError};

/// First feature level at which a replica can be replaced on its own host.
pub(crate) const RENEWAL_LEVEL: FeatureLevel = FeatureLevel(5);

pub(super) fn change_placement(table: &mut ClusterTable, change: &ChangePlacement) -> Result<(), MetaRefusal> {
    require_replica_move_support(table)?;
    if change.decided_at != table.revision {
        return Ok(());
    }
    table.replication = change.replication;
    table.moves.lost.clone_from(&change.lost);
    for group in &change.end {
        remove_running_move(table, *group)?;
        table.moves.ended += 1;
    }
    for group in &change.reverse {
        reverse(table, *group)?;
    }
    change.renew.iter().try_for_each(|replica| renew(table, *replica))?;
    change.begin.iter().try_for_each(|waiting| begin(table, waiting))
}

/// Lists a new replica in place of `old`. As after the loss of a store, the group's leader then exchanges the voters.
fn renew(table: &mut ClusterTable, old: ReplicaId) -> Result<(), TableError> {
    if table.feature_level < RENEWAL_LEVEL {
        return Err(TableError::new("feature_level", "must be at least 5 to renew a replica: upgrade all hosts first"));
    }
    let found = table.grouping.placements.iter_mut().find_map(|(group, placement)| {
        let position = placement.replicas.iter().position(|replica| replica.replica == old)?;
        let has_majority_left = placement.state == GroupState::Active && placement.replicas.len() > 2;
        (has_majority_left && !table.moves.running.contains_key(group)).then_some((placement, position))
    });
    let rule = "must be one of at least three replicas of an active group that has no move";
    let (placement, position) = found.ok_or_else(|| TableError::new("renew_replicas", rule))?;
    let new = table.next_replica;
    table.next_replica = ReplicaId(new.0 + 1);
    placement.replicas[position].replica = new;
    placement.epoch = Epoch(placement.epoch.0 + 1);
    if placement.preferred_leader == old {
        placement.preferred_leader = new;
    }
    Ok(())
}

fn remove_running_move(table: &mut ClusterTable, group: GroupId) -> Result<Move, TableError> {
    table.moves.running.remove(&group).ok_or_else(|| TableError::new("group", format!("{} has no move", group.0)))
}

fn begin(table: &mut ClusterTable, waiting: &PendingReplicaMove) -> Result<(), MetaRefusal> {
    if table.moves.running.contains_key(&waiting.group) {
        return Err(TableError::new("group", format!("{} has a move already", waiting.group.0)).into());
    }
    let leaving = waiting.from.map(|node| find_replica_on_node(table, waiting.group, node)).transpose()?;
    let joining = match waiting.to {
        Some(node) => {
            let target = table.node(node).filter(|target| target.state == NodeState::Up);
            let store = target.ok_or_else(|| TableError::new("to_node_uuid", "must name a node that is up"))?.store;
            let replica = table.next_replica;
            table.next_replica = ReplicaId(replica.0 + 1);
            Some(Replica { replica, node, store })
        }
        None => None,
    };
    exchange(table, waiting.group, leaving, joining)
}

/// Reverses the group's running move: puts the leaving replica back into the replica list, and makes the new replica
/// leave instead.
fn reverse(table: &mut ClusterTable, group: GroupId) -> Result<(), MetaRefusal> {
    let running = remove_running_move(table, group)?;
    let leaving = running.to.map(|node| find_replica_on_node(table, group, node)).transpose()?;
    exchange(table, group, leaving, running.from)?;
    // Reversing the move has put the old replica back into the table. If that replica's host lost its store during the
    // move, the replica needs a new id.
    new_store::replace_lost_replicas_of_all_groups(table);
    Ok(())
}

fn find_replica_on_node(
    table: &ClusterTable,
    group: GroupId,
    node: conclave_types::NodeUuid,
) -> Result<Replica, TableError> {
    let listed = table.members(group).map(|(replica, _)| replica).find(|replica| replica.node == node);
    listed.ok_or_else(|| TableError::new("node_uuid", format!("{node} holds no replica of group {}", group.0)))
}

/// Removes `leaving` from the group's replica list and adds `joining`. Records this change as the group's running
/// replica move.
fn exchange(
    table: &mut ClusterTable,
    group: GroupId,
    leaving: Option<Replica>,
    joining: Option<Replica>,
) -> Result<(), MetaRefusal> {
    let change = |replicas: &mut Vec<Replica>| {
        replicas.retain(|replica| Some(*replica) != leaving);
        replicas.extend(joining);
    };
    match group {
        GroupId::META => change(&mut table.meta_replicas),
        _ => {
            let placement = table.grouping.placements.get_mut(&group).ok_or(MetaRefusal::UnknownGroup(group))?;
            if placement.state != GroupState::Active {
                return Err(TableError::new("group", format!("{} is being created or repaired", group.0)).into());
            }
            change(&mut placement.replicas);
            placement.epoch = Epoch(placement.epoch.0 + 1);
            if leaving.is_some_and(|leaving| leaving.replica == placement.preferred_leader)
                && let Some(first) = placement.replicas.first()
            {
                placement.preferred_leader = first.replica;
            }
        }
    }
    let began = table.revision.next();
    table.moves.running.insert(group, Move { from: leaving, to: joining.map(|replica| replica.node), began });
    Ok(())
}

#[cfg(test)]
pub(crate) mod tests {
    use conclave_types::{NodeUuid, ShardId};

    use super::*;
    use crate::apply::tests::{changed, founded};
    use crate::apply::{Applied, apply};
    use crate::command::MetaCommand;

    const GROUP: GroupId = GroupId(1);

    pub(crate) fn node(number: u8) -> NodeUuid {
        NodeUuid([number; 16])
    }

    fn register(number: u8, store: u32) -> MetaCommand {
        let address = format!("host-{number}:7000");
        MetaCommand::RegisterNode { node: node(number), address, zone: String::new(), store }
    }

    /// Returns the table of a cluster with `hosts` hosts and four active shards, at feature level 2. Hosts 1 to 3 hold
    /// all replicas.
    pub(crate) fn running_cluster_table(hosts: u8) -> ClusterTable {
        let activate = (0..4).map(|shard| MetaCommand::ActivateGroup { group: ShardId(shard).single_group() });
        let commands = activate.chain((4..=hosts).map(|number| register(number, 1)));
        let table = commands.fold(founded(), |table, command| changed(Some(&table), &command));
        ClusterTable { feature_level: FeatureLevel(2), ..table }
    }

    fn decided(table: &ClusterTable, decide: impl FnOnce(&mut ChangePlacement)) -> MetaCommand {
        let mut change = ChangePlacement::keeping(table);
        decide(&mut change);
        MetaCommand::ChangePlacement(Box::new(change))
    }

    fn begin(table: &ClusterTable, from: Option<u8>, to: Option<u8>) -> MetaCommand {
        decided(table, |change| {
            change.begin.push(PendingReplicaMove { group: GROUP, from: from.map(node), to: to.map(node) })
        })
    }

    fn ids(table: &ClusterTable) -> Vec<u64> {
        table.members(GROUP).map(|(replica, _)| replica.replica.0).collect()
    }

    #[test]
    fn replica_that_moves_away_counts_as_retired_only_after_the_move_ends() {
        let before = running_cluster_table(4);
        let moving = changed(Some(&before), &begin(&before, Some(2), Some(4)));
        assert_eq!(ids(&moving), [1_000, 1_002, 1_012]);
        assert_eq!((moving.grouping[0].epoch, moving.grouping[0].preferred_leader), (Epoch(2), ReplicaId(1_000)));
        assert_eq!(ClusterTable::decode(&moving.encode()).as_ref(), Ok(&moving));
        assert!(!moving.has_replica_left_group(GROUP, ReplicaId(1_001)));
        assert!(!before.has_replica_left_group(GROUP, ReplicaId(1_012)), "an old table does not know the new replica");
        assert_eq!((moving.replicas_held_by(node(2)), moving.replicas_held_by(node(4))), (5, 1));

        let ended = changed(Some(&moving), &decided(&moving, |change| change.end.push(GROUP)));
        assert!(ended.has_replica_left_group(GROUP, ReplicaId(1_001)));
        assert_eq!((ended.replicas_held_by(node(2)), ended.moves.ended), (4, 1));
    }

    #[test]
    fn decisions_from_an_outdated_table_change_nothing() {
        let before = running_cluster_table(4);
        let later = changed(Some(&before), &register(5, 1));
        assert_eq!(apply(Some(&later), &begin(&before, Some(2), Some(4))), Ok(Applied::Unchanged));
    }

    #[test]
    fn reversing_a_move_reuses_the_old_replica_id_unless_the_old_host_lost_its_store() {
        let before = running_cluster_table(4);
        let moving = changed(Some(&before), &begin(&before, Some(2), Some(4)));
        let reversed =
            |table: &ClusterTable| changed(Some(table), &decided(table, |change| change.reverse.push(GROUP)));
        let back = reversed(&moving);
        assert_eq!(ids(&back), [1_000, 1_002, 1_001]);
        assert_eq!(back.leaving_replica(GROUP).map(|leaving| leaving.replica), Some(ReplicaId(1_012)));

        let back = reversed(&changed(Some(&moving), &register(2, 7)));
        assert_eq!(ids(&back), [1_000, 1_002, 1_017]);
    }

    #[test]
    fn impossible_moves_are_refused() {
        let table = running_cluster_table(4);
        for (from, to) in [(Some(4), Some(1)), (Some(1), Some(2)), (Some(1), Some(1)), (None, Some(9))] {
            assert!(apply(Some(&table), &begin(&table, from, to)).is_err(), "{from:?} to {to:?}");
        }
        let moving = changed(Some(&table), &begin(&table, Some(2), Some(4)));
        assert!(apply(Some(&moving), &begin(&moving, Some(1), None)).is_err(), "one move per group");
    }

    #[test]
    fn host_with_a_new_store_cannot_register_while_a_shards_only_replica_is_moving_off_it() {
        let mut table = running_cluster_table(4);
        table.grouping[0].replicas.retain(|replica| replica.node == node(2));
        let moving = changed(Some(&table), &begin(&table, Some(2), Some(4)));
        assert!(matches!(apply(Some(&moving), &register(2, 7)), Err(MetaRefusal::OnlyReplica { .. })));
    }
}
