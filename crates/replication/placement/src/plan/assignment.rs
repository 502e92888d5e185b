//! Assigns groups to nodes, with a maximum number of groups (the load bound) for each node.
//!
//! Greedy assignment can get stuck: every node with spare capacity may already hold the group that needs another node.
//! In that case [`Assignment::place`] makes room on a full node by moving other groups. It searches for the shortest
//! chain of moves that ends at a node with spare capacity (an augmenting path of a bipartite matching). The search
//! finds a node whenever the load bounds allow one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub(super) struct Assignment {
    groups: Vec<Vec<usize>>,
    load: Vec<usize>,
    bound: Vec<usize>,
}

/// Callback that returns the candidate nodes for a group, best first. Its arguments are:
/// - the nodes that hold the group now;
/// - the group;
/// - the node that the group would leave, if any.
pub(super) type Options<'a> = dyn Fn(&[usize], usize, Option<usize>) -> Vec<usize> + 'a;

/// A replica move that the search considers: `group` would leave the node `given_up`. The search stores each step in
/// its `reached` map, with the move's destination node as the key.
struct Step {
    group: usize,
    given_up: Option<usize>,
}

impl Assignment {
    pub(super) fn new(groups: usize, bound: Vec<usize>) -> Self {
        Assignment { groups: vec![Vec::new(); groups], load: vec![0; bound.len()], bound }
    }

    pub(super) fn nodes(&self, group: usize) -> &[usize] {
        &self.groups[group]
    }

    pub(super) fn load(&self, node: usize) -> usize {
        self.load[node]
    }

    pub(super) fn has_capacity(&self, node: usize) -> bool {
        self.load[node] < self.bound[node]
    }

    pub(super) fn add(&mut self, group: usize, node: usize) {
        self.groups[group].push(node);
        self.load[node] += 1;
    }

    pub(super) fn into_nodes_per_group(self) -> Vec<Vec<usize>> {
        self.groups
    }

    /// Assigns the group to one more node, moving other groups between nodes to make room if necessary. Returns false
    /// if no node can take the group.
    pub(super) fn place(&mut self, group: usize, options: &Options<'_>) -> bool {
        let mut reached: BTreeMap<usize, Step> = BTreeMap::new();
        let mut open = VecDeque::new();
        // Move each group at most once per search. The callback `options` checks each move in isolation, so two moves
        // of one group could together break a placement rule.
        let mut exchanged = BTreeSet::from([group]);
        let reach = |reached: &mut BTreeMap<usize, Step>, open: &mut VecDeque<usize>, group: usize, given_up| {
            for node in options(&self.groups[group], group, given_up) {
                reached.entry(node).or_insert_with(|| {
                    open.push_back(node);
                    Step { group, given_up }
                });
            }
        };
        reach(&mut reached, &mut open, group, None);
        while let Some(node) = open.pop_front() {
            if self.has_capacity(node) {
                self.exchange(node, reached);
                return true;
            }
            for (other, members) in self.groups.iter().enumerate() {
                if members.contains(&node) && exchanged.insert(other) {
                    reach(&mut reached, &mut open, other, Some(node));
                }
            }
        }
        false
    }

    /// Performs the chain of replica moves that the search found. The first move goes to the node `with_room`, which
    /// has spare capacity. Each move frees a place on its source node, and the next move fills that place. The last
    /// free place goes to the group that needed another node.
    fn exchange(&mut self, with_room: usize, mut reached: BTreeMap<usize, Step>) {
        self.load[with_room] += 1;
        let mut taken = with_room;
        while let Some(Step { group, given_up }) = reached.remove(&taken) {
            self.groups[group].push(taken);
            let Some(given_up) = given_up else { return };
            self.groups[group].retain(|node| *node != given_up);
            taken = given_up;
        }
    }
}
