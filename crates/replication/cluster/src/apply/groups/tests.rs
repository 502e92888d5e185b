use conclave_types::FeatureLevel;

use super::*;
use crate::apply::moves::tests::{node, running_cluster_table};
use crate::apply::tests::{bootstrap, changed};
use crate::apply::{Applied, apply};
use crate::command::{ChangePlacement, MetaCommand, PendingReplicaMove};

const SHARED: GroupId = GroupId::FIRST_SHARED;

/// Also sends the command and the table over the wire.
pub(crate) fn commit(table: &mut ClusterTable, command: MetaCommand) {
    assert_eq!(MetaCommand::decode(&command.encode()).as_ref(), Ok(&command));
    *table = changed(Some(table), &command);
    assert_eq!(ClusterTable::decode(&table.encode()).as_ref(), Ok(&*table));
}

fn upgraded() -> ClusterTable {
    ClusterTable { feature_level: GROUPS_FEATURE_LEVEL, ..running_cluster_table(4) }
}

fn decided(table: &ClusterTable, change: ChangeGroups) -> MetaCommand {
    MetaCommand::ChangeGroups(Box::new(ChangeGroups { decided_at: table.revision, ..change }))
}

fn beginning(table: &ClusterTable, source: u16, target: Option<GroupId>, shard: u16) -> MetaCommand {
    let begin = vec![PlannedReassignment { source: GroupId(source), target, shards: [ShardId(shard)].into() }];
    decided(table, ChangeGroups { begin, ..Default::default() })
}

/// Has begun to pass shard 0 to a new group.
fn begun() -> ClusterTable {
    let mut table = upgraded();
    commit(&mut table, beginning(&upgraded(), 1, None, 0));
    commit(&mut table, MetaCommand::ActivateGroup { group: SHARED });
    table
}

fn ended(verdict: Verdict) -> ClusterTable {
    let (mut table, end) = (begun(), vec![Decision { number: Generation(1), verdict }]);
    commit(&mut table, decided(&begun(), ChangeGroups { end, ..Default::default() }));
    table
}

fn moving() -> ClusterTable {
    let mut table = ended(Verdict::Adopted);
    let begin = vec![PendingReplicaMove { group: SHARED, from: Some(node(1)), to: Some(node(4)) }];
    let change = ChangePlacement { begin, ..ChangePlacement::keeping(&table) };
    commit(&mut table, MetaCommand::ChangePlacement(Box::new(change)));
    table
}

#[test]
fn new_cluster_divides_its_shards_evenly_and_starts_at_the_level_that_keeps_old_hosts_out() {
    let mut bootstrap = Bootstrap { grouped_shards: Some(128), ..bootstrap() };
    bootstrap.groups.truncate(3);
    let table = changed(None, &MetaCommand::decode(&MetaCommand::Bootstrap(Box::new(bootstrap)).encode()).unwrap());
    let sizes: Vec<_> = table.placements().map(|(group, _)| (group.0, table.shards_of(group).len())).collect();
    assert_eq!(sizes, [(4_097, 42), (4_098, 43), (4_099, 43)]);
    assert!(table.grouping.regroups && table.feature_level == FeatureLevel(4));
}

#[test]
fn adoption_retires_the_empty_source_and_a_refusal_keeps_both_groups() {
    let replica = upgraded().shard(ShardId(0)).unwrap().replicas[0].replica;
    let (adopted, refused) = (ended(Verdict::Adopted), ended(Verdict::Refused));
    assert_eq!([&adopted, &refused].map(|table| table.group_of(ShardId(0))), [SHARED, GroupId(1)]);
    assert_eq!([&adopted, &refused].map(|table| table.has_replica_left_group(GroupId(1), replica)), [true, false]);
    assert_eq!(adopted.shard(ShardId(0)).unwrap().epoch, Epoch(2));
    assert!(refused.placement(SHARED).is_some() && refused.grouping.running.is_empty());
}

#[test]
fn unsafe_reassignments_and_deletions_are_refused() {
    for (why, table, source, target, shard) in [
        ("old hosts", running_cluster_table(3), 1, None, 0),
        ("a single group as the target", upgraded(), 1, Some(GroupId(2)), 0),
        ("another group's shard", upgraded(), 1, None, 1),
        ("no such shard", upgraded(), 1, None, 9),
        ("the metadata group", upgraded(), 0, None, 0),
        ("a busy source", begun(), 1, None, 0),
        ("a busy target", begun(), 2, Some(SHARED), 1),
        ("a moving source", moving(), SHARED.0, None, 0),
    ] {
        assert!(apply(Some(&table), &beginning(&table, source, target, shard)).is_err(), "{why}");
    }
    for table in [begun(), ended(Verdict::Adopted)] {
        assert!(
            apply(Some(&table), &decided(&table, ChangeGroups { delete: vec![SHARED], ..Default::default() })).is_err()
        );
    }
    assert_eq!(apply(Some(&begun()), &beginning(&upgraded(), 2, None, 1)), Ok(Applied::Unchanged), "an old table");
    let isolate = MetaCommand::IsolateShard { shard: ShardId(4), isolation: Some(Isolation::Operator) };
    assert!(apply(Some(&upgraded()), &isolate).unwrap_err().to_string().contains("0 to 3"));
}
