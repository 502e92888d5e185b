//! Assigns shards to nodes, with a load bound for each node.
//!
//! Greedy assignment can get stuck, because all nodes with spare capacity may already hold the shard.
//! [`Assignment::place`] then searches for the shortest chain of exchanges that ends at a node with spare capacity (an
//! augmenting path of a bipartite matching). So it finds a node whenever the bounds allow one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub(super) struct Assignment {
    shards: Vec<Vec<usize>>,
    load: Vec<usize>,
    bound: Vec<usize>,
}

/// Returns the candidate nodes for a shard, best first. The arguments are the shard's current nodes, the shard, and the
/// node that the shard would leave, if any.
pub(super) type Options<'a> = dyn Fn(&[usize], usize, Option<usize>) -> Vec<usize> + 'a;

/// One move in a chain of exchanges: `shard` would leave node `given_up` for the node that the search has reached.
struct Step {
    shard: usize,
    given_up: Option<usize>,
}

impl Assignment {
    pub(super) fn new(shards: usize, bound: Vec<usize>) -> Self {
        Assignment { shards: vec![Vec::new(); shards], load: vec![0; bound.len()], bound }
    }

    pub(super) fn nodes(&self, shard: usize) -> &[usize] {
        &self.shards[shard]
    }

    pub(super) fn load(&self, node: usize) -> usize {
        self.load[node]
    }

    pub(super) fn has_capacity(&self, node: usize) -> bool {
        self.load[node] < self.bound[node]
    }

    pub(super) fn add(&mut self, shard: usize, node: usize) {
        self.shards[shard].push(node);
        self.load[node] += 1;
    }

    pub(super) fn into_shards(self) -> Vec<Vec<usize>> {
        self.shards
    }

    /// Adds one node to the shard, moving other shards if necessary. Returns false if that is impossible.
    pub(super) fn place(&mut self, shard: usize, options: &Options<'_>) -> bool {
        let mut reached: BTreeMap<usize, Step> = BTreeMap::new();
        let mut open = VecDeque::new();
        // Move each shard at most once in a chain of exchanges. Two moves of one shard might each be valid alone but
        // not together.
        let mut exchanged = BTreeSet::from([shard]);
        let reach = |reached: &mut BTreeMap<usize, Step>, open: &mut VecDeque<usize>, shard: usize, given_up| {
            for node in options(&self.shards[shard], shard, given_up) {
                reached.entry(node).or_insert_with(|| {
                    open.push_back(node);
                    Step { shard, given_up }
                });
            }
        };
        reach(&mut reached, &mut open, shard, None);
        while let Some(node) = open.pop_front() {
            if self.has_capacity(node) {
                self.exchange(node, reached);
                return true;
            }
            for other in 0..self.shards.len() {
                if self.shards[other].contains(&node) && exchanged.insert(other) {
                    reach(&mut reached, &mut open, other, Some(node));
                }
            }
        }
        false
    }

    /// Applies the chain of moves, from the node with spare capacity back to the shard that needed a node.
    fn exchange(&mut self, with_room: usize, mut reached: BTreeMap<usize, Step>) {
        self.load[with_room] += 1;
        let mut taken = with_room;
        while let Some(Step { shard, given_up }) = reached.remove(&taken) {
            self.shards[shard].push(taken);
            let Some(given_up) = given_up else { return };
            self.shards[shard].retain(|node| *node != given_up);
            taken = given_up;
        }
    }
}
