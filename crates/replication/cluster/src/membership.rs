//! Reconciles a Raft group's membership with the cluster table.
//!
//! The group's leader compares the Raft membership with the replicas that the table lists. The leader adds each listed
//! replica that is not yet a member as a learner. Once all learners have caught up, one membership change makes exactly
//! the listed replicas the voters. The group keeps accepting writes during these steps. The leader records no progress,
//! so a new leader simply continues from the current membership.
//!
//! If the cluster table no longer lists the leader itself, the leader first transfers its leadership. If it removed
//! itself from the group instead, the group would have to wait for an election.
//!
//! The leader's copy of the cluster table may be outdated. If the group has a member that was added after that copy was
//! made, the leader changes nothing, because removing that member would undo a replica move. In all other cases, acting
//! on an outdated table is harmless. The table may list a replica that has since been replaced, and the leader may add
//! that replica as a learner. No host answers for a replaced replica id, so that learner never catches up or becomes a
//! voter. The leader waits for the learner until it sees the newer table or is deposed. The next leader removes the
//! learner. Raft itself rejects a change by a deposed leader, and a change based on an outdated membership.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_raft::{Group, GroupStatus, Leadership, PeerAddress};
use conclave_types::{GroupId, ReplicaId};
use tokio::time::{sleep, timeout};

use crate::TableWatch;
use crate::table::ClusterTable;

/// A learner that is at most this many log entries behind is promoted to voter. This small lag does not delay commits,
/// because the other voters can commit without the new voter.
const CAUGHT_UP_WITHIN: u64 = 256;
/// Interval for polling a learner's replication progress, for which there is no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The members of one group, with their addresses.
pub type Members = BTreeMap<ReplicaId, PeerAddress>;

/// The next action that moves a group's membership towards the one in the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The membership needs no further change.
    Done,
    /// Remove these learners, which the cluster table does not list.
    Remove(BTreeSet<ReplicaId>),
    /// Add this replica as a learner, because the cluster table lists it for the group.
    Add(ReplicaId, PeerAddress),
    /// Transfer the leadership to one of these voters, because the leader is leaving the group.
    HandOver(BTreeSet<ReplicaId>),
    /// Wait for a learner to catch up.
    Wait,
    /// All replicas that the cluster table lists have caught up. Make exactly these replicas the voters.
    Vote(BTreeSet<ReplicaId>),
}

/// Result of one attempt to reconcile a group's membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reconciled {
    /// The Raft membership matches the cluster table. `changes` counts how often this attempt changed the set of
    /// voters.
    Equal { changes: u64 },
    /// This replica is no longer the leader. The new leader continues the membership change.
    NotLeading,
    /// The attempt timed out, because a new member or a majority of the group is not answering.
    NotYet,
    /// Raft rejected the change. A later attempt may succeed.
    Refused(String),
}

/// Returns the members that the table lists for a group.
pub fn listed(table: &ClusterTable, group: GroupId) -> Members {
    let members = table.members(group);
    members
        .map(|(member, node)| (member.replica, PeerAddress { node: Some(node.node), address: node.address.clone() }))
        .collect()
}

/// Returns the next membership action for a group that this replica leads. A member whose address has changed needs no
/// action, because peers are looked up by node id.
pub fn next_membership_step(status: &GroupStatus, table: &ClusterTable) -> Step {
    match status.voters.keys().chain(status.learners.keys()).all(|member| *member < table.next_replica) {
        true => step_towards(status, &listed(table, status.group)),
        false => Step::Done,
    }
}

fn step_towards(status: &GroupStatus, listed: &Members) -> Step {
    // A valid table lists at least one member. Never change a group to an empty membership.
    if listed.is_empty() {
        return Step::Done;
    }
    let is_leaving = !listed.contains_key(&status.replica);
    let successors: BTreeSet<_> = listed.keys().filter(|listed| status.voters.contains_key(listed)).copied().collect();
    if is_leaving && !successors.is_empty() {
        return Step::HandOver(successors);
    }
    let strays: BTreeSet<_> = status.learners.keys().filter(|learner| !listed.contains_key(learner)).copied().collect();
    if !strays.is_empty() {
        return Step::Remove(strays);
    }
    let is_member = |replica: &ReplicaId| status.voters.contains_key(replica) || status.learners.contains_key(replica);
    if let Some((replica, address)) = listed.iter().find(|(replica, _)| !is_member(replica)) {
        return Step::Add(*replica, address.clone());
    }
    if !status.changing && status.voters.keys().eq(listed.keys()) {
        return Step::Done;
    }
    match status.learners.keys().all(|learner| is_learner_caught_up(status, *learner)) {
        // Make the replicas that the cluster table lists voters, and keep this leader as a voter too. If this leader is
        // leaving the group, this line runs only while none of the listed replicas is a voter yet. The leader must stay
        // a voter until it has transferred leadership to one of them.
        true => Step::Vote(listed.keys().copied().chain([status.replica]).collect()),
        false => Step::Wait,
    }
}

fn is_learner_caught_up(status: &GroupStatus, replica: ReplicaId) -> bool {
    let matched = status.matched.get(&replica).copied().flatten();
    matched.is_some_and(|matched| matched + CAUGHT_UP_WITHIN >= status.last.unwrap_or_default())
}

/// Changes the Raft membership step by step until it matches the cluster table. Stops if this replica loses leadership
/// or `patience` elapses. Safe to cancel: the next call continues from the last completed step.
pub async fn reconcile(group: &Group, table: &TableWatch, patience: Duration) -> Reconciled {
    let mut leadership = group.leadership();
    let no_longer_leads = async {
        // `wait_for` fails only if the replica has stopped, and a stopped replica no longer leads.
        let _ = leadership.wait_for(|leadership| !matches!(leadership, Leadership::Leader { .. })).await;
    };
    tokio::select! {
        biased;
        () = no_longer_leads => Reconciled::NotLeading,
        done = timeout(patience, apply_membership_steps(group, table)) => done.unwrap_or(Reconciled::NotYet),
    }
}

async fn apply_membership_steps(group: &Group, table: &TableWatch) -> Reconciled {
    let mut changes = 0;
    loop {
        let step = table.borrow().as_deref().map_or(Step::Done, |table| next_membership_step(&group.status(), table));
        let taken = match step {
            Step::Done => return Reconciled::Equal { changes },
            Step::Wait => {
                sleep(POLL_INTERVAL).await;
                Ok(())
            }
            Step::HandOver(successors) => {
                tracing::info!(group = group.id().0, "this replica is leaving its group and transfers its leadership");
                return match group.transfer_leader_to(&successors).await {
                    Ok(_) => Reconciled::NotLeading,
                    Err(refused) => Reconciled::Refused(refused.to_string()),
                };
            }
            Step::Remove(strays) => {
                tracing::info!(group = group.id().0, ?strays, "removing learners that the table does not list");
                group.remove_learners(strays).await
            }
            Step::Add(replica, address) => {
                tracing::info!(group = group.id().0, replica = replica.0, address = address.address, "adding learner");
                group.add_learner(replica, address).await
            }
            Step::Vote(voters) => {
                let voted = group.change_members(voters.clone()).await;
                if voted.is_ok() {
                    changes += 1;
                    tracing::info!(group = group.id().0, ?voters, "changed the voters to match the table");
                }
                voted
            }
        };
        if let Err(refused) = taken {
            return Reconciled::Refused(refused.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_raft::LeaderTerm;

    use super::*;

    fn members(ids: &[u64]) -> Members {
        ids.iter().map(|id| (ReplicaId(*id), PeerAddress { node: None, address: format!("host-{id}:1") })).collect()
    }

    fn status(voters: &[u64], learners: &[u64], matched: &[(u64, Option<u64>)]) -> GroupStatus {
        GroupStatus {
            group: GroupId(3),
            replica: ReplicaId(1),
            leadership: Leadership::Leader { term: LeaderTerm { term: 4, leader: ReplicaId(1) } },
            term: 4,
            last: Some(1_000),
            committed: Some(1_000),
            applied: Some(1_000),
            purged: None,
            changing: false,
            voters: members(voters),
            learners: members(learners),
            matched: matched.iter().map(|(id, index)| (ReplicaId(*id), *index)).collect(),
            fatal: None,
        }
    }

    fn ids(ids: &[u64]) -> BTreeSet<ReplicaId> {
        ids.iter().copied().map(ReplicaId).collect()
    }

    #[test]
    fn new_member_is_added_as_learner_and_promoted_once_caught_up() {
        let listed = members(&[1, 2, 9]);
        let added = Step::Add(ReplicaId(9), listed[&ReplicaId(9)].clone());
        assert_eq!(step_towards(&status(&[1, 2, 3], &[], &[]), &listed), added);
        for behind in [&[][..], &[(9, None)], &[(9, Some(743))]] {
            assert_eq!(step_towards(&status(&[1, 2, 3], &[9], behind), &listed), Step::Wait, "{behind:?}");
        }
        let vote = Step::Vote(ids(&[1, 2, 9]));
        assert_eq!(step_towards(&status(&[1, 2, 3], &[9], &[(9, Some(744))]), &listed), vote);
        assert_eq!(step_towards(&status(&[1, 2, 9], &[], &[]), &listed), Step::Done);
    }

    #[test]
    fn change_interrupted_in_joint_consensus_is_completed() {
        let listed = members(&[1, 2, 9]);
        let between = GroupStatus { changing: true, ..status(&[1, 2, 3, 9], &[], &[]) };
        assert_eq!(step_towards(&between, &listed), Step::Vote(ids(&[1, 2, 9])));
        // The union of the old and new voters already equals the members that the cluster table lists. But the group is
        // still in joint consensus, so the leader must complete the membership change.
        let between = GroupStatus { changing: true, ..status(&[1, 2, 9], &[], &[]) };
        assert_eq!(step_towards(&between, &listed), Step::Vote(ids(&[1, 2, 9])));
    }

    #[test]
    fn learners_not_listed_in_the_cluster_table_are_removed_before_other_changes() {
        let listed = members(&[1, 2, 9]);
        assert_eq!(step_towards(&status(&[1, 2, 3], &[7, 8, 9], &[]), &listed), Step::Remove(ids(&[7, 8])));
        assert_eq!(step_towards(&status(&[1, 2, 3], &[], &[]), &members(&[])), Step::Done);
    }

    #[test]
    fn leaving_leader_hands_over_before_it_is_removed() {
        assert_eq!(step_towards(&status(&[1, 2, 3], &[], &[]), &members(&[2, 3, 9])), Step::HandOver(ids(&[2, 3])));
        let only = members(&[9]);
        assert_eq!(step_towards(&status(&[1], &[9], &[(9, Some(1_000))]), &only), Step::Vote(ids(&[1, 9])));
        assert_eq!(step_towards(&status(&[1, 9], &[], &[]), &only), Step::HandOver(ids(&[9])));
    }

    #[test]
    fn leader_changes_no_membership_while_a_member_is_newer_than_its_copy_of_the_cluster_table() {
        let table = crate::table::tests::sample();
        let with_member = |id| GroupStatus { group: GroupId::META, ..status(&[1, 2, id], &[], &[]) };
        assert!(matches!(next_membership_step(&with_member(1_011), &table), Step::Add(ReplicaId(3), _)));
        assert_eq!(next_membership_step(&with_member(1_012), &table), Step::Done);
    }
}
