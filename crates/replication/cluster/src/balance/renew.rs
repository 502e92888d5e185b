//! Decides to renew a replica: to replace it by an empty one on the same host, because its snapshot does not fit
//! beside its old copy.
//!
//! The host erases the old replica once the table no longer lists it. That loses nothing, because both other voters
//! hold all its entries. But the group is one vote short until the new replica has caught up.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_types::{GroupId, NodeUuid, ReplicaId};
use tokio::time::Instant;

use super::health::Health;
use crate::apply::moves::RENEWAL_LEVEL;
use crate::command::ChangePlacement;
use crate::table::Replica;

/// Time that a host gets to make space by freeing deleted data.
const RENEW_AFTER: Duration = Duration::from_secs(10);

/// The time since which each replica has lacked space.
#[derive(Default)]
pub(super) struct Renewals(BTreeMap<ReplicaId, Instant>);

impl Renewals {
    /// Returns the command that renews one replica, if one is due.
    pub(super) fn decide(&mut self, health: &Health<'_>, now: Instant) -> Option<ChangePlacement> {
        let table = health.table;
        let lacking: Vec<_> = listed(health).filter(|(_, replica)| health.lacking_bytes(*replica).is_some()).collect();
        let since = |id: ReplicaId| (id, self.0.get(&id).copied().unwrap_or(now));
        self.0 = lacking.iter().map(|(_, replica)| since(replica.replica)).collect();
        if table.feature_level < RENEWAL_LEVEL || !table.grouping.running.is_empty() {
            return None;
        }
        let (_, replica) = lacking.into_iter().find(|(group, replica)| {
            now - self.0[&replica.replica] >= RENEW_AFTER
                && would_fit_alone(health, *replica)
                && is_dispensable(health, *group, *replica)
                && !is_rebuilding(health, replica.node)
        })?;
        Some(ChangePlacement { renew: vec![replica.replica], ..ChangePlacement::keeping(table) })
    }
}

fn listed<'a>(health: &Health<'a>) -> impl Iterator<Item = (GroupId, Replica)> + use<'a> {
    health.table.placements().flat_map(|(group, placement)| placement.replicas.iter().map(move |one| (group, *one)))
}

fn would_fit_alone(health: &Health<'_>, replica: Replica) -> bool {
    health.report(replica).is_some_and(|report| report.lacking_bytes <= Some(report.freeable_bytes))
}

/// True if `replica` needs a snapshot, and at least two others are healthy voters that need none.
fn is_dispensable(health: &Health<'_>, group: GroupId, replica: Replica) -> bool {
    let Some((_, leader)) = health.leader(group) else { return false };
    let needs_snapshot = |one: Replica| health.status(one).is_none_or(|own| own.last_index < leader.purged_index);
    let healthy = health.healthy_voters(group);
    let others: Vec<Replica> = health.table.members(group).map(|(one, _)| one).filter(|one| *one != replica).collect();
    needs_snapshot(replica)
        && !health.table.moves.running.contains_key(&group)
        && !leader.changing_members
        && leader.voters.len() == others.len() + 1
        && leader.voters.contains(&replica.replica.0)
        && others.len() >= 2
        && others.iter().all(|other| healthy.contains(other) && !needs_snapshot(*other))
}

/// True if the node has a replica that is not known to vote. A host thus gives up only one vote at a time.
fn is_rebuilding(health: &Health<'_>, node: NodeUuid) -> bool {
    listed(health).filter(|(_, replica)| replica.node == node).any(|(group, replica)| {
        health.leader(group).is_none_or(|(_, leader)| !leader.voters.contains(&replica.replica.0))
    })
}

#[cfg(test)]
mod tests {
    use conclave_proto::internal::v1::{GroupReport, ShardStatus};
    use conclave_types::FeatureLevel;

    use super::*;
    use crate::apply::apply;
    use crate::apply::moves::tests::{node, running_cluster_table};
    use crate::apply::tests::changed;
    use crate::balance::Reports;
    use crate::command::MetaCommand;
    use crate::table::ClusterTable;

    fn table() -> ClusterTable {
        ClusterTable { feature_level: RENEWAL_LEVEL, ..running_cluster_table(3) }
    }

    /// Host 1 leads all groups. Host 3 needs a snapshot of each, and has no space for one.
    fn reports(table: &ClusterTable) -> Reports {
        let mut reports = Reports::new();
        for (_, placement) in table.placements() {
            for replica in &placement.replicas {
                let is_behind = replica.node == node(3);
                let last_index = Some(if is_behind { 10 } else { 90 });
                let status = ShardStatus {
                    replica_id: replica.replica.0,
                    leading: replica.node == node(1),
                    last_index,
                    applied_index: last_index,
                    purged_index: Some(if is_behind { 0 } else { 50 }),
                    voters: placement.replicas.iter().map(|voter| voter.replica.0).collect(),
                    ..Default::default()
                };
                let lacking_bytes = is_behind.then_some(70);
                let report =
                    GroupReport { replica: Some(status), lacking_bytes, freeable_bytes: 70, ..Default::default() };
                reports.entry(replica.node).or_default().groups.push(report);
            }
        }
        reports
    }

    fn decide(table: &ClusterTable, reports: &Reports) -> Option<ChangePlacement> {
        let (mut renewals, health, now) = (Renewals::default(), Health::new(table, reports), Instant::now());
        assert_eq!(renewals.decide(&health, now), None, "the host may still make space");
        renewals.decide(&health, now + RENEW_AFTER)
    }

    #[test]
    fn replica_whose_snapshot_fits_only_in_its_place_gets_a_new_id_one_at_a_time() {
        let before = table();
        let command = MetaCommand::ChangePlacement(Box::new(decide(&before, &reports(&before)).unwrap()));
        assert_eq!(MetaCommand::decode(&command.encode()).as_ref(), Ok(&command));
        let after = changed(Some(&before), &command);
        let members: Vec<_> = after.members(GroupId(1)).map(|(one, _)| (one.replica.0, one.node)).collect();
        assert_eq!(members, [(1_000, node(1)), (1_001, node(2)), (1_012, node(3))]);
        assert!(after.has_replica_left_group(GroupId(1), ReplicaId(1_002)));
        assert_eq!(decide(&after, &reports(&before)), None, "the new replica does not vote yet");
        assert!(decide(&after, &reports(&after)).is_some());

        let old = ClusterTable { feature_level: FeatureLevel(4), ..before };
        assert_eq!(decide(&old, &reports(&old)), None);
        assert!(apply(Some(&old), &command).is_err());
    }

    #[test]
    fn replica_is_kept_unless_erasing_it_helps_and_both_others_are_healthy() {
        type Change = fn(&mut GroupReport);
        let changes: [(u8, Change); 7] = [
            (3, |report| report.freeable_bytes = 69),
            (3, |report| report.lacking_bytes = None),
            (3, |report| report.replica.as_mut().unwrap().last_index = Some(50)),
            (2, |report| report.replica = None),
            (2, |report| report.replica.as_mut().unwrap().last_index = Some(49)),
            (1, |report| report.replica.as_mut().unwrap().changing_members = true),
            (1, |report| report.replica.as_mut().unwrap().leading = false),
        ];
        for (number, (host, change)) in changes.into_iter().enumerate() {
            let table = table();
            let mut reports = reports(&table);
            reports.get_mut(&node(host)).unwrap().groups.iter_mut().for_each(change);
            assert_eq!(decide(&table, &reports), None, "change {number}");
        }
    }
}
