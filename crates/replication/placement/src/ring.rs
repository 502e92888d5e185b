//! Orders the nodes by preference for each group. Consistent hashing keeps the orders mostly unchanged when a node is
//! added or removed.
//!
//! This module works around three limits of the `hashring` crate:
//! - `hashring` has no virtual nodes or weights. This module adds 64 points to the hash ring for each unit of a node's
//!   weight.
//! - `hashring` hashes through Rust's `Hash` trait, whose output is not portable. The key types here write explicit
//!   bytes into a fixed hash function.
//! - If asked for as many replicas as the ring has points, `hashring` returns one of the points twice. This module asks
//!   for one replica fewer, which returns every point exactly once.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, Hash, Hasher};

use conclave_types::NodeUuid;

use crate::GroupIndex;
use hashring::HashRing;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

const POINTS_PER_WEIGHT: u32 = 64;

pub struct Ring {
    points: HashRing<Point, PortableHashBuilder>,
    nodes: usize,
}

impl Ring {
    /// Builds a consistent-hash ring from nodes and their weights. The order of `nodes` does not matter.
    pub fn new(nodes: impl IntoIterator<Item = (NodeUuid, u16)>) -> Ring {
        let mut points = BTreeSet::new();
        let mut names = BTreeSet::new();
        for (node, weight) in nodes {
            names.insert(node);
            points.extend((0..POINTS_PER_WEIGHT * u32::from(weight)).map(|index| Point { node, index }));
        }
        let mut ring = HashRing::with_hasher(PortableHashBuilder);
        // Add in sorted order, so that points with equal hashes are ordered the same on every machine.
        ring.batch_add(points.into_iter().collect());
        Ring { points: ring, nodes: names.len() }
    }

    /// Returns all nodes with a nonzero weight, the group's most preferred node first.
    pub fn candidates(&self, group: GroupIndex) -> Vec<NodeUuid> {
        let others = self.points.len().saturating_sub(1);
        let points = self.points.get_with_replicas(&GroupKey(group), others).unwrap_or_default();
        let mut seen = BTreeSet::new();
        let mut order = Vec::with_capacity(self.nodes);
        for point in points {
            if seen.insert(point.node) {
                order.push(point.node);
            }
        }
        order
    }
}

/// One node's points on the hash ring. Sorting nodes by [`RingPointsOfNode::distance`] gives the same order as
/// [`Ring::candidates`]. For a few nodes, sorting is much faster, because `candidates` walks the whole ring for each
/// group.
pub(crate) struct RingPointsOfNode {
    sorted_hashes: Vec<u64>,
}

impl RingPointsOfNode {
    pub(crate) fn new(node: NodeUuid, weight: u16) -> RingPointsOfNode {
        let points = (0..POINTS_PER_WEIGHT * u32::from(weight)).map(|index| Point { node, index });
        let mut sorted_hashes: Vec<u64> = points.map(|point| PortableHashBuilder.hash_one(point)).collect();
        sorted_hashes.sort_unstable();
        RingPointsOfNode { sorted_hashes }
    }

    /// Returns the distance along the consistent-hashing ring from the group's hash to this node's next point. A group
    /// prefers the node with the smallest distance.
    pub(crate) fn distance(&self, group: GroupIndex) -> u64 {
        let start = xxh3_64(&group.0.to_be_bytes());
        let next = self.sorted_hashes.partition_point(|hash| *hash < start);
        let hash = self.sorted_hashes.get(next).or(self.sorted_hashes.first());
        hash.map_or(u64::MAX, |hash| hash.wrapping_sub(start))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Point {
    node: NodeUuid,
    index: u32,
}

struct GroupKey(GroupIndex);

impl Hash for Point {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let mut bytes = [0; 20];
        bytes[..16].copy_from_slice(&self.node.0);
        bytes[16..].copy_from_slice(&self.index.to_be_bytes());
        state.write(&bytes);
    }
}

impl Hash for GroupKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(&self.0.0.to_be_bytes());
    }
}

#[derive(Clone)]
struct PortableHashBuilder;

impl BuildHasher for PortableHashBuilder {
    type Hasher = Xxh3;

    fn build_hasher(&self) -> Xxh3 {
        Xxh3::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u8) -> NodeUuid {
        NodeUuid([number; 16])
    }

    fn ring(numbers: impl IntoIterator<Item = u8>) -> Ring {
        Ring::new(numbers.into_iter().map(|number| (node(number), 1)))
    }

    #[test]
    fn ring_order_of_a_group_lists_every_node_once() {
        for count in 0..12 {
            for group in 0..64 {
                let order = ring(0..count).candidates(GroupIndex(group));
                assert_eq!(order.len(), usize::from(count));
                assert_eq!(order.iter().collect::<BTreeSet<_>>().len(), usize::from(count));
            }
        }
    }

    #[test]
    fn ring_order_does_not_depend_on_the_input_order_of_nodes() {
        let (up, down) = (ring(0..9), ring((0..9).rev()));
        assert!((0..256).all(|group| up.candidates(GroupIndex(group)) == down.candidates(GroupIndex(group))));
    }

    /// The order in which the hash ring ranks the nodes for a group must be the same in every release. If it changed,
    /// the first placement plan after an upgrade would move replicas.
    #[test]
    fn ring_order_matches_the_recorded_values() {
        let order = |group| ring(1..=5).candidates(GroupIndex(group)).iter().map(|node| node.0[0]).collect::<Vec<_>>();
        assert_eq!([order(0), order(1), order(127)], [vec![5, 1, 3, 4, 2], vec![5, 2, 3, 4, 1], vec![4, 3, 1, 5, 2]]);
    }

    #[test]
    fn nodes_sorted_by_distance_are_in_ring_order() {
        let mut nodes: Vec<_> = (1..=5).map(|number| (node(number), u16::from(number % 2 + 1))).collect();
        let ring = Ring::new(nodes.clone());
        for group in (0..64).map(GroupIndex) {
            nodes.sort_by_cached_key(|(node, weight)| RingPointsOfNode::new(*node, *weight).distance(group));
            assert_eq!(nodes.iter().map(|(node, _)| *node).collect::<Vec<_>>(), ring.candidates(group));
        }
    }

    #[test]
    fn removing_a_node_keeps_the_order_of_the_others() {
        let (before, after) = (ring(0..9), ring(0..8));
        for group in 0..256 {
            let mut order = before.candidates(GroupIndex(group));
            order.retain(|candidate| *candidate != node(8));
            assert_eq!(order, after.candidates(GroupIndex(group)));
        }
    }

    #[test]
    fn node_with_higher_weight_is_the_first_candidate_of_more_groups() {
        let ring = Ring::new([(node(1), 1), (node(2), 1), (node(3), 4)]);
        let first = (0..1_024).filter(|group| ring.candidates(GroupIndex(*group))[0] == node(3)).count();
        assert!((560..800).contains(&first), "{first}");
    }
}
