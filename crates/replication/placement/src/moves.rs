//! Plans the moves of replicas in a running cluster.
//!
//! The planner lowers these numbers, the most urgent first:
//! 1. The number of replicas on leaving nodes.
//! 2. The number of missing and surplus replicas.
//! 3. The number of replicas on full disks.
//! 4. The number of pairs of replicas that belong to one group and share a zone.
//! 5. The number of replicas on filling disks.
//! 6. The fill of the disks whose replicas take much more of them than the mean.
//! 7. The imbalance: the sum, over all nodes that are up, of the squared number of replicas divided by the weight.
//!    Here a replica counts once for each shard of its group.
//!
//! No move takes a [disk](crate::disk) below its reserve, whichever other moves of the plan are executed.
//!
//! Every move lowers one of these numbers, and never raises a number that comes earlier in the list. This also
//! holds if the caller executes only part of a plan, by picking some groups and making only the first move of each. So
//! a caller that alternates between planning and moving never returns to an earlier placement, and finally gets an
//! empty plan. This assumes that the nodes and the sizes stay the same. The first two kinds of moves may use a disk's
//! margin, and the third half of it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use conclave_types::NodeUuid;

use crate::GroupIndex;
use crate::disk::{Disk, Urgency};
use crate::plan::{NodeState, PlanNode};

mod balance;
mod layout;
mod space;

use layout::{Layout, Step};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MovePlannerInput {
    /// The cluster's nodes in any order, each listed once. A weight of 0 counts as 1.
    pub nodes: Vec<PlanNode>,
    /// Target number of replicas per group. A target of 0 counts as 1, so that no group loses its last replica.
    pub replication: usize,
    /// The nodes that hold each group, indexed by [`GroupIndex`]. A node that appears here but not in `nodes` is treated as
    /// leaving the cluster. Its replica of a group moves before that group's replicas on other leaving nodes.
    pub groups: Vec<Vec<NodeUuid>>,
    /// The number of shards of each group. A missing size, or 0, counts as 1.
    pub sizes: Vec<u16>,
    /// The size of one replica of each group. A missing size counts as 0.
    pub bytes: Vec<u64>,
    /// The disks of the nodes. A node without one has space for everything.
    pub disks: BTreeMap<NodeUuid, Disk>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlannedMove {
    pub group: GroupIndex,
    /// The node that loses its replica. `None` if the group only gains a replica.
    pub from: Option<NodeUuid>,
    /// The node that gets a replica. `None` if the group only loses a replica.
    pub to: Option<NodeUuid>,
}

/// Returns the replica moves that the cluster needs, most urgent first. The list is empty only if no replica needs to
/// move, or no disk has space for those that do.
///
/// The list may name a group more than once, and a group's moves must be executed in order. Moves of different groups
/// are independent, so the caller may skip all moves of any group.
///
/// Executing the whole list restores the number of replicas and their spread over zones. The nodes' loads may still be
/// slightly uneven afterwards, because the list omits some balancing moves. A move is omitted if it could worsen the
/// balance when the caller skips the moves of other groups. The next plan contains the omitted moves.
pub fn plan_moves(input: &MovePlannerInput) -> Vec<PlannedMove> {
    let replication = input.replication.max(1);
    let mut layout = Layout::new(input);
    let mut moves = Vec::new();
    let mut append = |layout: &mut Layout| moves.extend(interleave(layout.take_moves()));

    move_until_done(&mut layout, |layout, group| move_replica_off_leaving_node(layout, group, replication));
    append(&mut layout);
    move_until_done(&mut layout, |layout, group| step_towards_target_replica_count(layout, group, replication));
    append(&mut layout);
    space::relieve_full_disks(&mut layout);
    append(&mut layout);
    if all_staying_nodes_have_zones(&input.nodes) {
        move_until_done(&mut layout, spread_over_zones);
        append(&mut layout);
    }
    space::relieve_filling_disks(&mut layout);
    append(&mut layout);
    space::even_out_fills(&mut layout);
    append(&mut layout);
    balance::balance(&mut layout);
    append(&mut layout);
    moves
}

/// Calls `next_step` for each group in turn, and applies the returned step to `layout`. Repeats until no group has a
/// step left.
fn move_until_done(layout: &mut Layout, next_step: impl Fn(&Layout, GroupIndex) -> Option<Step>) {
    let mut unfinished: Vec<GroupIndex> = layout.group_ids().collect();
    while !unfinished.is_empty() {
        unfinished.retain(|group| next_step(layout, *group).map(|step| layout.apply(*group, step)).is_some());
    }
}

fn move_replica_off_leaving_node(layout: &Layout, group: GroupIndex, replication: usize) -> Option<Step> {
    // Vacate first a node that is missing from the planner's input. Such nodes count as leaving and have the highest
    // indexes, so `max` picks one of them if there is any.
    let from = layout.holders_in_state(group, NodeState::Leaving).max()?;
    let to = match layout.holders(group).len() > replication {
        true => None,
        false => Some(best_node_for_new_replica(layout, group, None, Urgency::Required)?),
    };
    Some(Step { from: Some(from), to })
}

fn step_towards_target_replica_count(layout: &Layout, group: GroupIndex, replication: usize) -> Option<Step> {
    match layout.holders(group).len() {
        count if count < replication => {
            Some(Step { from: None, to: Some(best_node_for_new_replica(layout, group, None, Urgency::Required)?) })
        }
        count if count > replication => Some(Step { from: Some(node_to_lose_replica(layout, group)?), to: None }),
        _ => None,
    }
}

/// Moves a replica from the group's most used zone to a zone that has at least two replicas fewer.
fn spread_over_zones(layout: &Layout, group: GroupIndex) -> Option<Step> {
    let in_same_zone = |node: usize| layout.replicas_in_zone(group, layout.nodes[node].zone);
    let most = layout.holders_in_state(group, NodeState::Up).map(in_same_zone).max().filter(|most| *most > 1)?;
    let is_better = |zone: usize| {
        layout.replicas_in_zone(group, zone) + 1 < most && layout.zone_has_node_without_group(group, zone)
    };
    if !(0..layout.zone_count()).any(is_better) {
        return None;
    }
    let to = best_node_for_new_replica(layout, group, None, Urgency::Soon)?;
    is_better(layout.nodes[to].zone).then_some(Step { from: Some(node_to_lose_replica(layout, group)?), to: Some(to) })
}

/// True if every node has a zone. Some nodes lack one during a rolling upgrade that introduces zones. Nodes that are
/// leaving the cluster are ignored, because a lost node may never report its zone.
fn all_staying_nodes_have_zones(nodes: &[PlanNode]) -> bool {
    nodes.iter().all(|node| node.state == NodeState::Leaving || !node.zone.is_empty())
}

/// Chooses a node with space for a new replica, which may replace the one on the node `replaced` that is up. Prefers a
/// disk that will not be filling, then the zone with the fewest replicas of the group, then a disk that stays within
/// its share of the bytes, then the node with the fewest shards. The hash ring breaks ties.
fn best_node_for_new_replica(
    layout: &Layout,
    group: GroupIndex,
    replaced: Option<usize>,
    urgency: Urgency,
) -> Option<usize> {
    let (bytes, mean_fill) = (layout.bytes(group), layout.mean_fill());
    let vacated_zone = replaced.map(|node| layout.nodes[node].zone);
    let free = layout.up_nodes_without(group).filter(|node| layout.nodes[*node].has_room(bytes, urgency));
    let rank = |node: usize| {
        let node = &layout.nodes[node];
        (
            !node.has_room(bytes, Urgency::Soon),
            layout.replicas_in_zone(group, node.zone) - usize::from(vacated_zone == Some(node.zone)),
            node.disk.map_or(0, |disk| disk.excess_with(bytes, mean_fill)),
            node.fullness_with_replica_count(node.replicas + layout.size(group)),
        )
    };
    nodes_with_lowest_rank(free, rank).min_by_key(|node| layout.nodes[*node].hash_ring_distance_to_group(group))
}

/// Chooses the node whose replica of the group moves away. Prefers the zone with the most replicas of the group, then
/// a filling disk, then the node with the most shards, then the node farthest from the group on the hash ring.
fn node_to_lose_replica(layout: &Layout, group: GroupIndex) -> Option<usize> {
    let rank = |node: usize| {
        let node = &layout.nodes[node];
        let is_filling = node.disk.is_some_and(|disk| disk.is_filling());
        Reverse((layout.replicas_in_zone(group, node.zone), is_filling, node.fullness()))
    };
    let holders = layout.holders_in_state(group, NodeState::Up);
    nodes_with_lowest_rank(holders, rank).max_by_key(|node| layout.nodes[*node].hash_ring_distance_to_group(group))
}

/// Returns all nodes for which the function `rank` gives the lowest value.
fn nodes_with_lowest_rank<R: Ord + Copy>(
    nodes: impl Iterator<Item = usize>,
    rank: impl Fn(usize) -> R,
) -> impl Iterator<Item = usize> {
    let ranked: Vec<(R, usize)> = nodes.map(|node| (rank(node), node)).collect();
    let lowest = ranked.iter().map(|(rank, _)| *rank).min();
    ranked.into_iter().filter(move |(rank, _)| Some(*rank) == lowest).map(|(_, node)| node)
}

/// Reorders replica moves of equal urgency so that their destination nodes alternate. The moves of each group keep
/// their order.
fn interleave(moves: Vec<PlannedMove>) -> impl Iterator<Item = PlannedMove> {
    let mut moves_of_group = BTreeMap::<GroupIndex, usize>::new();
    let mut turns_of_node = BTreeMap::<(usize, Option<NodeUuid>), usize>::new();
    let position = |planned: PlannedMove| {
        let round = moves_of_group.entry(planned.group).or_default();
        *round += 1;
        let turn = turns_of_node.entry((*round, planned.to)).or_default();
        *turn += 1;
        ((*round, *turn), planned)
    };
    let mut positioned: Vec<_> = moves.into_iter().map(position).collect();
    positioned.sort_by_key(|(position, _)| *position);
    positioned.into_iter().map(|(_, planned)| planned)
}

#[cfg(test)]
mod tests;
