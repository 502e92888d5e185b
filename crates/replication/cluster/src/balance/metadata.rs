//! Decides how many voters the metadata group should have.

use std::collections::BTreeMap;

use conclave_placement::Urgency;
use conclave_types::FeatureLevel;

use super::health::Health;
use super::space::Disks;
use crate::table::{Node, NodeState};

/// Level from which the group grows. Below it, only a cluster with five founders has five voters.
const GROWTH_LEVEL: FeatureLevel = FeatureLevel(5);
/// Number of voters with which the group survives the loss of two hosts.
const LARGE: usize = 5;
const SMALL: usize = 3;

/// Returns five if there are hosts for them, and otherwise at most three.
pub(super) fn wanted_voters(health: &Health<'_>, disks: &Disks) -> usize {
    let (table, present) = (health.table, health.table.meta_replicas.len());
    let up = || table.nodes.values().filter(|node| node.state == NodeState::Up);
    // A silent voter counts until it is lost, so that a restart changes nothing.
    let can_vote = |node: &&Node| match table.metadata_replica_on_node(node.node) {
        Some(_) => !table.moves.lost.contains(&node.node),
        None => {
            let has_room = disks.get(&node.node).is_none_or(|disk| disk.has_room(0, Urgency::Soon));
            has_room && health.answers(node.node) && !health.avoided.contains(&node.node)
        }
    };
    let mut hosts_of_zone = BTreeMap::<&str, usize>::new();
    up().filter(can_vote).for_each(|node| *hosts_of_zone.entry(&node.zone).or_default() += 1);
    // Three voters in three zones survive the loss of a zone. Five do so only if no zone has three of them.
    let most_in_zone = if hosts_of_zone.len() >= SMALL { LARGE / 2 } else { LARGE };
    let possible: usize = hosts_of_zone.values().map(|hosts| most_in_zone.min(*hosts)).sum();
    match possible >= LARGE && (table.feature_level >= GROWTH_LEVEL || present >= LARGE) {
        true => LARGE,
        false => present.max(table.replication).min(SMALL).min(up().count()),
    }
}
