//! Invariants I1 and I6: only one process leads in a given leader term, and a process's term, commit index and applied
//! index never decrease.
//!
//! A crash loses unsynced data, so the term, commit index and applied index may be lower after a restart. The decrease
//! is safe, because the replica never acknowledged unsynced data. A restarted leader must not resume its leadership,
//! because the crash lost its in-memory leases and read barriers.

use std::collections::{BTreeMap, BTreeSet};

use conclave_raft::{LeaderTerm, Leadership};
use conclave_types::ReplicaId;

use super::Observation;

/// Last observed state of one replica since its process started.
#[derive(Default)]
struct Seen {
    incarnation: u64,
    term: u64,
    committed: Option<u64>,
    applied: Option<u64>,
}

#[derive(Default)]
pub struct Progress {
    /// The progress last seen for each replica, keyed by machine, group and replica id. The key needs the replica id,
    /// because a host can erase its replica of a group and later receive a new one.
    seen: BTreeMap<(String, u32, ReplicaId), Seen>,
    /// For each group and term, the process that was seen as leader. A process is identified by its machine and that
    /// machine's restart count.
    leaders: BTreeMap<(u32, LeaderTerm), (String, u64)>,
}

impl Progress {
    /// Returns the number of leader changes seen in all groups. The first election of a group does not count.
    pub fn leader_change_count(&self) -> u64 {
        let groups: BTreeSet<u32> = self.leaders.keys().map(|(group, _)| *group).collect();
        (self.leaders.len() - groups.len()) as u64
    }

    pub fn check(&mut self, observation: &Observation<'_>) -> Vec<String> {
        let replica = observation.replica;
        let group = u32::from(replica.group.0);
        let mut found = Vec::new();
        let mut complain = |what: String| found.push(format!("{}, group {group}: {what}", observation.machine));
        let seen = self.seen.entry((observation.machine.to_owned(), group, replica.replica)).or_default();
        if seen.incarnation == observation.incarnation {
            if replica.term < seen.term {
                complain(format!("term {} after term {}", replica.term, seen.term));
            }
            if replica.committed < seen.committed {
                complain(format!("committed {:?} after {:?}", replica.committed, seen.committed));
            }
            if replica.applied < seen.applied {
                complain(format!("applied {:?} after {:?}", replica.applied, seen.applied));
            }
        }
        *seen = Seen {
            incarnation: observation.incarnation,
            term: replica.term,
            committed: replica.committed,
            applied: replica.applied,
        };
        if let Leadership::Leader { term } = replica.leadership {
            let present = (observation.machine.to_owned(), observation.incarnation);
            let leader = self.leaders.entry((group, term)).or_insert_with(|| present.clone());
            if *leader != present {
                complain(format!("leads {term:?}, which process {} of {} has led", leader.1, leader.0));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use conclave_raft::GroupStatus;

    use super::*;
    use crate::invariants::tests::replica;

    fn check(progress: &mut Progress, machine: &str, incarnation: u64, replica: &GroupStatus) -> Vec<String> {
        progress.check(&Observation { machine, incarnation, replica })
    }

    #[test]
    fn decreasing_term_is_a_violation_except_after_a_restart() {
        let mut progress = Progress::default();
        assert!(check(&mut progress, "host-0", 1, &replica(4)).is_empty());
        assert_eq!(check(&mut progress, "host-0", 1, &replica(3)).len(), 1);
        assert!(check(&mut progress, "host-0", 2, &replica(2)).is_empty());
    }

    #[test]
    fn replica_that_replaces_an_erased_one_may_start_with_less_progress_than_the_erased_one_had() {
        let mut progress = Progress::default();
        assert!(check(&mut progress, "host-0", 1, &replica(4)).is_empty());
        assert!(check(&mut progress, "host-0", 1, &GroupStatus { replica: ReplicaId(9), ..replica(0) }).is_empty());
    }

    #[test]
    fn decreasing_commit_or_applied_index_is_a_violation() {
        let mut progress = Progress::default();
        let mut seen = replica(1);
        (seen.committed, seen.applied) = (Some(9), Some(8));
        assert!(check(&mut progress, "host-0", 1, &seen).is_empty());
        (seen.committed, seen.applied) = (Some(8), Some(7));
        assert_eq!(check(&mut progress, "host-0", 1, &seen).len(), 2);
    }

    #[test]
    fn two_processes_leading_the_same_term_is_a_violation() {
        let mut progress = Progress::default();
        let mut leader = replica(4);
        leader.leadership = Leadership::Leader { term: LeaderTerm { term: 4, leader: ReplicaId(1) } };
        assert!(check(&mut progress, "host-0", 1, &leader).is_empty());
        assert!(check(&mut progress, "host-0", 1, &leader).is_empty());
        assert_eq!(progress.leader_change_count(), 0);
        assert_eq!(check(&mut progress, "host-0", 2, &leader).len(), 1);
        assert_eq!(check(&mut progress, "host-1", 1, &leader).len(), 1);
        leader.term = 5;
        leader.leadership = Leadership::Leader { term: LeaderTerm { term: 5, leader: ReplicaId(2) } };
        assert!(check(&mut progress, "host-1", 1, &leader).is_empty());
        assert_eq!(progress.leader_change_count(), 1);
    }
}
