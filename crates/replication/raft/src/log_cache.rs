//! Caches the newest entries of each group's log, so that replication and apply rarely read the engine.
//!
//! Entries that are not yet written to the engine are never evicted, because they exist nowhere else. All groups of a
//! node share one memory budget for their caches. While the node uses at most half of the budget, no group evicts
//! entries. When the node uses more, each group evicts its oldest entries that exceed its share. A group's share is
//! half the budget divided by the number of groups. So a busy group can use the memory that idle groups leave free, and
//! idle groups cannot permanently take a busy group's share.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::types::{Entry, EntryPayload};

/// Approximate memory used by an entry in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 96;

/// Memory budget shared by all log caches of a node.
#[derive(Debug)]
pub(crate) struct LogCacheBudget {
    limit_bytes: usize,
    used_bytes: AtomicUsize,
    caches: AtomicUsize,
}

impl LogCacheBudget {
    pub(crate) fn new(limit_bytes: usize) -> Self {
        LogCacheBudget { limit_bytes, used_bytes: AtomicUsize::new(0), caches: AtomicUsize::new(0) }
    }

    fn fair_share_bytes_per_group(&self) -> usize {
        self.limit_bytes / 2 / self.caches.load(Ordering::Relaxed).max(1)
    }

    fn is_over_half_of_budget_used(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) > self.limit_bytes / 2
    }
}

/// Cache of one group's newest entries, with consecutive indexes.
#[derive(Debug)]
pub(crate) struct LogCache {
    entries: VecDeque<Entry>,
    bytes: usize,
    budget: Arc<LogCacheBudget>,
}

impl LogCache {
    pub(crate) fn new(budget: Arc<LogCacheBudget>) -> Self {
        budget.caches.fetch_add(1, Ordering::Relaxed);
        LogCache { entries: VecDeque::new(), bytes: 0, budget }
    }

    /// Index of the oldest entry held.
    pub(crate) fn first(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.log_id.index)
    }

    /// Appends an entry. Clears the cache first if the entry's index is not the next one.
    pub(crate) fn push(&mut self, entry: Entry) {
        let follows = self.entries.back().is_none_or(|last| last.log_id.index + 1 == entry.log_id.index);
        if !follows {
            self.remove_entries_before(u64::MAX);
        }
        let bytes = size(&entry);
        self.bytes += bytes;
        self.budget.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.entries.push_back(entry);
    }

    /// Passes the entries in `from..to` to `take` until it returns false. Does nothing if `from` is not cached.
    pub(crate) fn copy(&self, from: u64, to: u64, mut take: impl FnMut(&Entry) -> bool) {
        let Some(offset) = self.first().and_then(|first| from.checked_sub(first)) else { return };
        let Ok(offset) = usize::try_from(offset) else { return };
        for entry in self.entries.iter().skip(offset) {
            if entry.log_id.index >= to || !take(entry) {
                return;
            }
        }
    }

    /// Drops entries from `from` on.
    pub(crate) fn truncate(&mut self, from: u64) {
        while self.entries.back().is_some_and(|entry| entry.log_id.index >= from) {
            let entry = self.entries.pop_back();
            self.release(entry);
        }
    }

    /// Drops entries before `to`.
    pub(crate) fn remove_entries_before(&mut self, to: u64) {
        while self.entries.front().is_some_and(|entry| entry.log_id.index < to) {
            let entry = self.entries.pop_front();
            self.release(entry);
        }
    }

    /// Evicts the oldest entries that are already written to the engine, if the node's cache budget is running low.
    pub(crate) fn shrink(&mut self, written_to: u64) {
        let share = self.budget.fair_share_bytes_per_group();
        while self.bytes > share
            && self.budget.is_over_half_of_budget_used()
            && self.entries.front().is_some_and(|entry| entry.log_id.index < written_to)
        {
            let entry = self.entries.pop_front();
            self.release(entry);
        }
    }

    fn release(&mut self, entry: Option<Entry>) {
        let bytes = entry.as_ref().map_or(0, size);
        self.bytes -= bytes;
        self.budget.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for LogCache {
    fn drop(&mut self) {
        self.remove_entries_before(u64::MAX);
        self.budget.caches.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns the size of an entry, as counted against the cache budget and the append size limit.
pub(crate) fn size(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(payload) => ENTRY_OVERHEAD_BYTES + payload.bytes.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => ENTRY_OVERHEAD_BYTES,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use openraft::entry::RaftEntry as _;

    use super::*;
    use crate::types::{LeaderId, LogId};

    fn entry(index: u64) -> Entry {
        let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, index);
        Entry::new(log_id, EntryPayload::Normal(Bytes::from(vec![0; 1_000]).into()))
    }

    fn indexes(cache: &LogCache, from: u64, to: u64) -> Vec<u64> {
        let mut found = Vec::new();
        cache.copy(from, to, |entry| {
            found.push(entry.log_id.index);
            true
        });
        found
    }

    fn filled(budget: &Arc<LogCacheBudget>, entries: std::ops::Range<u64>) -> LogCache {
        let mut cache = LogCache::new(budget.clone());
        entries.for_each(|index| cache.push(entry(index)));
        cache
    }

    #[test]
    fn cache_returns_a_range_only_if_the_start_of_the_range_is_cached() {
        let cache = filled(&Arc::new(LogCacheBudget::new(1 << 20)), 5..10);
        assert_eq!(indexes(&cache, 6, 9), [6, 7, 8]);
        assert_eq!(indexes(&cache, 8, 100), [8, 9]);
        assert!(indexes(&cache, 4, 9).is_empty());
        assert!(indexes(&cache, 10, 20).is_empty());
    }

    #[test]
    fn unwritten_entries_are_never_evicted() {
        let budget = Arc::new(LogCacheBudget::new(4_000));
        let mut cache = filled(&budget, 0..20);
        cache.shrink(0);
        assert_eq!(cache.first(), Some(0));
        cache.shrink(7);
        assert_eq!(cache.first(), Some(7));
        cache.shrink(20);
        assert!(cache.bytes <= budget.fair_share_bytes_per_group());
    }

    #[test]
    fn pushing_after_an_index_gap_clears_the_cache() {
        let mut cache = filled(&Arc::new(LogCacheBudget::new(1 << 20)), 0..3);
        cache.push(entry(9));
        assert_eq!(cache.first(), Some(9));
        assert_eq!(indexes(&cache, 9, 10), [9]);
    }

    #[test]
    fn dropped_cache_releases_its_whole_budget() {
        let budget = Arc::new(LogCacheBudget::new(1 << 20));
        let mut cache = filled(&budget, 0..10);
        cache.truncate(6);
        cache.remove_entries_before(2);
        assert_eq!(indexes(&cache, 2, 100), [2, 3, 4, 5]);
        drop(cache);
        assert_eq!(budget.used_bytes.load(Ordering::Relaxed), 0);
        assert_eq!(budget.caches.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn busy_group_may_use_cache_memory_that_idle_groups_do_not_use() {
        let budget = Arc::new(LogCacheBudget::new(100_000));
        let quiet = filled(&budget, 0..3);
        let mut busy = filled(&budget, 0..200);
        busy.shrink(200);
        assert!(busy.bytes > budget.fair_share_bytes_per_group(), "uses more than its share");
        assert!(busy.bytes + quiet.bytes <= budget.limit_bytes / 2, "all together stay in the budget");
        assert_eq!(quiet.first(), Some(0));
    }
}
