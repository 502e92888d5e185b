//! Describes this host's replicas: once for each group, and once for each shard.

use std::collections::BTreeMap;

use conclave_proto::internal::v1 as wire;
use conclave_proto::v1::HostDisk;
use conclave_raft::{Decision, Group, shard_range};
use conclave_storage::{DiskSpace, Engine, Family};
use conclave_types::{GroupId, ShardId};

use crate::group::HostedGroup;
use crate::serving::Serving;

pub fn of_disk(engine: &dyn Engine) -> Option<HostDisk> {
    let DiskSpace { total_bytes, free_bytes, reserve_bytes } = engine.disk_space()?;
    Some(HostDisk { total_bytes, free_bytes, reserve_bytes })
}

pub fn of_groups(serving: &Serving, engine: &dyn Engine) -> Vec<wire::GroupReport> {
    let (opened, unopened) = (serving.groups.read().clone(), serving.unopened.read().clone());
    let led = opened.values().filter(|group| group.is_led_here());
    let led: Vec<ShardId> = led.flat_map(|group| group.raft.record().active.clone().into_keys()).collect();
    let sizes = engine.estimate_bytes(Family::State, &led.iter().copied().map(shard_range).collect::<Vec<_>>());
    let sizes = led.into_iter().zip(sizes).collect();
    let unopened = unopened.into_iter().map(|(group, unopened)| {
        let (replica_id, stopped_reason) = (unopened.replica.0, Some(unopened.reason));
        let replica = Some(wire::ShardStatus { replica_id, stopped_reason, ..Default::default() });
        wire::GroupReport { group: group.0.into(), replica, ..Default::default() }
    });
    let mut all: Vec<_> = opened.values().map(|group| report(group, &sizes, engine)).chain(unopened).collect();
    all.sort_by_key(|report| report.group);
    all
}

/// Shows each shard with the replica that holds it, or else with the one that should.
pub fn of_shards(serving: &Serving, groups: &[wire::GroupReport]) -> Vec<wire::ShardStatus> {
    let id = |report: &wire::GroupReport| GroupId(report.group as u16);
    let replicas: BTreeMap<_, _> =
        groups.iter().filter_map(|report| Some((id(report), report.replica.as_ref()?))).collect();
    let table = serving.table.borrow().clone();
    let listed = table.iter().flat_map(|table| table.shards().map(|(shard, _)| (shard, table.group_of(shard))));
    let singles = replicas.keys().filter_map(|group| Some((group.single_shard()?, *group)));
    let held = serving.shards.read().clone();
    let held = held.iter().map(|(id, shard)| (*id, shard.group().id(), shard.is_led_here()));
    let rows = singles.chain(listed).map(|(shard, group)| (shard, group, false)).chain(held);
    let rows: BTreeMap<_, _> =
        rows.filter_map(|(shard, group, leading)| Some((shard, (*replicas.get(&group)?, leading)))).collect();
    let status = |(shard, (replica, leading)): (ShardId, (&wire::ShardStatus, bool))| wire::ShardStatus {
        shard: shard.0.into(),
        leading,
        ..replica.clone()
    };
    rows.into_iter().map(status).collect()
}

fn report(group: &HostedGroup, sizes: &BTreeMap<ShardId, u64>, engine: &dyn Engine) -> wire::GroupReport {
    let (record, load) = (group.raft.record(), group.load.lock().clone());
    let of_active = |bytes: &BTreeMap<ShardId, u64>| {
        record.active.keys().filter_map(|shard| Some((shard.0.into(), *bytes.get(shard)?))).collect()
    };
    let lacking_bytes = group.raft.lacking_bytes();
    let freeable_bytes = |_| -> u64 {
        let ranges: Vec<_> = record.active.keys().copied().map(shard_range).collect();
        engine.gain_from_freeing(engine.estimate_bytes(Family::State, &ranges).iter().sum())
    };
    wire::GroupReport {
        lacking_bytes,
        freeable_bytes: lacking_bytes.map_or(0, freeable_bytes),
        group: group.raft.id().0.into(),
        replica: Some(wire::ShardStatus { leading: group.is_led_here(), ..replica_status(&group.raft) }),
        closed: record.closed.map(Decision::to_wire),
        shard_bytes: of_active(sizes),
        proposed_bytes: of_active(&load.bytes),
        writes: load.writes,
        entries: load.entries,
        full_entries: load.full_entries,
    }
}

pub fn replica_status(group: &Group) -> wire::ShardStatus {
    // Check twice that the membership is committed: before and after reading the voters. If a membership change begins
    // or ends in between, one of the checks fails, and the status reports a change in progress.
    let (was_committed, status) = (group.is_membership_committed(), group.status());
    let last = group.leader_of_last_entry();
    wire::ShardStatus {
        last_term: last.map_or(0, |last| last.term),
        last_leader: last.map_or(0, |last| last.leader.0),
        joint_voters: group
            .joint_voters()
            .into_iter()
            .map(|set| wire::VoterSet { voters: Vec::from_iter(set) })
            .collect(),
        changing_members: !was_committed || !group.is_membership_committed(),
        replica_id: status.replica.0,
        term: status.term,
        last_index: status.last,
        applied_index: status.applied,
        purged_index: status.purged,
        stopped_reason: status.fatal.clone(),
        voters: status.voters.keys().map(|replica| replica.0).collect(),
        learners: status.learners.keys().map(|replica| replica.0).collect(),
        ..wire::ShardStatus::default()
    }
}
