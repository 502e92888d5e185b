//! Computes each node's fair share of the replicas or leaderships, and the maximum number that the node may hold.

/// Maximum load of a node, as a percentage of its fair share. The extra 15% lets a slightly overloaded node keep its
/// replicas.
const BOUND_PERCENT: usize = 115;

/// Returns the maximum number of replicas (or leaderships) that each node may hold when `wanted` of them are
/// distributed. No node may hold more than `most`.
///
/// A node's fair share is proportional to its weight. If a node's fair share exceeds `most`, its maximum load is
/// `most`, and the other nodes divide the excess. Any other node's maximum load is 1.15 times its fair share, rounded
/// up and capped at `most`. The maximum loads add up to at least `wanted`, unless `most` makes that impossible.
pub(super) fn bounds(weights: &[usize], wanted: usize, most: usize) -> Vec<usize> {
    let mut bounds: Vec<usize> = vec![0; weights.len()];
    let (mut left, mut sharing) = (wanted, weights.iter().sum::<usize>());
    let mut heaviest_first: Vec<usize> = (0..weights.len()).filter(|node| weights[*node] > 0).collect();
    heaviest_first.sort_by_key(|node| std::cmp::Reverse(weights[*node]));
    let mut nodes = heaviest_first.into_iter().peekable();
    while let Some(node) = nodes.next_if(|node| left * weights[*node] > most * sharing) {
        bounds[node] = most;
        left -= most;
        sharing -= weights[node];
    }
    for node in nodes {
        bounds[node] = (BOUND_PERCENT * left * weights[node]).div_ceil(100 * sharing).min(most);
    }
    bounds
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn nodes_of_equal_weight_have_equal_load_limits() {
        assert_eq!(bounds(&[1; 4], 3 * 128, 128), [111; 4]);
        assert_eq!(bounds(&[2; 3], 3 * 128, 128), [128; 3]);
    }

    #[test]
    fn replicas_that_a_high_weight_node_cannot_hold_go_to_the_other_nodes() {
        // There are 300 replicas of 100 groups. A node holds at most one replica per group, so the node of weight 10 is
        // capped at 100. The other three nodes share 200 replicas. Each may exceed its fair share by 15%, so it may
        // hold 200 / 3 * 1.15, rounded up to 77.
        assert_eq!(bounds(&[1, 10, 1, 1], 300, 100), [77, 100, 77, 77]);
    }

    #[test]
    fn node_with_zero_weight_has_a_load_limit_of_zero() {
        assert_eq!(bounds(&[0, 1], 10, 10), [0, 10]);
        assert_eq!(bounds(&[0], 10, 10), [0]);
    }

    proptest! {
        #[test]
        fn node_load_limits_add_up_to_at_least_the_number_of_replicas(
            weights in prop::collection::vec(1..20_usize, 1..12),
            most in 1..300_usize,
            replication in 1..6_usize,
        ) {
            let wanted = most * replication.min(weights.len());
            let bounds = bounds(&weights, wanted, most);
            prop_assert!(bounds.iter().sum::<usize>() >= wanted);
            prop_assert!(bounds.iter().all(|bound| *bound <= most));
        }
    }
}
