//! Handles a node that registers with an empty store after losing its previous store.
//!
//! The replicas in the lost store had cast Raft votes and acknowledged log entries. An empty replica under the same id
//! would have forgotten both, which Raft does not allow. Each lost replica is therefore replaced by a replica with a
//! new id, at the same position in the group's replica list. The new replica gets its data from its peers. Raft
//! messages addressed to the old ids get no answer.
//!
//! A group that is still being created is an exception: its replica list does not change until the group is active,
//! which means that it has started. The reason is that hosts initialize the Raft group from that list. If
//! two hosts saw different lists, they would create two separate Raft groups. The group's lost replicas are therefore
//! replaced only when the group becomes active. Before that, the group acknowledges no write.

use std::collections::BTreeMap;

use conclave_types::{Epoch, GroupId, NodeUuid, ReplicaId};

use super::MetaRefusal;
use crate::table::{ClusterTable, GroupState, Node, Placement, Replica};

/// Records that `node` has lost its store (database) with the number `lost`. Replaces each replica that was in this
/// store by a new replica with a new id.
pub(super) fn replace_lost_replicas(
    table: &mut ClusterTable,
    node: NodeUuid,
    lost: u32,
    given: u32,
) -> Result<(), MetaRefusal> {
    if let Some(group) = find_group_with_sole_replica(table, node) {
        return Err(MetaRefusal::OnlyReplica { node, lost, group });
    }
    table.nodes.entry(node).and_modify(|known| known.store = given);
    replace_lost_replicas_of_all_groups(table);
    Ok(())
}

/// Assigns a new replica id to each replica in the cluster table whose store was lost. Skips groups that are still
/// being created.
pub(super) fn replace_lost_replicas_of_all_groups(table: &mut ClusterTable) {
    renew(&mut table.meta_replicas, &table.nodes, &mut table.next_replica);
    for group in table.grouping.placements.values_mut().filter(|group| group.state == GroupState::Active) {
        replace_lost_group_replicas(group, &table.nodes, &mut table.next_replica);
    }
}

/// Gives a new id to each of the group's replicas whose store was lost. If any id changed, increments the group's epoch
/// (the version of its replica assignment).
pub(super) fn replace_lost_group_replicas(
    group: &mut Placement,
    nodes: &BTreeMap<NodeUuid, Node>,
    next_replica: &mut ReplicaId,
) {
    let renewed = renew(&mut group.replicas, nodes, next_replica);
    if let Some(new) = renewed.get(&group.preferred_leader) {
        group.preferred_leader = *new;
    }
    if !renewed.is_empty() {
        group.epoch = Epoch(group.epoch.0 + 1);
    }
}

/// Gives new ids to the replicas whose store was lost. Returns a map from old id to new id.
fn renew(
    replicas: &mut [Replica],
    nodes: &BTreeMap<NodeUuid, Node>,
    next_replica: &mut ReplicaId,
) -> BTreeMap<ReplicaId, ReplicaId> {
    let mut renewed = BTreeMap::new();
    for replica in replicas {
        let Some(present) = nodes.get(&replica.node).map(|node| node.store) else { continue };
        if replica.store < present {
            renewed.insert(replica.replica, *next_replica);
            *replica = Replica { replica: *next_replica, node: replica.node, store: present };
            next_replica.0 += 1;
        }
    }
    renewed
}

/// Returns a group whose only replica is on `node`, if there is one.
fn find_group_with_sole_replica(table: &ClusterTable, node: NodeUuid) -> Option<GroupId> {
    let is_alone = |group: &GroupId| {
        table.members(*group).count() == 1 && table.replicas_that_must_run(*group).any(|replica| replica.node == node)
    };
    table.groups().find(is_alone)
}

#[cfg(test)]
mod tests {
    use conclave_types::ShardId;

    use super::*;
    use crate::apply::tests::{changed, founded};
    use crate::apply::{Applied, apply};
    use crate::command::MetaCommand;

    const LOST: NodeUuid = NodeUuid([2; 16]);

    fn register(store: u32) -> MetaCommand {
        MetaCommand::RegisterNode { node: LOST, address: "host-2:7000".into(), zone: String::new(), store }
    }

    /// Returns the sample cluster with all shards active.
    fn active() -> ClusterTable {
        (0..4).fold(founded(), |table, shard| {
            changed(Some(&table), &MetaCommand::ActivateGroup { group: ShardId(shard).single_group() })
        })
    }

    fn ids(replicas: &[Replica]) -> Vec<(u64, u32)> {
        replicas.iter().map(|replica| (replica.replica.0, replica.store)).collect()
    }

    #[test]
    fn lost_replicas_get_new_ids_and_keep_their_positions_in_the_replica_lists() {
        let before = active();
        assert_eq!(before.grouping[1].preferred_leader, ReplicaId(1_004), "the sample has the lost node lead");
        let after = changed(Some(&before), &register(2));
        assert_eq!(ids(&after.meta_replicas), [(1, 1), (1_012, 2), (3, 1)]);
        assert_eq!(ids(&after.grouping[0].replicas), [(1_000, 1), (1_013, 2), (1_002, 1)]);
        assert_eq!(ids(&after.grouping[3].replicas), [(1_009, 1), (1_016, 2), (1_011, 1)]);
        assert_eq!(after.grouping[1].preferred_leader, ReplicaId(1_014));
        assert!(after.grouping.placements.values().all(|shard| shard.epoch == Epoch(2)));
        assert_eq!((after.next_replica, after.node(LOST).unwrap().store), (ReplicaId(1_017), 2));
        assert_eq!(after.metadata_replica_on_node(LOST).unwrap().replica, ReplicaId(1_012));

        assert_eq!(apply(Some(&after), &register(2)), Ok(Applied::Unchanged), "once a store");
        let again = changed(Some(&after), &register(4));
        assert_eq!(ids(&again.grouping[0].replicas), [(1_000, 1), (1_018, 4), (1_002, 1)]);
        assert_eq!(again.grouping[0].epoch, Epoch(3));
    }

    #[test]
    fn registering_an_older_copy_of_a_store_is_refused_with_advice_on_how_to_recover() {
        let table = changed(Some(&active()), &register(3));
        let refused = apply(Some(&table), &register(2)).unwrap_err();
        assert_eq!(refused, MetaRefusal::OldStore { node: LOST, known: 3, given: 2 });
        let message = refused.to_string();
        assert!(message.contains("older copy") && message.contains("bring the newest folder back"), "{message}");
    }

    #[test]
    fn node_cannot_replace_a_lost_store_that_held_the_only_replica_of_a_group() {
        let mut table = active();
        table.grouping[2].replicas.retain(|replica| replica.node == LOST);
        table.grouping[2].preferred_leader = table.grouping[2].replicas[0].replica;
        let refused = apply(Some(&table), &register(2)).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "node 02020202020202020202020202020202 lost its store 1, which held the only replica of shard 2: nobody \
             can give it back; restore that store (the node's log says where it lies), or found a new cluster"
        );
        let mut table = active();
        table.meta_replicas.retain(|replica| replica.node == LOST);
        let refused = apply(Some(&table), &register(2)).unwrap_err();
        assert_eq!(refused, MetaRefusal::OnlyReplica { node: LOST, lost: 1, group: GroupId::META });
    }

    #[test]
    fn replica_in_a_lost_store_is_replaced_only_once_its_shard_is_activated() {
        let before = founded();
        let lost = changed(Some(&before), &register(2));
        assert_eq!(lost.grouping, before.grouping, "whoever gives the groups their members sees one list only");
        assert_eq!(ids(&lost.meta_replicas), [(1, 1), (1_012, 2), (3, 1)]);
        let begun = changed(Some(&lost), &MetaCommand::ActivateGroup { group: ShardId(1).single_group() });
        assert_eq!(ids(&begun.grouping[1].replicas), [(1_003, 1), (1_013, 2), (1_005, 1)]);
        assert_eq!((begun.grouping[1].epoch, begun.grouping[1].preferred_leader), (Epoch(2), ReplicaId(1_013)));
        assert_eq!(begun.grouping[0], before.grouping[0]);
        let again = MetaCommand::ActivateGroup { group: ShardId(1).single_group() };
        assert_eq!(apply(Some(&begun), &again), Ok(Applied::Unchanged));
    }
}
