//! Tracks the followers that answer their leader but are far behind it.
//!
//! A large snapshot takes minutes. If the leader purged its log as usual meanwhile, the follower would need another
//! snapshot afterwards, and would never catch up. So the leader keeps more of its log for such a follower, and its host
//! slows bulk writes. A follower that does not answer causes neither.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use conclave_storage::Engine;
use conclave_types::ReplicaId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Group;
use crate::disk_claims::scarce_space;

/// Size of a node's [`CatchUpBudget`], as a multiple of `keep_log_bytes`.
const KEPT_LOG_FACTOR: u64 = 32;
/// Number of missing entries from which a follower is behind. This many full entries are a quarter of the usual log.
const BEHIND_ENTRIES: u64 = 64;
/// Time without an answer after which a follower no longer counts.
const MAX_SILENCE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct CatchingUp(Mutex<BTreeMap<ReplicaId, Follower>>);

struct Follower {
    /// The first entry that the follower needs after its snapshot; `None` if it catches up without a snapshot.
    needs_from: Option<u64>,
    /// False until the follower has answered anything since its snapshot began.
    has_answered: bool,
    expires: Instant,
}

/// The log that all leaders of a node together may keep for followers that get snapshots.
pub(crate) struct CatchUpBudget {
    engine: Arc<dyn Engine>,
    bytes: u64,
    /// Each [`BudgetShare`] holds one reference.
    shares: Arc<()>,
}

/// Counts its group among those that divide the budget.
pub(crate) struct BudgetShare(Arc<()>);

impl CatchUpBudget {
    pub(crate) fn new(engine: Arc<dyn Engine>, keep_log_bytes: u64) -> Self {
        CatchUpBudget { engine, bytes: keep_log_bytes.saturating_mul(KEPT_LOG_FACTOR), shares: Arc::default() }
    }

    pub(crate) fn take_share(&self) -> BudgetShare {
        BudgetShare(self.shares.clone())
    }

    /// Returns the present size of `share`, which is zero while the disk is nearly full.
    pub(crate) fn bytes_of(&self, share: &BudgetShare) -> u64 {
        match scarce_space(&*self.engine) {
            Some(_) => 0,
            None => self.bytes / (Arc::strong_count(&share.0) as u64 - 1),
        }
    }
}

/// How close a follower that gets a snapshot is to needing another one, in percent.
#[derive(Default)]
pub(crate) struct LogPressure(AtomicU64);

impl LogPressure {
    /// The pressure rises from 0 at half of `most_bytes` to 200 at all of it, where writes nearly stop.
    pub(crate) fn set(&self, needed_bytes: u64, most_bytes: u64) {
        let percent = needed_bytes.saturating_sub(most_bytes / 2).saturating_mul(400) / most_bytes.max(1);
        self.0.store(percent, Ordering::Relaxed);
    }

    pub(crate) fn clear(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

impl Group {
    /// Tells how much writes must slow down so that the retained log lasts until a snapshot has arrived. The scale is
    /// that of [`Engine::pressure`].
    pub fn log_pressure(&self) -> f64 {
        self.0.log.pressure.0.load(Ordering::Relaxed) as f64 / 100.0
    }

    /// True if this leader has a follower that answers, but is far behind.
    pub fn has_follower_catching_up(&self) -> bool {
        !self.0.log.catching_up.needs().is_empty()
    }
}

impl CatchingUp {
    /// Notes that `replica` is about to get a snapshot of the entries before `end`.
    pub(crate) fn begin_snapshot(&self, replica: ReplicaId, end: u64) {
        let follower = Follower { needs_from: Some(end), has_answered: false, expires: Instant::now() + MAX_SILENCE };
        self.0.lock().insert(replica, follower);
    }

    pub(crate) fn record_answer(&self, replica: ReplicaId) {
        if let Some(follower) = self.0.lock().get_mut(&replica) {
            follower.has_answered = true;
            follower.expires = Instant::now() + MAX_SILENCE;
        }
    }

    /// Notes that `replica` has the entries before `held_end`, while the leader has those before `log_end`.
    pub(crate) fn record_progress(&self, replica: ReplicaId, held_end: u64, log_end: u64) {
        let mut followers = self.0.lock();
        let needs_from = followers.remove(&replica).and_then(|follower| follower.needs_from).map(|_| held_end);
        if log_end.saturating_sub(held_end) >= BEHIND_ENTRIES {
            let expires = Instant::now() + MAX_SILENCE;
            followers.insert(replica, Follower { needs_from, has_answered: true, expires });
        }
    }

    /// Forgets a follower that cannot catch up for now, so that it does not slow down writes.
    pub(crate) fn forget(&self, replica: ReplicaId) {
        self.0.lock().remove(&replica);
    }

    /// Forgets all followers, because this replica no longer leads.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Returns the first entry that any follower needs after its snapshot.
    pub(crate) fn first_needed_index(&self) -> Option<u64> {
        self.needs().into_iter().flatten().min()
    }

    fn needs(&self) -> Vec<Option<u64>> {
        let mut followers = self.0.lock();
        followers.retain(|_, follower| Instant::now() < follower.expires);
        followers.values().filter(|follower| follower.has_answered).map(|follower| follower.needs_from).collect()
    }
}

#[cfg(test)]
mod tests {
    use conclave_storage::{DiskSpace, MemoryEngine};

    use super::*;

    const FOLLOWER: ReplicaId = ReplicaId(2);

    #[test]
    fn groups_divide_the_budget_and_get_nothing_from_a_nearly_full_disk() {
        let engine = Arc::new(MemoryEngine::new());
        let budget = CatchUpBudget::new(engine.clone(), 100);
        let [first, second] = [budget.take_share(), budget.take_share()];
        assert_eq!(budget.bytes_of(&first), 1_600);
        drop(second);
        assert_eq!(budget.bytes_of(&first), 3_200);
        engine.set_disk_space(DiskSpace { total_bytes: 8 << 20, free_bytes: 2 << 20, reserve_bytes: 1 << 20 });
        assert_eq!(budget.bytes_of(&first), 0);
    }

    #[test]
    fn pressure_begins_at_half_of_the_retained_log_and_refuses_writes_before_its_end() {
        let pressure = LogPressure::default();
        for (needed, percent) in [(0, 0), (500, 0), (750, 100), (1_000, 200)] {
            pressure.set(needed, 1_000);
            assert_eq!(pressure.0.load(Ordering::Relaxed), percent, "{needed} bytes");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn log_after_a_snapshot_is_needed_until_the_follower_has_caught_up() {
        let followers = CatchingUp::default();
        followers.begin_snapshot(FOLLOWER, 100);
        assert_eq!(followers.first_needed_index(), None, "the follower may be down");
        followers.record_answer(FOLLOWER);
        assert_eq!(followers.first_needed_index(), Some(100));
        followers.record_progress(FOLLOWER, 300, 900);
        assert_eq!(followers.first_needed_index(), Some(300));
        followers.record_progress(FOLLOWER, 899, 900);
        assert!(followers.needs().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn lagging_follower_counts_until_it_falls_silent() {
        let followers = CatchingUp::default();
        followers.record_progress(FOLLOWER, 300, 900);
        assert_eq!(followers.needs(), [None]);
        tokio::time::advance(MAX_SILENCE).await;
        assert!(followers.needs().is_empty());
    }
}
