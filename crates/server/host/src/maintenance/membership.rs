//! Changes the Raft membership of each shard that this host leads until the membership matches the cluster table.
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
use conclave_types::ShardId;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use crate::serving::Serving;
use crate::shard::Shard;

/// Maximum number of groups whose membership is changed concurrently.
const MAX_CONCURRENT: usize = 2;
/// Time limit of one attempt to change a Raft group's membership. After the limit, the host turns to other groups that
/// need a change. The first group's new member keeps catching up in the background.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before a group's membership change is retried. Also the interval at which groups with unfinished changes are
/// polled.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Changes the Raft members of the shards that this host leads to match the cluster table, until the host stops.
pub async fn reconcile_shard_members(serving: Arc<Serving>, keep: CancellationToken) {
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
            let (shard, serving) = (due[&id].clone(), serving.clone());
            work.push(async move {
                attempt(&serving, &shard).await;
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

/// Returns the shards that this host leads and whose Raft members differ from those in the cluster table.
fn differing(serving: &Serving, table: &ClusterTable) -> BTreeMap<ShardId, Arc<Shard>> {
    let shards = serving.shards.read();
    let differs = |shard: &Shard| {
        let leads = matches!(*shard.group().leadership().borrow(), Leadership::Leader { .. });
        leads && next_membership_step(&shard.group().status(), table) != Step::Done
    };
    shards.iter().filter(|(_, shard)| differs(shard)).map(|(id, shard)| (*id, shard.clone())).collect()
}

async fn attempt(serving: &Serving, shard: &Shard) {
    let shard_id = shard.id().0;
    match reconcile(shard.group(), &serving.table, ATTEMPT_TIMEOUT).await {
        Reconciled::Equal { changes } => {
            serving.rebuilds.fetch_add(changes, Ordering::Relaxed);
        }
        Reconciled::NotLeading => {}
        Reconciled::NotYet => info!(shard = shard_id, "a new member has not caught up with the log yet"),
        Reconciled::Refused(reason) => debug!(shard = shard_id, %reason, "the members could not be changed yet"),
    }
}

/// Schedules membership changes fairly: the group that has waited longest goes first.
#[derive(Default)]
struct Scheduler {
    working: BTreeSet<ShardId>,
    ended: BTreeMap<ShardId, Instant>,
}

impl Scheduler {
    /// Returns the shards among `due` whose Raft membership change should start now. Each change counts as in progress
    /// until the caller calls `ended` for its shard.
    fn next(&mut self, due: impl Iterator<Item = ShardId>, now: Instant) -> Vec<ShardId> {
        let due: BTreeSet<ShardId> = due.collect();
        self.ended.retain(|id, _| due.contains(id));
        let rests = |id: &ShardId| self.ended.get(id).is_some_and(|ended| now.duration_since(*ended) < RETRY_DELAY);
        let mut waiting: Vec<_> = due.into_iter().filter(|id| !self.working.contains(id) && !rests(id)).collect();
        waiting.sort_by_key(|id| self.ended.get(id).copied());
        waiting.truncate(MAX_CONCURRENT.saturating_sub(self.working.len()));
        self.working.extend(&waiting);
        waiting
    }

    fn ended(&mut self, id: ShardId, now: Instant) {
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
        let all = || (0..4).map(ShardId);
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(turns.next(all(), at(0)), [ShardId(0), ShardId(1)]);
        assert_eq!(turns.next(all(), at(0)), [], "no more at once");
        turns.ended(ShardId(0), at(10));
        assert_eq!(turns.next(all(), at(10)), [ShardId(2)], "the first rests");
        turns.ended(ShardId(1), at(11));
        turns.ended(ShardId(2), at(12));
        assert_eq!(turns.next(all(), at(20)), [ShardId(3), ShardId(0)], "who never had a turn comes first");
    }
}
