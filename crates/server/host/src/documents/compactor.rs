//! Compacts documents and removes the leftover data of deleted documents, locally on this replica.
//!
//! Every replica compacts independently, without the Raft log. The compactor reads a document's compacted state and its
//! later updates from one snapshot of the store, and merges them on the worker pool. The compactor writes the result
//! in small steps, each between two applied log entries ([`conclave_raft::Group::write_local`]). It gives up if the
//! document was deleted or replaced in the meantime. Compaction does not change the document's content, so no event is
//! published.
//!
//! A crash cannot leave a document half compacted, because only the last step changes what readers see. A crash loses
//! only the in-memory list of documents that may need compaction; later updates put a document on the list again. A
//! scan, called a sweep, removes the leftover data of deleted documents. A sweep runs whenever the shard starts, and so
//! also finishes the work of a sweep that a crash interrupted.
//!
//! A shard compacts one document at a time, and a host compacts at most one document per core at a time. Each document
//! is compacted at most once per [`MIN_INTERVAL`]. A document that cannot be compacted is left unchanged, which only
//! makes its readers download more data.

mod compaction;
mod sweep;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use conclave_types::Clock;
use tracing::{error, warn};

use crate::documents::marks::{DocumentKey, Work};
use crate::shard::Shard;

use compaction::{Compacted, compact};

/// Minimum time between two compactions of a document, or between two scans for the data of deleted documents. If
/// several compactions or scans are requested during this time, only one runs afterwards.
const MIN_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of documents whose failed compaction is remembered.
const MAX_FAILED: usize = 1_024;

/// Compacts documents, and removes the stored content of deleted documents. Runs until the future is dropped.
pub async fn run(shard: Arc<Shard>, clock: Arc<dyn Clock>) {
    let mut compactor = Compactor { shard, clock, cooldowns: BTreeMap::new(), failed: HashMap::new() };
    compactor.sweep().await;
    loop {
        let work = compactor.next_work().await;
        for key in work.ripe {
            compactor.compact_if_needed(key).await;
        }
        if work.dropped && compactor.start_task_or_defer_until_cooldown_ends(Task::Sweep) {
            compactor.sweep().await;
        }
    }
}

/// A job of the document compactor. The same job runs at most once per [`MIN_INTERVAL`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Compact(DocumentKey),
    Sweep,
}

/// The pause during which a task that has just run may not run again. `until` is the end of the pause on the monotonic
/// clock. `wanted` is true if the task was requested again during the pause.
#[derive(Debug, Clone, Copy)]
struct Cooldown {
    until: Duration,
    wanted: bool,
}

struct Compactor {
    shard: Arc<Shard>,
    clock: Arc<dyn Clock>,
    /// The tasks that ran within the last [`MIN_INTERVAL`], each with the time at which it may run again.
    cooldowns: BTreeMap<Task, Cooldown>,
    /// Documents whose compaction failed, with their update count at that time.
    failed: HashMap<DocumentKey, u64>,
}

impl Compactor {
    /// Waits until new work is requested, or until a postponed task may run because the required pause since its last
    /// run (its cooldown) has ended.
    async fn next_work(&mut self) -> Work {
        loop {
            let now = self.clock.monotonic();
            let work = self.expired(now);
            if !work.is_empty() {
                return work;
            }
            let next = self.cooldowns.values().filter(|rest| rest.wanted).map(|rest| rest.until).min();
            let expired = async {
                match next {
                    Some(until) => tokio::time::sleep(until.saturating_sub(now)).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                work = self.shard.marks().work() => return work,
                () = expired => {}
            }
        }
    }

    /// Removes the cooldowns that have ended. A cooldown is the pause before a task may run again. Returns the tasks
    /// that were requested during those cooldowns and may now run.
    fn expired(&mut self, now: Duration) -> Work {
        let mut work = Work::default();
        self.cooldowns.retain(|task, rest| {
            if rest.until > now {
                return true;
            }
            match task {
                Task::Compact(key) if rest.wanted => drop(work.ripe.insert(*key)),
                Task::Sweep if rest.wanted => work.dropped = true,
                Task::Compact(_) | Task::Sweep => {}
            }
            false
        });
        work
    }

    /// Enforces a pause (cooldown) between two runs of a task. If the task may run now, starts its next cooldown and
    /// returns true. Otherwise defers the task until the cooldown ends, and returns false.
    fn start_task_or_defer_until_cooldown_ends(&mut self, task: Task) -> bool {
        let now = self.clock.monotonic();
        match self.cooldowns.get_mut(&task) {
            Some(rest) if rest.until > now => {
                rest.wanted = true;
                false
            }
            _ => {
                self.cooldowns.insert(task, Cooldown { until: now + MIN_INTERVAL, wanted: false });
                true
            }
        }
    }

    async fn compact_if_needed(&mut self, key: DocumentKey) {
        let updates = match compaction::due(&self.shard, key) {
            Ok(Some(updates)) => updates,
            Ok(None) => return,
            Err(reason) => return error!(shard = self.shard.id().0, %reason, "cannot check a document's update count"),
        };
        // After a failed compaction, retry only once the document has twice as many updates as at the failure. The data
        // that could not be merged is still in the document, so an earlier retry would probably fail again.
        if self.failed.get(&key).is_some_and(|failed| updates < 2 * failed)
            || !self.start_task_or_defer_until_cooldown_ends(Task::Compact(key))
        {
            return;
        }
        match compact(&self.shard, key).await {
            Ok(Compacted::Swapped) => drop(self.failed.remove(&key)),
            Ok(Compacted::Overtaken) => {}
            Err(reason) => self.record_failed_compaction(key, updates, &reason),
        }
    }

    fn record_failed_compaction(&mut self, key: DocumentKey, updates: u64, reason: &compaction::CompactError) {
        let (room, document) = key;
        if let compaction::CompactError::Stopped = reason {
            return;
        }
        if self.failed.len() >= MAX_FAILED {
            self.failed.clear();
        }
        if self.failed.insert(key, updates).is_none() {
            let (shard, document) = (self.shard.id().0, document.0);
            warn!(shard, %room, document, %reason, "a document cannot be compacted; its updates are kept as they are");
        }
    }

    async fn sweep(&mut self) {
        if let Err(reason) = sweep::sweep(&self.shard).await {
            error!(shard = self.shard.id().0, %reason, "cannot remove leftover data of deleted documents");
        }
    }
}
