use std::collections::BTreeMap;

use conclave_proto::internal::v1::{GetHostStatusResponse, GroupReport, ShardStatus, VoterSet};
use conclave_raft::{Decision, Owner, Reassignment, Verdict};
use conclave_types::{FeatureLevel, Generation, ReplicaId, ShardId};

use super::*;
use crate::apply::moves::tests::{node, running_cluster_table};
use crate::apply::tests::changed;
use crate::apply::{Applied, apply};
use crate::table::{GroupState, Move, Replica};

const NOW: Timestamp = Timestamp(1_800_000_000_000);
const SHARD: ShardId = ShardId(0);
/// The group of [`SHARD`].
const GROUP: GroupId = GroupId(1);
const SHARED: GroupId = GroupId::FIRST_SHARED;

fn replicas(table: &mut ClusterTable, hosts: &[u8]) -> Vec<Replica> {
    hosts.iter().map(|host| crate::apply::repair::new_replica(table, node(*host)).unwrap()).collect()
}

/// Puts a group on `hosts`, and creates it if it is the next shared one.
fn place(table: &mut ClusterTable, group: GroupId, hosts: &[u8]) {
    if table.placement(group).is_none() {
        assert_eq!(table.grouping.add_shared_group(table.grouping[1].clone()), Ok(group));
    }
    let replicas = replicas(table, hosts);
    table.grouping.placements.get_mut(&group).unwrap().relist(replicas);
}

/// Returns a cluster of six. [`GROUP`] is on hosts 3 to 5, and the other groups are on hosts 1 to 3.
fn cluster() -> ClusterTable {
    let mut table = running_cluster_table(6);
    place(&mut table, GROUP, &[3, 4, 5]);
    table
}

/// Returns the answers of all but the `silent` hosts, whose replicas are exactly those of `table`.
fn survey(table: &ClusterTable, silent: &[u8]) -> Survey {
    let mut survey = Survey { table: table.clone(), reports: BTreeMap::new(), owners: BTreeMap::new() };
    for host in table.nodes_not_removed().filter(|host| !silent.contains(&host.node.0[0])) {
        let status = |group: GroupId| {
            let own = table.replicas_that_must_run(group).find(|replica| replica.node == host.node)?;
            let voters = table.members(group).map(|(replica, _)| replica.replica.0).collect();
            let (replica_id, applied_index) = (own.replica.0, Some(9));
            Some(ShardStatus { replica_id, voters, applied_index, leading: true, ..Default::default() })
        };
        let groups = table.placements().filter_map(|(group, _)| {
            Some(GroupReport { group: group.0.into(), replica: Some(status(group)?), ..Default::default() })
        });
        let (groups, metadata) = (groups.collect(), status(GroupId::META));
        survey.reports.insert(host.node, GetHostStatusResponse { groups, metadata, store: 1, ..Default::default() });
        survey.owners.insert(host.node, BTreeMap::new());
    }
    survey
}

fn report(survey: &mut Survey, host: u8, group: GroupId) -> &mut GroupReport {
    let groups = &mut survey.reports.get_mut(&node(host)).unwrap().groups;
    groups.iter_mut().find(|report| report.group == u32::from(group.0)).unwrap()
}

fn status(survey: &mut Survey, host: u8, group: GroupId) -> &mut ShardStatus {
    report(survey, host, group).replica.as_mut().unwrap()
}

fn plan(survey: &Survey, lost: &[u8]) -> Result<Plan, RepairError> {
    survey.plan(&lost.iter().copied().map(node).collect())
}

fn repaired(survey: &Survey, lost: &[u8]) -> ClusterTable {
    let plan = plan(survey, lost).unwrap();
    let command = MetaCommand::GiveUpNodes(Box::new(plan.command.clone()));
    assert_eq!(MetaCommand::decode(&command.encode()).as_ref(), Ok(&command));
    let table = match plan.metadata_heir {
        Some(heir) => metadata::repaired_table(&plan, heir, NOW).unwrap(),
        None => changed(Some(&survey.table), &command),
    };
    assert_eq!(ClusterTable::decode(&table.encode()).as_ref(), Ok(&table));
    assert_eq!(apply(Some(&table), &command), Ok(Applied::Unchanged));
    table
}

fn hosts(table: &ClusterTable, group: GroupId) -> Vec<u8> {
    table.members(group).map(|(replica, _)| replica.node.0[0]).collect()
}

fn heir(table: &ClusterTable, group: GroupId) -> Option<Replica> {
    table.placement(group)?.heir()
}

#[test]
fn group_continues_under_a_new_id_and_its_survivor_is_kept_until_the_heir_has_led() {
    let before = cluster();
    let table = repaired(&survey(&before, &[4, 5]), &[4, 5]);
    let (heir, survivor) = (heir(&table, GROUP).unwrap(), before.grouping[0].replicas[0]);
    assert_eq!((heir.node, heir.replica), (node(3), before.next_replica));
    assert_eq!((&table.grouping[1], table.feature_level), (&before.grouping[1], FeatureLevel(5)));
    assert_eq!((table.nodes[&node(4)].state, table.nodes[&node(4)].store), (NodeState::Gone, 2));
    assert!(!table.has_replica_left_group(GROUP, survivor.replica));

    let finish = |replica: Replica| MetaCommand::FinishRepair { group: GROUP, replica: replica.replica };
    for early in [finish(survivor), MetaCommand::ActivateGroup { group: GROUP }] {
        assert_eq!(apply(Some(&table), &early), Ok(Applied::Unchanged), "{early:?}");
    }
    let table = changed(Some(&table), &finish(heir));
    assert!(table.grouping[0].state == GroupState::Active && table.has_replica_left_group(GROUP, survivor.replica));
}

#[test]
fn repair_is_refused_unless_exactly_the_lost_hosts_are_silent_and_the_others_support_it() {
    let refusal = |silent: &[u8]| plan(&survey(&cluster(), silent), &[4, 5]).unwrap_err();
    assert_eq!(refusal(&[4]), RepairError::Answers("host-5:7000".into()));
    assert_eq!(refusal(&[4, 5, 6]), RepairError::Silent("host-6:7000".into()));
    let mut survey = survey(&cluster(), &[4, 5]);
    survey.owners.remove(&node(6));
    assert_eq!(plan(&survey, &[4, 5]).unwrap_err(), RepairError::TooOld("host-6:7000".into()));
}

#[test]
fn survivor_with_the_newest_last_entry_is_chosen_over_one_with_a_longer_log() {
    let mut table = cluster();
    place(&mut table, GROUP, &[2, 3, 4, 5]);
    for (best, other) in [(2, 3), (3, 2)] {
        let mut survey = survey(&table, &[4, 5]);
        status(&mut survey, best, GROUP).last_term = 2;
        status(&mut survey, other, GROUP).last_index = Some(500);
        assert_eq!(hosts(&repaired(&survey, &[4, 5]), GROUP), [best]);
    }
}

#[test]
fn outage_counts_voters_in_each_half_of_a_joint_change_and_not_empty_replicas() {
    let table = cluster();
    let ids: Vec<u64> = table.grouping[0].replicas.iter().map(|replica| replica.replica.0).collect();
    let mut joint = survey(&table, &[4]);
    assert_eq!(outage(&table, &joint.reports), None);
    for host in [3, 5] {
        status(&mut joint, host, GROUP).joint_voters =
            [&ids[..2], &ids].map(|set| VoterSet { voters: set.into() }).into();
    }
    let advice = outage(&table, &joint.reports).unwrap().to_string();
    assert!(advice.starts_with("shard 0 has no majority") && advice.ends_with("remove host-4:7000`"), "{advice}");

    let mut rebuilt = survey(&table, &[]);
    status(&mut rebuilt, 3, GROUP).voters = vec![ids[0], 7, 8];
    for host in [4, 5] {
        status(&mut rebuilt, host, GROUP).voters.clear();
    }
    assert_eq!(Vec::from_iter(outage(&table, &rebuilt.reports).unwrap().hosts), ["host-4:7000", "host-5:7000"]);
}

#[test]
fn group_with_a_majority_keeps_every_other_replica_of_an_unfinished_move() {
    let mut table = cluster();
    let (moving, from) = (GroupId(2), table.grouping[1].replicas.remove(0));
    let to = replicas(&mut table, &[4]);
    table.grouping[1].replicas.extend(to);
    table.moves.running.insert(moving, Move { from: Some(from), to: Some(node(4)), began: table.revision });
    let table = repaired(&survey(&table, &[4, 5]), &[4, 5]);
    assert_eq!((hosts(&table, moving), heir(&table, moving)), (vec![2, 3, 1], None));
    assert!(table.moves.running.is_empty() && !table.has_replica_left_group(moving, from.replica));
}

#[test]
fn shards_without_a_survivor_need_their_own_consent() {
    let mut table = cluster();
    place(&mut table, GROUP, &[4, 5, 6]);
    let survey = survey(&table, &[4, 5, 6]);
    let plan = plan(&survey, &[4, 5, 6]).unwrap();
    let consent = Consent { lost: plan.command.lost.clone(), accepts_missing_shards: false, now: NOW };
    assert_eq!(plan.check(&consent), Err(RepairError::MissingShards(1)));
    assert_eq!(plan.check(&Consent { accepts_missing_shards: true, ..consent }), Ok(()));
    assert!(heir(&repaired(&survey, &[4, 5, 6]), GROUP).is_some());
}

#[test]
fn repair_whose_heir_is_lost_is_repeated_from_the_next_survivor() {
    let mut before = cluster();
    place(&mut before, GROUP, &[3, 4, 5, 6]);
    let first = repaired(&survey(&before, &[4, 5]), &[4, 5]);
    assert_eq!(hosts(&first, GROUP), [6]);
    let second = repaired(&Survey { table: first.clone(), ..survey(&before, &[4, 5, 6]) }, &[6]);
    assert_eq!(hosts(&second, GROUP), [3]);
    assert!(heir(&second, GROUP).unwrap().replica > heir(&first, GROUP).unwrap().replica);
}

#[test]
fn shard_of_an_unfinished_reassignment_gets_one_group_that_has_its_newest_state() {
    let number = Generation(1);
    let owner = |group, released_to| Some(Owner { group, generation: number, released_to });
    let (released, adopted, refused) = (owner(GROUP, Some(SHARED)), owner(SHARED, None), owner(GROUP, None));
    let (broken, healthy) = ([3, 4, 5], [1, 3, 4]);
    for (source, target, on_survivor, elsewhere, closed, expected) in [
        (broken, broken, None, None, None, GROUP),
        (broken, broken, released, None, None, GROUP),
        (broken, broken, released, None, Some(Verdict::Adopted), SHARED),
        (broken, broken, adopted, None, None, SHARED),
        (broken, healthy, released, released, None, GROUP),
        (broken, healthy, released, adopted, None, SHARED),
        // The target's lost majority may have served the shard, so the source must not take it back without a jump.
        (healthy, broken, released, released, None, SHARED),
        (healthy, broken, None, released, None, GROUP),
        (healthy, broken, released, refused, Some(Verdict::Refused), GROUP),
    ] {
        let mut table = cluster();
        place(&mut table, GROUP, &source);
        place(&mut table, SHARED, &target);
        table.grouping.last_reassignment = number;
        table.grouping.running.push(Reassignment { number, source: GROUP, target: SHARED, shards: [SHARD].into() });
        let mut survey = survey(&table, &[4, 5]);
        report(&mut survey, 3, GROUP).closed = closed.map(|verdict| Decision { number, verdict }.to_wire());
        for (host, owner) in [(3, on_survivor), (1, elsewhere)] {
            survey.owners.insert(node(host), owner.into_iter().map(|owner| (SHARD, owner)).collect());
        }
        let table = repaired(&survey, &[4, 5]);
        assert_eq!(table.group_of(SHARD), expected, "{source:?} {target:?} {on_survivor:?} {elsewhere:?} {closed:?}");
        assert!(table.grouping.running.is_empty());
    }
}

#[test]
fn metadata_group_continues_from_a_stale_table_without_erasing_a_replica_or_reusing_a_number() {
    let stale = cluster();
    let mut real = stale.clone();
    place(&mut real, GroupId(2), &[4, 5, 6]);
    place(&mut real, SHARED, &[3, 4, 5]);
    real.grouping.group_of[0] = SHARED;
    real.grouping.placements.remove(&GROUP);
    let mut survey = Survey { table: stale.clone(), ..survey(&real, &[1, 2]) };
    let owner = Owner { group: SHARED, generation: Generation(7), released_to: None };
    survey.owners.insert(node(4), [(SHARD, owner)].into());

    let table = repaired(&survey, &[1, 2]);
    for group in [GroupId(2), SHARED] {
        assert_eq!(table.placement(group).unwrap().replicas, real.placement(group).unwrap().replicas);
    }
    assert_eq!((table.group_of(SHARD), table.placement(GROUP)), (SHARED, None));
    assert_eq!((hosts(&table, GroupId::META), hosts(&table, GroupId(3))), (vec![3], vec![3]));
    assert!(table.meta_replicas[0].replica > ReplicaId(real.next_replica.0 + (1 << 31)));
    assert!(table.revision.is_repaired_since(stale.revision) && table.grouping.next_group() > Some(SHARED));
    assert!(matches!(table.grouping[2].state, GroupState::Repairing(generation) if generation > owner.generation));
}

#[test]
fn rest_of_the_metadata_log_counts_only_if_it_leads_through_the_published_table() {
    let stored = cluster();
    let create = |name: &str| MetaCommand::CreateProject { project: name.parse().unwrap() };
    let log = || [create("one"), create("two")].into_iter();
    let (same, other) = (changed(Some(&stored), &create("one")), changed(Some(&stored), &create("other")));
    let whole = changed(Some(&same), &create("two"));
    for (published, expected) in [(&stored, &whole), (&same, &whole), (&other, &other)] {
        assert_eq!(metadata::continued(stored.clone(), log(), published.clone()), *expected);
    }
}
