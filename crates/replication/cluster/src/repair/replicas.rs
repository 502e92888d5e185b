//! Finds the groups that lack a majority, and the best survivor of each.
//!
//! The voters count, not the table's list: a rebuilt replica is listed long before it votes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use conclave_proto::internal::v1::ShardStatus;
use conclave_raft::Decision;
use conclave_types::{GroupId, ReplicaId};

use crate::balance::Reports;
use crate::table::moves::group_from_wire;
use crate::table::{ClusterTable, Replica};

/// The groups that cannot elect a leader, and the hosts whose replicas they miss. It displays as advice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    pub groups: BTreeSet<GroupId>,
    /// Addresses of the hosts that do not answer, or if all do, of those whose replicas in these groups are empty.
    pub hosts: BTreeSet<String>,
}

/// Returns `None` if every group has a majority among the hosts that answer, or if no host answers.
pub fn outage(table: &ClusterTable, reports: &Reports) -> Option<Outage> {
    let replicas = Replicas::new(table, reports);
    let groups = replicas.groups_without_majority();
    let silent = table.nodes_not_removed().filter(|node| !reports.contains_key(&node.node));
    let mut hosts: BTreeSet<String> = silent.map(|node| node.address.clone()).collect();
    if hosts.is_empty() {
        let found = groups.iter().flat_map(|group| replicas.of(*group));
        let empty = found.filter(|found| found.status.voters.is_empty());
        hosts.extend(empty.filter_map(|found| Some(table.node(found.replica.node)?.address.clone())));
    }
    (!groups.is_empty() && !reports.is_empty()).then_some(Outage { groups, hosts })
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = Vec::from_iter(self.hosts.iter().map(String::as_str)).join(" ");
        match Vec::from_iter(&self.groups)[..] {
            [only] => write!(f, "{only} has no majority")?,
            _ => write!(f, "{} groups have no majority", self.groups.len())?,
        }
        write!(f, ": bring the missing hosts back with their data; if it is gone for good, stop them, and run ")?;
        write!(f, "`conclave node remove {hosts}`")
    }
}

/// A replica on a host that answers.
pub(super) struct Found<'a> {
    pub replica: Replica,
    pub status: &'a ShardStatus,
    /// The last reassignment that it has closed as the source.
    pub closed: Option<Decision>,
}

/// The reported replicas, whether or not the table lists them, except those that it knows to have left.
pub(super) struct Replicas<'a> {
    table: &'a ClusterTable,
    reports: &'a Reports,
    found: BTreeMap<GroupId, Vec<Found<'a>>>,
}

impl<'a> Replicas<'a> {
    pub fn new(table: &'a ClusterTable, reports: &'a Reports) -> Self {
        let mut found: BTreeMap<GroupId, Vec<Found<'a>>> = BTreeMap::new();
        for (node, host) in reports {
            let groups = host.groups.iter();
            let groups =
                groups.filter_map(|one| Some((group_from_wire(one.group).ok()?, one.replica.as_ref()?, one.closed)));
            for (group, status, closed) in groups.chain(host.metadata.iter().map(|one| (GroupId::META, one, None))) {
                let replica = Replica { replica: ReplicaId(status.replica_id), node: *node, store: host.store };
                if !table.has_replica_left_group(group, replica.replica) {
                    let closed = closed.map(Decision::from_wire);
                    found.entry(group).or_default().push(Found { replica, status, closed });
                }
            }
        }
        // Once an heir has run, the other survivors belong to the group's past.
        for (group, replicas) in &mut found {
            if let Some(heir) = table.placement(*group).and_then(|placement| placement.heir())
                && replicas.iter().any(|found| found.replica.replica >= heir.replica)
            {
                replicas.retain(|found| found.replica.replica >= heir.replica);
            }
        }
        Replicas { table, reports, found }
    }

    pub fn groups(&self) -> BTreeSet<GroupId> {
        self.table.groups().chain(self.found.keys().copied()).collect()
    }

    pub fn of(&self, group: GroupId) -> &[Found<'a>] {
        self.found.get(&group).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns the running replica that would win an election. Its log has every committed entry that any has.
    pub fn best(&self, group: GroupId) -> Option<&Found<'a>> {
        let has_data = |found: &&Found<'a>| found.status.stopped_reason.is_none() && !found.status.voters.is_empty();
        let position = |status: &ShardStatus| (status.last_term, status.last_leader, status.last_index);
        self.of(group).iter().filter(has_data).max_by_key(|found| position(found.status))
    }

    /// Returns the heir of an earlier repair that its host has not opened yet.
    pub fn awaited_heir(&self, group: GroupId) -> Option<Replica> {
        let heir = self.table.placement(group)?.heir()?;
        self.of(group).iter().all(|found| found.replica.replica < heir.replica).then_some(heir)
    }

    pub fn groups_without_majority(&self) -> BTreeSet<GroupId> {
        self.groups().into_iter().filter(|group| self.lacks_majority(*group)).collect()
    }

    pub fn lacks_majority(&self, group: GroupId) -> bool {
        if let Some(heir) = self.awaited_heir(group) {
            return !self.reports.contains_key(&heir.node);
        }
        let mut present: BTreeSet<u64> = self.of(group).iter().map(|found| found.status.replica_id).collect();
        // A host is about to open the replicas that a current table lists for it.
        if group != GroupId::META && !self.lacks_majority(GroupId::META) {
            let has_host = |one: &Replica| self.reports.get(&one.node).is_some_and(|host| host.store == one.store);
            present.extend(self.table.replicas_that_must_run(group).filter(has_host).map(|one| one.replica.0));
        }
        let is_minority =
            |voters: &[u64]| 2 * voters.iter().filter(|voter| present.contains(voter)).count() <= voters.len();
        match self.best(group).map(|best| best.status) {
            Some(best) if best.joint_voters.is_empty() => is_minority(&best.voters),
            Some(best) => best.joint_voters.iter().any(|set| is_minority(&set.voters)),
            None => is_minority(&Vec::from_iter(self.table.members(group).map(|(one, _)| one.replica.0))),
        }
    }
}
