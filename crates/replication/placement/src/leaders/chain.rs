//! Finds a chain of transfers that evens out the leaders where no single transfer does.
//!
//! With about one group for each node, an idle node seldom has a replica of a group that the busiest node leads. It
//! then takes a group from a third node, which in turn takes one from the busiest.

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};

use super::{Choice, LeaderInput, LeaderTransfer, Node, Planner};

/// Maximum number of transfers in a chain. Each one pauses a group.
const MAX_CHAIN: usize = 8;

/// Returns the transfers of one chain, or none. They must run one after the other, and stop at the first failure: the
/// idle node comes first, so an interrupted chain only leaves another node idle.
pub fn plan_leader_chain(input: &LeaderInput) -> Vec<LeaderTransfer> {
    let planner = Planner::new(input);
    let nodes = &planner.nodes;
    let mut choices = planner.choices.clone();
    choices.sort_by_key(|choice| (choice.group, nodes[choice.to].uuid));
    let mut choices_of_node = vec![Vec::new(); nodes.len()];
    choices.into_iter().for_each(|choice| choices_of_node[choice.from].push(choice));

    let fewest = nodes.iter().filter(|node| !node.is_leaving).map(|node| node.shards).min().unwrap_or(0);
    let mut busy: Vec<usize> =
        (0..nodes.len()).filter(|node| nodes[*node].shards > fewest + planner.shard_tolerance).collect();
    busy.sort_by_key(|node| (Reverse(nodes[*node].shards), nodes[*node].uuid));
    let chain = busy.into_iter().find_map(|node| shortest_chain(&planner, &choices_of_node, node)).unwrap_or_default();
    chain.iter().rev().map(|choice| LeaderTransfer { group: choice.group, to: nodes[choice.to].uuid }).collect()
}

fn shortest_chain(planner: &Planner, choices_of_node: &[Vec<Choice>], first: usize) -> Option<Vec<Choice>> {
    let mut open = VecDeque::from([Vec::<Choice>::new()]);
    let mut reached = BTreeSet::new();
    while let Some(chain) = open.pop_front() {
        for choice in &choices_of_node[chain.last().map_or(first, |last| last.to)] {
            if chain.iter().any(|earlier| earlier.from == choice.to) {
                continue;
            }
            let longer = [chain.as_slice(), &[*choice]].concat();
            let evens_shards = gain(planner, &longer, |node| node.shards, |choice| choice.shards)
                >= i128::from(2 * choice.shards * planner.shard_tolerance);
            if evens_shards && gain(planner, &longer, |node| node.load, |choice| choice.load) >= 0 {
                return Some(longer);
            }
            if longer.len() < MAX_CHAIN && reached.insert((choice.to, choice.shards)) {
                open.push_back(longer);
            }
        }
    }
    None
}

/// Returns by how much the chain lowers the sum of the squares of a figure of the nodes.
fn gain(planner: &Planner, chain: &[Choice], of_node: fn(&Node) -> u64, of_group: fn(&Choice) -> u64) -> i128 {
    let gain_of_node = |node: usize, change: i128| {
        let before = i128::from(of_node(&planner.nodes[node]));
        before.pow(2) - (before + change).pow(2)
    };
    let (mut total, mut received) = (0, 0);
    for choice in chain {
        let given = i128::from(of_group(choice));
        total += gain_of_node(choice.from, received - given);
        received = given;
    }
    total + chain.last().map_or(0, |last| gain_of_node(last.to, received))
}
