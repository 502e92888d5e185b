//! Changes the Raft membership of each group that this host leads until the membership matches the cluster table.
//!
//! `conclave-cluster` performs the change for one group; this module chooses which groups to change. Only a few groups
//! change at once, because a new member needs a copy of a whole replica. Each attempt has a time limit, so an
//! unresponsive new member does not block other groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use conclave_cluster::ClusterTable;
use conclave_cluster::membership::{Reconciled, Step, next_membership_step, reconcile};
use conclave_raft::Leadership;
use conclave_types::GroupId;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use crate::group::HostedGroup;
use crate::serving::Serving;

/// Maximum number of groups whose membership is changed concurrently.
const MAX_CONCURRENT: usize = 2;
/// Time limit of one attempt to change a Raft group's membership. After the limit, the host turns to other groups that
/// need a change. The first group's new member keeps catching up in the background.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before a group's membership change is retried. Also the interval at which groups with unfinished changes are
/// polled.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Changes the Raft members of the groups that this host leads to match the cluster table, until the host stops.
pub async fn reconcile_group_members(serving: Arc<Serving>, keep: CancellationToken) {
    let mut leadership = serving.leadership_changed.subscribe();
    let mut table = serving.table.clone();
    let mut work = FuturesUnordered::new();
    let mut turns = Scheduler::default();
    loop {
        leadership.borrow_and_update();
        let due = match table.borrow_and_update().clone() {
            Some(table) => differing(&serving, &table),
            None => BTreeMap::new(),
        };
        let is_due = !due.is_empty();
        for id in turns.next(due.keys().copied(), Instant::now()) {
            let (group, serving) = (due[&id].clone(), serving.clone());
            work.push(async move {
                attempt(&serving, &group).await;
                id
            });
        }
        tokio::select! {
            () = keep.cancelled() => return,
            changed = leadership.changed() => if changed.is_err() { return },
            changed = table.changed() => if changed.is_err() { return },
            Some(id) = work.next() => turns.ended(id, Instant::now()),
            () = tokio::time::sleep(RETRY_DELAY), if is_due => {}
        }
    }
}

/// Returns the groups that this host leads and whose Raft members differ from those in the cluster table.
fn differing(serving: &Serving, table: &ClusterTable) -> BTreeMap<GroupId, Arc<HostedGroup>> {
    let groups = serving.groups.read();
    let differs = |group: &HostedGroup| {
        let leads = matches!(*group.raft.leadership().borrow(), Leadership::Leader { .. });
        leads && next_membership_step(&group.raft.status(), table) != Step::Done
    };
    groups.iter().filter(|(_, group)| differs(group)).map(|(id, group)| (*id, group.clone())).collect()
}

async fn attempt(serving: &Serving, group: &HostedGroup) {
    let group_id = group.raft.id().0;
    match reconcile(&group.raft, &serving.table, ATTEMPT_TIMEOUT).await {
        Reconciled::Equal { changes } => {
            serving.rebuilds.fetch_add(changes, Ordering::Relaxed);
        }
        Reconciled::NotLeading => {}
        Reconciled::NotYet => info!(group = group_id, "a new member has not caught up with the log yet"),
        Reconciled::Refused(reason) => debug!(group = group_id, %reason, "the members could not be changed yet"),
    }
}

/// Schedules membership changes fairly: the group that has waited longest goes first.
#[derive(Default)]
struct Scheduler {
    working: BTreeSet<GroupId>,
    ended: BTreeMap<GroupId, Instant>,
}

impl Scheduler {
    /// Returns the groups among `due` whose Raft membership change should start now. Each change counts as in progress
    /// until the caller calls `ended` for its group.
    fn next(&mut self, due: impl Iterator<Item = GroupId>, now: Instant) -> Vec<GroupId> {
        let due: BTreeSet<GroupId> = due.collect();
        self.ended.retain(|id, _| due.contains(id));
        let rests = |id: &GroupId| self.ended.get(id).is_some_and(|ended| now.duration_since(*ended) < RETRY_DELAY);
        let mut waiting: Vec<_> = due.into_iter().filter(|id| !self.working.contains(id) && !rests(id)).collect();
        waiting.sort_by_key(|id| self.ended.get(id).copied());
        waiting.truncate(MAX_CONCURRENT.saturating_sub(self.working.len()));
        self.working.extend(&waiting);
        waiting
    }

    fn ended(&mut self, id: GroupId, now: Instant) {
        self.working.remove(&id);
        self.ended.insert(id, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stuck_membership_change_does_not_starve_other_groups() {
        let mut turns = Scheduler::default();
        let start = Instant::now();
        let all = || (0..4).map(GroupId);
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(turns.next(all(), at(0)), [GroupId(0), GroupId(1)]);
        assert_eq!(turns.next(all(), at(0)), [], "no more at once");
        turns.ended(GroupId(0), at(10));
        assert_eq!(turns.next(all(), at(10)), [GroupId(2)], "the first rests");
        turns.ended(GroupId(1), at(11));
        turns.ended(GroupId(2), at(12));
        assert_eq!(turns.next(all(), at(20)), [GroupId(3), GroupId(0)], "who never had a turn comes first");
    }
}
