//! Decides whether this host is ready. "Ready" means that another host may be stopped without a shard losing its
//! majority. Kubernetes counts the ready hosts before it allows a host to be stopped.
//!
//! A host is ready when it meets these requirements:
//!
//! - The host has every replica that the cluster table lists for it.
//! - Each replica is a voter and has caught up with the log. Replicas that are still moving to the host are exempt.
//! - The store accepts writes.
//! - The disk neither hangs nor is much slower than its peers'. This requirement has no grace period.
//!
//! A requirement that was met within the last [`GRACE_PERIOD`] still counts as met, so a brief lapse under load or
//! during an election does not make a host unready. A newly started host must first meet each requirement once.

mod observer;

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_raft::DiskCondition;
use conclave_types::{GroupId, ReplicaId};

pub use observer::{Observer, add_readiness_endpoint};

/// Time for which a host stays ready after a readiness requirement stops being met.
const GRACE_PERIOD: Duration = Duration::from_secs(30);
/// Maximum number of committed entries that a replica may lack and still count as caught up. It is not zero, because
/// under load every follower lags a little.
const CAUGHT_UP_WITHIN: u64 = 1_000;
/// Maximum number of replicas listed by name in a not-ready message; the others are only counted.
const NAMED_REPLICAS: usize = 5;

/// The facts about this host that decide its readiness, at one moment.
#[derive(Debug, Clone)]
pub struct HostReadinessFacts {
    /// The replicas that the cluster table lists for this host. A replica that this host has not opened maps to `None`.
    /// The whole field is `None` until this host has registered its current store (its RocksDB database) in the cluster
    /// table.
    pub replicas: Option<BTreeMap<(GroupId, ReplicaId), Option<ReplicaReadinessFacts>>>,
    pub takes_writes: bool,
}

/// The facts about one local replica that decide the host's readiness, at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaReadinessFacts {
    pub has_stopped: bool,
    /// True if the replica is a voter and no membership change of its group is in progress.
    pub has_vote: bool,
    /// True if this replica is in contact with its group:
    ///
    /// - A follower that knows its leader must have heard from the leader recently.
    /// - Any other replica must have heard recently from a majority of the voters, counting itself.
    pub hears_majority: bool,
    /// Number of committed entries that the replica has not applied. `None` until it knows the commit index.
    pub entries_behind: Option<u64>,
}

/// One of the things that must hold for a host to be ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Requirement {
    Registration,
    Writes,
    Replica(GroupId, ReplicaId),
}

/// The time at which each readiness requirement was last met, on the host's monotonic clock.
pub type MetAt = BTreeMap<Requirement, Duration>;

/// Reason why the host does not meet a readiness requirement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum UnreadyReason {
    Registration,
    Writes,
    Replica,
    Running,
    Vote,
    Majority,
    Entries,
}

/// Returns the reason why a host with this disk is not ready, if any.
pub fn disk_problem(condition: DiskCondition) -> Option<String> {
    match condition {
        DiskCondition::Healthy => None,
        DiskCondition::Slow => Some("the disk is much slower than those of the other hosts".to_owned()),
        DiskCondition::Hung => Some("the disk hangs".to_owned()),
    }
}

/// Decides whether a host is ready, from its current state and the time at which each readiness requirement was last
/// met.
///
/// Returns those times, updated for the next call, and a one-line reason if the host is not ready.
pub fn decide(view: &HostReadinessFacts, before: &MetAt, now: Duration) -> (MetAt, Option<String>) {
    let mut met_at = MetAt::new();
    let mut missing: BTreeMap<UnreadyReason, Vec<GroupId>> = BTreeMap::new();
    for (requirement, lack) in view.requirements() {
        let Some(lack) = lack else {
            met_at.insert(requirement, now);
            continue;
        };
        match before.get(&requirement) {
            Some(at) if now.saturating_sub(*at) < GRACE_PERIOD => {
                met_at.insert(requirement, *at);
            }
            _ => missing.entry(lack).or_default().extend(requirement.group()),
        }
    }
    let reasons: Vec<String> = missing.iter().map(|(lack, groups)| lack.describe(groups)).collect();
    (met_at, Some(reasons.join("; ")).filter(|reason| !reason.is_empty()))
}

impl HostReadinessFacts {
    /// Returns every readiness requirement. Each unmet requirement comes with the reason why it is not met.
    fn requirements(&self) -> Vec<(Requirement, Option<UnreadyReason>)> {
        let registration = self.replicas.is_none().then_some(UnreadyReason::Registration);
        let writes = (!self.takes_writes).then_some(UnreadyReason::Writes);
        let replicas = self.replicas.iter().flatten().map(|((group, replica), view)| {
            (
                Requirement::Replica(*group, *replica),
                view.as_ref().map_or(Some(UnreadyReason::Replica), ReplicaReadinessFacts::lack),
            )
        });
        [(Requirement::Registration, registration), (Requirement::Writes, writes)].into_iter().chain(replicas).collect()
    }
}

impl ReplicaReadinessFacts {
    const CAUGHT_UP: Self = Self { has_stopped: false, has_vote: true, hears_majority: true, entries_behind: Some(0) };

    fn lack(&self) -> Option<UnreadyReason> {
        if self.has_stopped {
            Some(UnreadyReason::Running)
        } else if !self.has_vote {
            Some(UnreadyReason::Vote)
        } else if !self.hears_majority {
            Some(UnreadyReason::Majority)
        } else if self.entries_behind.is_none_or(|behind| behind > CAUGHT_UP_WITHIN) {
            Some(UnreadyReason::Entries)
        } else {
            None
        }
    }
}

impl Requirement {
    fn group(self) -> Option<GroupId> {
        match self {
            Requirement::Replica(group, _) => Some(group),
            Requirement::Registration | Requirement::Writes => None,
        }
    }
}

impl UnreadyReason {
    fn describe(self, groups: &[GroupId]) -> String {
        let state = match self {
            UnreadyReason::Registration => {
                return "the cluster's table does not list this host with its store yet".to_owned();
            }
            UnreadyReason::Writes => {
                return "the store takes no writes until its flushes and compactions catch up".to_owned();
            }
            UnreadyReason::Replica => "not open yet",
            UnreadyReason::Running => "stopped",
            UnreadyReason::Vote => "without a vote yet",
            UnreadyReason::Majority => "cut off from their leader or majority",
            UnreadyReason::Entries => "behind",
        };
        let name = |group: &GroupId| if *group == GroupId::META { "metadata".to_owned() } else { group.to_string() };
        let mut names: Vec<String> = groups.iter().take(NAMED_REPLICAS).map(name).collect();
        if let Some(others @ 1..) = groups.len().checked_sub(NAMED_REPLICAS) {
            names.push(format!("{others} more"));
        }
        format!("replicas {state}: {}", names.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAUGHT_UP: ReplicaReadinessFacts = ReplicaReadinessFacts::CAUGHT_UP;
    const START: Duration = Duration::from_secs(1_000);

    /// Builds a host that has these replicas and accepts writes. The first replica belongs to the metadata group.
    fn host(replicas: &[Option<ReplicaReadinessFacts>]) -> HostReadinessFacts {
        let replicas = (0..).zip(replicas).map(|(group, view)| ((GroupId(group), ReplicaId(7)), view.clone()));
        HostReadinessFacts { replicas: Some(replicas.collect()), takes_writes: true }
    }

    /// Returns the reason why a host that has just started and is described by `view` is not ready, or `None` if it is
    /// ready.
    fn why_new_host_is_unready(view: &HostReadinessFacts) -> Option<String> {
        decide(view, &MetAt::new(), START).1
    }

    #[test]
    fn a_host_whose_replicas_have_caught_up_is_ready_at_once() {
        assert_eq!(why_new_host_is_unready(&host(&[Some(CAUGHT_UP), Some(CAUGHT_UP)])), None);
        let under_load = ReplicaReadinessFacts { entries_behind: Some(CAUGHT_UP_WITHIN), ..CAUGHT_UP };
        assert_eq!(why_new_host_is_unready(&host(&[Some(under_load)])), None);
        assert_eq!(why_new_host_is_unready(&host(&[])), None, "a host that joined later has no replicas");
    }

    #[test]
    fn host_missing_from_the_cluster_table_is_not_ready() {
        let missing =
            why_new_host_is_unready(&HostReadinessFacts { replicas: None, takes_writes: true }).expect("not ready");
        assert_eq!(missing, "the cluster's table does not list this host with its store yet");
    }

    #[test]
    fn not_ready_message_names_missing_non_voting_and_lagging_replicas() {
        let learner = ReplicaReadinessFacts { has_vote: false, ..CAUGHT_UP };
        let behind = ReplicaReadinessFacts { entries_behind: Some(CAUGHT_UP_WITHIN + 1), ..CAUGHT_UP };
        let unknown = ReplicaReadinessFacts { entries_behind: None, ..CAUGHT_UP };
        let missing =
            why_new_host_is_unready(&host(&[Some(learner), None, Some(CAUGHT_UP), Some(behind), Some(unknown)]));
        let expected = "replicas not open yet: shard 0; replicas without a vote yet: metadata; replicas behind: shard 2, \
                        shard 3";
        assert_eq!(missing.as_deref(), Some(expected));
    }

    #[test]
    fn not_ready_message_lists_five_replicas_and_counts_the_rest() {
        let missing = why_new_host_is_unready(&host(&[None, None, None, None, None])).expect("not ready");
        assert_eq!(missing, "replicas not open yet: metadata, shard 0, shard 1, shard 2, shard 3");
        let missing = why_new_host_is_unready(&host(&vec![None; 129])).expect("not ready");
        assert_eq!(missing, "replicas not open yet: metadata, shard 0, shard 1, shard 2, shard 3, 124 more");
    }

    #[test]
    fn host_stays_ready_if_a_replica_recovers_within_the_grace_period() {
        let lapses = [
            ReplicaReadinessFacts { hears_majority: false, ..CAUGHT_UP },
            ReplicaReadinessFacts { entries_behind: Some(100_000), ..CAUGHT_UP },
            ReplicaReadinessFacts { has_vote: false, ..CAUGHT_UP },
        ];
        for lapse in lapses {
            let (met_at, missing) = decide(&host(&[Some(CAUGHT_UP)]), &MetAt::new(), START);
            assert_eq!(missing, None);
            let lapsed = host(&[Some(lapse)]);
            let (met_at, missing) = decide(&lapsed, &met_at, START + GRACE_PERIOD - Duration::from_secs(1));
            assert_eq!(missing, None);
            let (met_at, missing) = decide(&lapsed, &met_at, START + GRACE_PERIOD);
            assert!(missing.is_some(), "{lapsed:?}");
            assert_eq!(decide(&host(&[Some(CAUGHT_UP)]), &met_at, START + GRACE_PERIOD).1, None, "ready again at once");
        }
    }

    #[test]
    fn long_write_stall_makes_the_host_unready() {
        let (met_at, _) = decide(&host(&[]), &MetAt::new(), START);
        let stalled = HostReadinessFacts { takes_writes: false, ..host(&[]) };
        assert_eq!(decide(&stalled, &met_at, START + GRACE_PERIOD / 2).1, None);
        assert!(
            decide(&stalled, &met_at, START + GRACE_PERIOD).1.is_some_and(|missing| missing.starts_with("the store"))
        );
    }

    #[test]
    fn replacement_replica_gets_no_readiness_grace_period() {
        let (met_at, _) = decide(&host(&[Some(CAUGHT_UP)]), &MetAt::new(), START);
        let replaced = BTreeMap::from([((GroupId::META, ReplicaId(8)), None)]);
        let view = HostReadinessFacts { replicas: Some(replaced), takes_writes: true };
        assert_eq!(decide(&view, &met_at, START).1.as_deref(), Some("replicas not open yet: metadata"));
    }
}
