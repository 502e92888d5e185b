//! Tests the number of the metadata group's voters.

use conclave_types::FeatureLevel;

use super::*;

fn settled(level: FeatureLevel, zones: &[&str]) -> Model {
    let mut table = ClusterTable { feature_level: level, ..running_cluster_table(zones.len() as u8) };
    table.nodes.values_mut().zip(zones).for_each(|(node, zone)| node.zone = (*zone).into());
    let mut model = Model::new(table);
    model.settle();
    model
}

fn zones_of_voters(model: &Model) -> String {
    let mut zones: Vec<&str> = model.table.members(GroupId::META).map(|(_, node)| node.zone.as_str()).collect();
    zones.sort_unstable();
    zones.concat()
}

#[test]
fn group_grows_to_five_voters_at_level_5_unless_a_zone_would_get_their_majority() {
    for (level, zones, expected) in [
        (5, &["a"; 4][..], "aaa"),
        (4, &["a"; 5], "aaa"),
        (5, &["a"; 7], "aaaaa"),
        (5, &["a", "a", "a", "a", "b", "b", "c"], "aabbc"),
        (5, &["a", "a", "a", "a", "b", "c"], "abc"),
    ] {
        assert_eq!(zones_of_voters(&settled(FeatureLevel(level), zones)), expected, "{zones:?} at level {level}");
    }
}

#[test]
fn group_shrinks_so_that_every_drain_ends() {
    let mut model = settled(FeatureLevel(5), &[""; 6]);
    for (host, voters) in [(1, 5), (2, 3), (3, 3)] {
        model.drain(host);
        model.settle();
        assert_eq!((model.table.replicas_held_by(node(host)), model.table.meta_replicas.len()), (0, voters));
    }
}

#[test]
fn group_keeps_a_silent_voter_shrinks_once_it_is_lost_and_grows_when_it_returns() {
    let mut model = settled(FeatureLevel(5), &[""; 5]);
    for (away, voters) in [(Some(Duration::ZERO), 5), (Some(REPLACE_AFTER), 3), (None, 5)] {
        model.waits.away = away.map(|away| (node(2), away)).into_iter().collect();
        model.settle();
        assert_eq!(model.table.meta_replicas.len(), voters, "away for {away:?}");
    }
}
