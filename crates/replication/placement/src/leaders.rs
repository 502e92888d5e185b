//! Plans the transfers of leadership in a running cluster.
//!
//! A transfer briefly pauses a group's clients, so the planner ignores small imbalances between nodes. It has three
//! reasons for a transfer, the most urgent first:
//! 1. The leader's node is leaving.
//! 2. A node has much more load than another node, and transferring a busy group's leadership would reduce the
//!    difference.
//! 3. A node leads many more shards than another node, and the transfer does not increase their difference in load.
//!
//! When no single transfer helps, [`plan_leader_chain`] looks for several that do.
//!
//! The planner does not combine a node's load and the number of shards that it leads into one cost. With a combined
//! cost, a burst of load on one group would make that group's node give up the leadership of its idle groups. After the
//! burst, all those leaderships would move back.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use conclave_types::NodeUuid;

use crate::GroupIndex;

mod chain;

pub use chain::plan_leader_chain;

/// Load, in writes per second, that counts as noise. The planner subtracts this amount from every group's load. If
/// the planner instead just ignored loads below this amount, a load near the threshold would keep jumping between zero
/// and its full value.
const NOISE: u64 = 20;

/// Minimum improvement, in percent, that justifies transferring a leadership to balance load. The new leader's node
/// must end up with less load than the old leader's node had, by this percentage and by at least [`MIN_LOAD_MARGIN`]. A
/// transfer back needs the same improvement, so small fluctuations do not move a leadership back and forth.
const LOAD_MARGIN_PERCENT: u64 = 25;

/// Minimum gain, in writes per second, of a leadership transfer that balances load. The gain is the load of the
/// old leader's node before the transfer, minus the load of the new leader's node after it. The gain must exceed this
/// value.
const MIN_LOAD_MARGIN: u64 = 2 * NOISE;

/// Minimum load that a group needs before the planner transfers its leadership to balance load. The value is a
/// percentage of the mean load of all groups that the same node leads.
const MIN_RELIEF_PERCENT: u64 = 25;

/// Minimum gain of a transfer that balances shards, as a percentage of the mean number per node, and at least one.
/// The gain is the number that the old leader's node had, minus the number that the new leader's node gets to.
const SHARD_TOLERANCE_PERCENT: u64 = 15;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupWithLeader {
    pub group: GroupIndex,
    pub leader: NodeUuid,
    /// The other nodes that may take the group's leadership now.
    pub candidates: Vec<NodeUuid>,
    /// The group's number of shards.
    pub shards: u16,
    /// The group's load, in writes per second.
    pub load: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderInput {
    /// The groups that have a leader, in any order, each listed once.
    pub groups: Vec<GroupWithLeader>,
    /// Nodes that must transfer the leadership of all their groups, and must not become leader of any other.
    pub leaving: BTreeSet<NodeUuid>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderTransfer {
    pub group: GroupIndex,
    pub to: NodeUuid,
}

/// Returns at most `limit` transfers, most urgent first. The list names each group at most once.
pub fn plan_leader_transfers(input: &LeaderInput, limit: usize) -> Vec<LeaderTransfer> {
    let mut planner = Planner::new(input);
    let mut transfers = Vec::new();
    while transfers.len() < limit
        && let Some(choice) = planner
            .choose_transfer_from_leaving_node()
            .or_else(|| planner.choose_transfer_to_balance_load())
            .or_else(|| planner.choose_transfer_to_balance_shards())
    {
        planner.apply(choice);
        transfers.push(LeaderTransfer { group: choice.group, to: planner.nodes[choice.to].uuid });
    }
    transfers
}

struct Planner {
    nodes: Vec<Node>,
    /// The leadership transfers that the planner can still choose from.
    choices: Vec<Choice>,
    /// [`SHARD_TOLERANCE_PERCENT`] as a number of shards.
    shard_tolerance: u64,
}

/// A node, with the number of groups that it leads, their shards and their load. The figures include the transfers
/// planned so far.
struct Node {
    uuid: NodeUuid,
    is_leaving: bool,
    count: u64,
    shards: u64,
    load: u64,
}

/// A possible transfer of a group's leadership. `from` and `to` are indexes into [`Planner::nodes`].
#[derive(Clone, Copy)]
struct Choice {
    group: GroupIndex,
    from: usize,
    to: usize,
    shards: u64,
    /// The group's load in writes per second, minus [`NOISE`].
    load: u64,
}

impl Planner {
    fn new(input: &LeaderInput) -> Planner {
        let mut indexes = BTreeMap::new();
        let mut nodes = Vec::new();
        let mut index_of = |nodes: &mut Vec<Node>, uuid: NodeUuid| {
            *indexes.entry(uuid).or_insert_with(|| {
                nodes.push(Node { uuid, is_leaving: input.leaving.contains(&uuid), count: 0, shards: 0, load: 0 });
                nodes.len() - 1
            })
        };
        let groups: BTreeMap<GroupIndex, &GroupWithLeader> = input.groups.iter().map(|led| (led.group, led)).collect();
        let mut choices = Vec::new();
        for led in groups.values() {
            // Cap the load at `u32::MAX`, so that sums of loads cannot overflow.
            let load = led.load.saturating_sub(NOISE).min(u32::MAX.into());
            let from = index_of(&mut nodes, led.leader);
            let shards = u64::from(led.shards);
            nodes[from].count += 1;
            nodes[from].shards += shards;
            nodes[from].load += load;
            for uuid in led.candidates.iter().filter(|uuid| **uuid != led.leader && !input.leaving.contains(uuid)) {
                choices.push(Choice { group: led.group, from, to: index_of(&mut nodes, *uuid), shards, load });
            }
        }
        let staying = nodes.iter().filter(|node| !node.is_leaving).count().max(1) as u64;
        let shards: u64 = nodes.iter().map(|node| node.shards).sum();
        let shard_tolerance = (shards * SHARD_TOLERANCE_PERCENT / (100 * staying)).max(1);
        Planner { nodes, choices, shard_tolerance }
    }

    /// Chooses a leadership transfer for the busiest group whose leader is on a node that is leaving the cluster. If
    /// that group's load exceeds `NOISE`, the leadership goes to the eligible node with the least load. Otherwise it
    /// goes to the eligible node that leads the fewest shards.
    fn choose_transfer_from_leaving_node(&self) -> Option<Choice> {
        self.best(|Choice { load, .. }, from, to| {
            let receiver = if load > 0 { (to.load, to.shards) } else { (to.shards, to.load) };
            from.is_leaving.then_some((Reverse(load), receiver))
        })
    }

    /// Chooses the leadership transfer that balances the load best, measured by how much it lowers the sum of the
    /// nodes' squared loads.
    fn choose_transfer_to_balance_load(&self) -> Option<Choice> {
        self.best(|Choice { load, .. }, from, to| {
            let margin = from.load.checked_sub(to.load + load)?;
            let is_clear = margin > MIN_LOAD_MARGIN.max(from.load * LOAD_MARGIN_PERCENT / 100);
            let is_worthwhile = load >= NOISE / 2 && load * 100 >= from.load * MIN_RELIEF_PERCENT / from.count;
            (is_clear && is_worthwhile).then(|| (Reverse(u128::from(load) * u128::from(margin)), to.shards))
        })
    }

    /// Chooses the leadership transfer that lowers the sum of the nodes' squared numbers of shards most. Prefers idle
    /// groups.
    fn choose_transfer_to_balance_shards(&self) -> Option<Choice> {
        self.best(|Choice { shards, load, .. }, from, to| {
            let gain = from.shards.checked_sub(to.shards + shards).filter(|gain| *gain >= self.shard_tolerance)?;
            (load == 0 || to.load + load < from.load).then_some((load > 0, Reverse(shards * gain), load))
        })
    }

    /// Returns the possible leadership transfer with the lowest rank. `rank` gets the transfer, the current
    /// leader's node and the new leader's node, and returns `None` to reject the transfer. Ties go to the lowest group
    /// id, and then to the lowest uuid of the new leader's node.
    fn best<R: Ord>(&self, rank: impl Fn(Choice, &Node, &Node) -> Option<R>) -> Option<Choice> {
        let ranked = self.choices.iter().filter_map(|choice| {
            let to = &self.nodes[choice.to];
            Some(((rank(*choice, &self.nodes[choice.from], to)?, choice.group, to.uuid), choice))
        });
        ranked.min_by(|(left, _), (right, _)| left.cmp(right)).map(|(_, choice)| *choice)
    }

    fn apply(&mut self, choice: Choice) {
        self.nodes[choice.from].count -= 1;
        self.nodes[choice.from].shards -= choice.shards;
        self.nodes[choice.from].load -= choice.load;
        self.nodes[choice.to].count += 1;
        self.nodes[choice.to].shards += choice.shards;
        self.nodes[choice.to].load += choice.load;
        self.choices.retain(|other| other.group != choice.group);
    }
}

#[cfg(test)]
mod tests;
