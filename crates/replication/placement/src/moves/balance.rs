//! Evens out the nodes' numbers of shards, without worsening any group's spread over zones or overfilling a disk.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::layout::{Layout, Step, fullness};
use crate::GroupIndex;

/// Two nodes are balanced if their numbers of replicas per unit of weight differ by at most this percentage of the
/// cluster's mean.
const TOLERANCE_PERCENT: u64 = 5;

pub(super) fn balance(layout: &mut Layout) {
    let up: Vec<usize> = layout.up_nodes().collect();
    let replicas = up.iter().map(|node| layout.nodes[*node].replicas).sum();
    let weight = up.iter().map(|node| u64::from(layout.nodes[*node].weight)).sum();
    let initial: Vec<u64> = layout.nodes.iter().map(|node| node.initial_replicas).collect();
    let tolerance = fullness(replicas, weight) * TOLERANCE_PERCENT / 100;
    let mean_fill = layout.mean_fill();
    let mut balancer = Balancer { layout, up, tolerance, mean_fill, fewest: initial.clone(), most: initial };
    while balancer.sweep() {}
}

struct Balancer<'a> {
    layout: &'a mut Layout,
    up: Vec<usize>,
    /// Largest difference in fullness (replicas per unit of weight) at which two nodes still count as balanced.
    tolerance: u64,
    mean_fill: u64,
    /// For each node, its number of replicas if the caller executes only the balancing moves away from that node, and
    /// none to it. Only the first move of each group counts.
    fewest: Vec<u64>,
    /// For each node, the most replicas that it can end up with. That happens if the caller executes all planned
    /// balancing moves to that node, and none away from it. Only the first move of each group counts.
    most: Vec<u64>,
}

impl Balancer<'_> {
    /// Plans balancing moves until one list of candidate groups is used up. Returns true if it planned any move. In
    /// that case, call this method again, because the planned moves may have made further moves possible.
    fn sweep(&mut self) -> bool {
        let mut candidates = None;
        let mut has_planned = false;
        while let Some((group, from, to)) = self.next_move(&mut candidates) {
            if !self.layout.has_planned_move(group) {
                self.fewest[from] -= self.layout.size(group);
                self.most[to] += self.layout.size(group);
            }
            self.layout.apply(group, Step { from: Some(from), to: Some(to) });
            has_planned = true;
        }
        has_planned
    }

    /// Finds a replica move that improves the balance. Prefers the emptiest node as the target, and then the fullest
    /// node as the source.
    fn next_move(&self, candidates: &mut Option<Candidates>) -> Option<(GroupIndex, usize, usize)> {
        let layout = &*self.layout;
        let mut emptiest_first: Vec<_> = self.up.iter().map(|node| (layout.nodes[*node].fullness(), *node)).collect();
        emptiest_first.sort_unstable();
        for &(low, to) in &emptiest_first {
            for &(_, from) in emptiest_first.iter().rev().take_while(|(high, _)| *high > low + self.tolerance) {
                if !self.improves(1, (from, layout.nodes[from].replicas), (to, layout.nodes[to].replicas)) {
                    continue;
                }
                let queue = candidates.get_or_insert_with(|| Candidates::new(layout)).queue(layout, from, to);
                let mut groups = std::iter::from_fn(|| queue.pop()).map(|Reverse((_, group))| group);
                if let Some(group) = groups.find(|group| self.may_move(*group, from, to)) {
                    return Some((group, from, to));
                }
            }
        }
        None
    }

    /// True if, after a replica of `size` shards moves from `from` to `to`, `from` is still about as full as `to`. The
    /// slack lets groups of nearly equal size move like equal ones. Each pair is a node's index and its number of
    /// replicas before the move.
    fn improves(&self, size: u64, (from, giver_has): (usize, u64), (to, receiver_has): (usize, u64)) -> bool {
        let weight = |node: usize| u64::from(self.layout.nodes[node].weight);
        let moved = (3 * size).div_ceil(4);
        giver_has.saturating_sub(moved) * weight(to) >= (receiver_has + moved) * weight(from)
    }

    fn may_move(&self, group: GroupIndex, from: usize, to: usize) -> bool {
        let layout = &*self.layout;
        let (holders, size) = (layout.holders(group), layout.size(group));
        // The caller may execute a group's first planned move before the moves that were planned earlier for other
        // groups. Such a first move must therefore improve the balance with or without those other moves.
        let is_safe =
            layout.has_planned_move(group) || self.improves(size, (from, self.fewest[from]), (to, self.most[to]));
        is_safe
            && self.improves(size, (from, layout.nodes[from].replicas), (to, layout.nodes[to].replicas))
            && holders.contains(&from)
            && !holders.contains(&to)
            && layout.keeps_zone_spread(group, from, layout.nodes[to].zone)
            && layout.nodes[to].disk.is_none_or(|disk| disk.takes_for_balance(layout.bytes(group), self.mean_fill))
    }
}

/// Priority queue of groups that could move to one node. The group nearest to that node on the hash ring comes first.
type Queue = BinaryHeap<Reverse<(u64, GroupIndex)>>;

/// Caches the groups that could move between two nodes. With the cache, one balancing pass examines each group only
/// once per pair of nodes. Moves do not update the cache, so each group must be checked again before it moves.
struct Candidates {
    /// For each node, the groups that it holds.
    held: Vec<Vec<GroupIndex>>,
    /// For each source node and target zone, the groups that can move there without worsening their spread over zones.
    /// An empty list rules out all nodes of the target zone at once. This saves time when zones differ in size: their
    /// nodes can never be balanced, so the planner searches for moves between them again and again.
    to_zone: Vec<Vec<Option<Vec<GroupIndex>>>>,
    /// For each pair of source node and target node, the groups that the planner has not yet tried to move between
    /// them.
    to_node: Vec<Vec<Option<Queue>>>,
}

impl Candidates {
    fn new(layout: &Layout) -> Candidates {
        let nodes = layout.nodes.len();
        let mut held = vec![Vec::new(); nodes];
        for group in layout.group_ids() {
            layout.holders(group).iter().for_each(|node| held[*node].push(group));
        }
        let to_zone = vec![vec![None; layout.zone_count()]; nodes];
        Candidates { held, to_zone, to_node: vec![vec![None; nodes]; nodes] }
    }

    fn queue(&mut self, layout: &Layout, from: usize, to: usize) -> &mut Queue {
        self.to_node[from][to].get_or_insert_with(|| {
            let receiver = &layout.nodes[to];
            let allowed = self.to_zone[from][receiver.zone].get_or_insert_with(|| {
                let held = self.held[from].iter().copied();
                held.filter(|group| layout.keeps_zone_spread(*group, from, receiver.zone)).collect()
            });
            let missing = allowed.iter().filter(|group| !layout.holders(**group).contains(&to));
            missing.map(|group| Reverse((receiver.hash_ring_distance_to_group(*group), *group))).collect()
        })
    }
}
