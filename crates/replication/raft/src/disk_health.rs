//! Notices that this node's disk hangs or is much slower than its peers', and then gives up the node's leaderships.
//!
//! Heartbeats do not depend on the disk, so no follower would replace such a leader. The log writer and the syncer note
//! when their work begins and ends, and a [task](monitor) reads those times. While they are long, the task
//! [times a write](probe) on each peer, and the [`judge`] compares the two. Nothing here waits for this node's disk.

mod judge;
pub(crate) mod monitor;
pub(crate) mod probe;

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Time without a judgement after which the runtime itself counts as blocked by the disk.
const JUDGEMENT_LIFE: Duration = Duration::from_secs(10);

/// State of a node's disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DiskCondition {
    #[default]
    Healthy,
    /// The disk finishes writes, but has lately been much slower than the disks of its peers.
    Slow,
    /// The disk does not finish its running write.
    Hung,
}

/// The progress of a node's log writes, and the last judgement of it. Holds no reference to the store.
#[derive(Default)]
pub struct DiskHealth(Mutex<State>);

#[derive(Default)]
struct State {
    write_began: Option<Instant>,
    sync_began: Option<Instant>,
    /// Total duration and number of the syncs that have ended since the last check.
    synced: Duration,
    syncs: u32,
    condition: DiskCondition,
    judged_at: Option<Instant>,
    /// True if all groups of this node can go on without it.
    is_dispensable: bool,
}

impl DiskHealth {
    pub fn condition(&self) -> DiskCondition {
        self.0.lock().condition
    }

    /// Returns the time for which the running write or sync has lasted; zero if none runs.
    pub fn write_age(&self) -> Duration {
        self.running_since().map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// True if ending the process costs nothing more than its hung disk does: the peers carry on without it, or its
    /// runtime is blocked too.
    pub fn may_process_end(&self) -> bool {
        let state = self.0.lock();
        state.judged_at.is_some_and(|at| state.is_dispensable || at.elapsed() > JUDGEMENT_LIFE)
    }

    pub(crate) fn time_write<T>(&self, write: impl FnOnce() -> T) -> T {
        self.0.lock().write_began = Some(Instant::now());
        let written = write();
        self.0.lock().write_began = None;
        written
    }

    /// Does nothing if the sync has begun already.
    pub(crate) fn begin_sync(&self) {
        self.0.lock().sync_began.get_or_insert_with(Instant::now);
    }

    pub(crate) fn end_sync(&self) {
        let mut state = self.0.lock();
        if let Some(began) = state.sync_began.take() {
            state.synced += began.elapsed();
            state.syncs = state.syncs.saturating_add(1);
        }
    }

    fn running_since(&self) -> Option<Instant> {
        let state = self.0.lock();
        state.write_began.into_iter().chain(state.sync_began).min()
    }

    /// Returns the mean duration of the syncs that have ended since the last call.
    fn take_mean_sync(&self) -> Option<Duration> {
        let mut state = self.0.lock();
        let syncs = std::mem::take(&mut state.syncs);
        std::mem::take(&mut state.synced).checked_div(syncs)
    }

    fn publish(&self, condition: DiskCondition, is_dispensable: bool) {
        let mut state = self.0.lock();
        state.condition = condition;
        state.judged_at = Some(Instant::now());
        state.is_dispensable = is_dispensable;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn process_may_end_only_if_it_is_dispensable_or_judgements_have_ceased() {
        let health = DiskHealth::default();
        advance(2 * JUDGEMENT_LIFE).await;
        assert!(!health.may_process_end(), "a starting node knows nothing of its peers");
        health.publish(DiskCondition::Hung, true);
        assert!(health.may_process_end());
        health.publish(DiskCondition::Hung, false);
        assert!(!health.may_process_end());
        advance(2 * JUDGEMENT_LIFE).await;
        assert!(health.may_process_end());
    }
}
