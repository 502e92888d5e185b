//! The Raft log of one group. openraft writes and reads the log. An entry is applied only after it is written to the
//! engine.
//!
//! Each change to the log's entries takes effect in memory first, and the log positions in memory are authoritative.
//! The log writer later writes the changes to the engine, in the same order. An appended entry goes through three
//! stages: readable from the cache at once, then written to the engine, then synced. If a method must not be called
//! concurrently, its comment says so.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_faults::{Point, reached};
use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_types::GroupId;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::catch_up::{CatchingUp, LogPressure};
use crate::commit_notice::Hurry;
use crate::disk_claims::DiskReports;
use crate::group::DecliningFollowers;
use crate::keys;
use crate::limits::{MAX_APPLY_BYTES, MAX_APPLY_ENTRIES, MAX_POINT_DELETES};
use crate::log_cache::{LogCache, LogCacheBudget, size};
use crate::log_scrub::ScrubProgress;
use crate::log_writer::{Acknowledge, LogQueue, LogWrite, LogWriterStopped};
use crate::milestones::Milestones;
use crate::stored_log::{StoredLog, index_after};
use crate::types::{Entry, EntryPayload, LogId, Vote};

pub(crate) struct GroupLog {
    pub(crate) group: GroupId,
    engine: Arc<dyn Engine>,
    pub(crate) queue: LogQueue,
    /// Every entry before this index is written to the engine, but not necessarily synced.
    written_end: Arc<watch::Sender<u64>>,
    /// All log entries before this index are committed, and durable on every replica.
    held_by_all: AtomicU64,
    /// How much space the followers have for further entries.
    pub(crate) disk_reports: DiskReports,
    pub(crate) declining: DecliningFollowers,
    pub(crate) catching_up: CatchingUp,
    pub(crate) pressure: LogPressure,
    pub(crate) commit_hurry: Hurry,
    state: Mutex<LogState>,
}

struct LogState {
    vote: Option<Vote>,
    committed: Option<LogId>,
    /// True if `committed` changed since it was last queued for writing.
    committed_changed: bool,
    purged: Option<LogId>,
    /// Index of the first entry. In an empty log, the index after the last purged entry.
    start: u64,
    last: Option<LogId>,
    cache: LogCache,
    /// Byte offsets within the log. At first they cover only the entries appended since the replica was opened. Offsets
    /// of older entries are added once the background verification of the log (the scrub) has read those entries.
    milestones: Milestones,
    /// Progress of the background verification (scrub) of the entries that existed at startup. `None` once the scrub is
    /// complete.
    scrubbing: Option<ScrubProgress>,
}

impl LogState {
    fn end(&self) -> u64 {
        index_after(self.last)
    }
}

impl GroupLog {
    pub(crate) fn open(
        group: GroupId,
        engine: Arc<dyn Engine>,
        queue: LogQueue,
        budget: &Arc<LogCacheBudget>,
    ) -> Result<Arc<GroupLog>, EngineError> {
        let StoredLog { vote, committed, purged, last } = StoredLog::read(&*engine, group)?;
        let state = LogState {
            vote,
            committed,
            committed_changed: false,
            purged,
            start: index_after(purged),
            last,
            cache: LogCache::new(budget.clone()),
            milestones: Milestones::default(),
            scrubbing: Some(ScrubProgress::of(index_after(purged)..index_after(last))),
        };
        let written_end = Arc::new(watch::Sender::new(state.end()));
        Ok(Arc::new(GroupLog {
            group,
            engine,
            queue,
            written_end,
            held_by_all: AtomicU64::new(0),
            disk_reports: DiskReports::default(),
            declining: DecliningFollowers::default(),
            catching_up: CatchingUp::default(),
            pressure: LogPressure::default(),
            commit_hurry: Hurry::default(),
            state: Mutex::new(state),
        }))
    }

    pub(crate) fn store_is_damaged(&self) -> bool {
        self.engine.damage().reported().is_some()
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        self.state.lock().vote
    }

    pub(crate) fn committed(&self) -> Option<LogId> {
        self.state.lock().committed
    }

    /// Returns the last purged log id and the last log id. They are equal if the log is empty.
    pub(crate) fn bounds(&self) -> (Option<LogId>, Option<LogId>) {
        let state = self.state.lock();
        (state.purged, state.last)
    }

    /// Saves the vote and returns once the vote's term and candidate are durable. Must not be called concurrently.
    ///
    /// openraft saves a vote a second time, marked as committed, once the candidate is elected. That second write is
    /// not synced, which shortens each change of leader. Losing the mark is safe, because the replica rejects the same
    /// rival candidates with or without it. The mark is written before the new leader's entries, so those entries
    /// cannot survive a crash without the mark.
    pub(crate) async fn save_vote(&self, vote: Vote) -> Result<(), LogWriterStopped> {
        let mut batch = WriteBatch::new();
        let key = keys::vote(self.group);
        let value = keys::encode_vote(&key, &vote);
        batch.put(Family::Log, key, value);
        if vote.committed && self.vote().is_some_and(|saved| saved.leader_id == vote.leader_id) {
            self.queue.write(LogWrite { batch, log_end: None, acknowledge: None, is_vote: true }).await?;
        } else {
            self.queue.write_vote(batch).await?;
        }
        self.state.lock().vote = Some(vote);
        Ok(())
    }

    /// Records the last committed log id in memory. The next append writes this log id to the engine.
    pub(crate) fn record_committed_log_id(&self, committed: Option<LogId>) {
        let mut state = self.state.lock();
        state.committed = committed;
        state.committed_changed = true;
    }

    /// Makes entries readable and queues them for writing. `acknowledge` is called once the entries are durable. Must
    /// not be called concurrently.
    pub(crate) async fn append(
        &self,
        entries: impl IntoIterator<Item = Entry>,
        acknowledge: Acknowledge,
    ) -> Result<(), LogWriterStopped> {
        let (batch, end) = {
            let mut state = self.state.lock();
            let batch = self.record_and_encode_new_entries(&mut state, entries);
            let written_end = *self.written_end.borrow();
            state.cache.shrink(written_end);
            (batch, state.end())
        };
        let log_end = Some((self.written_end.clone(), end));
        self.queue.write(LogWrite { batch, log_end, acknowledge: Some(acknowledge), is_vote: false }).await
    }

    fn record_and_encode_new_entries(
        &self,
        state: &mut LogState,
        entries: impl IntoIterator<Item = Entry>,
    ) -> WriteBatch {
        let mut batch = WriteBatch::new();
        for entry in entries {
            let index = entry.log_id.index;
            let key = keys::entry(self.group, index);
            let value = keys::encode_entry(&key, &entry);
            batch.put_without_copying(Family::Log, key, value.into());
            state.milestones.push(index, size(&entry) as u64);
            if state.last.is_none() {
                state.start = index;
            }
            state.last = Some(entry.log_id);
            if let EntryPayload::Normal(payload) = &entry.payload {
                payload.notify_proposer_of_append();
            }
            state.cache.push(entry);
        }
        if std::mem::take(&mut state.committed_changed)
            && let Some(committed) = &state.committed
        {
            let key = keys::committed(self.group);
            let value = keys::encode_log_id(&key, committed);
            batch.put(Family::Log, key, value);
        }
        batch
    }

    /// Deletes the entries after `last`, and waits until the deletion is durable. Without that wait, a crash could undo
    /// the deletion but keep a vote or entries that were written after it. Must not be called concurrently.
    pub(crate) async fn truncate_after(&self, last: Option<LogId>) -> Result<(), LogWriterStopped> {
        let (from, to) = {
            let mut state = self.state.lock();
            let from = index_after(last).max(state.start);
            let to = state.end();
            if from >= to {
                return Ok(());
            }
            state.last = last.max(state.purged);
            state.cache.truncate(from);
            state.milestones.truncate(from);
            if let Some(scrubbing) = &mut state.scrubbing {
                scrubbing.truncate(from);
            }
            (from, to)
        };
        let mut batch = WriteBatch::new();
        self.delete_entries(&mut batch, from, to);
        self.queue.write_durably(batch, Some((self.written_end.clone(), from))).await
    }

    /// Deletes the entries up to `to`, inclusive, without waiting for the deletion to be written. If a crash loses the
    /// deletion, the entries merely stay in the log. If the deletion survives a crash, so do the state changes of these
    /// entries: they were written earlier, and a crash loses only the newest writes. Must not be called concurrently.
    pub(crate) async fn purge(&self, to: LogId) -> Result<(), LogWriterStopped> {
        let (from, old_end, end) = {
            let mut state = self.state.lock();
            if state.purged >= Some(to) {
                return Ok(());
            }
            let (from, old_end) = (state.start, state.end());
            state.purged = Some(to);
            state.start = state.start.max(to.index + 1);
            state.last = state.last.max(Some(to));
            state.cache.remove_entries_before(to.index + 1);
            state.milestones.remove_entries_before(to.index + 1);
            if let Some(scrubbing) = &mut state.scrubbing {
                scrubbing.remove_entries_before(to.index + 1);
            }
            (from, old_end, state.end())
        };
        let mut batch = WriteBatch::new();
        let key = keys::purged(self.group);
        let value = keys::encode_log_id(&key, &to);
        batch.put(Family::Log, key, value);
        self.delete_entries(&mut batch, from, old_end.min(to.index + 1));
        // If `to` lies beyond the last entry, the purge also moves the end of the log forward to `to`.
        let log_end = (end > old_end).then(|| (self.written_end.clone(), end));
        self.queue.write(LogWrite { batch, log_end, acknowledge: None, is_vote: false }).await?;
        reached(Point::PurgeQueued);
        Ok(())
    }

    fn delete_entries(&self, batch: &mut WriteBatch, from: u64, to: u64) {
        if to.saturating_sub(from) > MAX_POINT_DELETES {
            batch.delete_range(Family::Log, keys::entries(self.group, from, to));
            return;
        }
        for index in from..to {
            batch.delete(Family::Log, keys::entry(self.group, index));
        }
    }

    /// Returns once the entry at `index` is written to the engine, which may be before it is synced.
    pub(crate) async fn written(&self, index: u64) -> Result<(), LogWriterStopped> {
        let mut end = self.written_end.subscribe();
        if *end.borrow_and_update() > index {
            return Ok(());
        }
        tokio::select! {
            reached = end.wait_for(|end| *end > index) => reached.map(|_| ()).map_err(|_| LogWriterStopped),
            () = self.queue.closed() => Err(LogWriterStopped),
        }
    }

    /// Lets the state machine apply log entries without waiting until they are written to the engine. openraft's
    /// storage test suite needs this, because the suite applies entries that it never appended.
    #[cfg(test)]
    pub(crate) fn treat_all_entries_as_written(&self) {
        self.written_end.send_replace(u64::MAX);
    }

    /// Returns the consecutive entries in `from..to` that the log holds. Stops when their size reaches `max_bytes`.
    pub(crate) fn read(&self, from: u64, to: u64, max_bytes: usize) -> Result<Vec<Entry>, EngineError> {
        self.engine.damage().reporting(self.read_without_reporting_damage(from, to, max_bytes))
    }

    fn read_without_reporting_damage(&self, from: u64, to: u64, max_bytes: usize) -> Result<Vec<Entry>, EngineError> {
        let mut read = CollectedEntries { entries: Vec::new(), bytes: 0, max_bytes };
        let mut next = from;
        loop {
            let stored_to = {
                let state = self.state.lock();
                next = next.max(state.start);
                let to = to.min(state.end());
                if next >= to || read.is_full() {
                    return Ok(read.entries);
                }
                match state.cache.first() {
                    Some(first) if first <= next => {
                        state.cache.copy(next, to, |entry| read.take(entry.clone()));
                        return Ok(read.entries);
                    }
                    first => first.map_or(to, |first| first.min(to)),
                }
            };
            let found = self.read_entries_from_engine(next, stored_to, &mut read)?;
            let state = self.state.lock();
            // A missing entry means that the store is damaged, unless the entry was truncated or purged while the lock
            // was released.
            if found < stored_to && !read.is_full() && state.start <= found && found < state.end() {
                return Err(EngineError::Damaged(format!(
                    "group {} lacks log entry {found} of its log {}..{}",
                    self.group.0,
                    state.start,
                    state.end()
                )));
            }
            if found < stored_to {
                return Ok(read.entries);
            }
            next = found;
        }
    }

    /// Reads entries from the engine. Returns the index after the last entry read.
    fn read_entries_from_engine(&self, from: u64, to: u64, read: &mut CollectedEntries) -> Result<u64, EngineError> {
        let mut next = from;
        for pair in self.engine.scan(Family::Log, keys::entries(self.group, from, to)) {
            let (key, value) = pair?;
            let entry = keys::decode_entry(&key, value)?;
            if entry.log_id.index != next || !read.take(entry) {
                break;
            }
            next += 1;
        }
        Ok(next)
    }

    /// Returns the index before which entries can be purged so that about `keep_bytes` of log remain. Returns `None` if
    /// the log is not known to exceed `keep_bytes`. Entries that existed at startup count only after the background
    /// verification of the log has read them.
    pub(crate) fn oldest_index_to_keep(&self, keep_bytes: u64) -> Option<u64> {
        self.state.lock().milestones.oldest_index_to_keep(keep_bytes)
    }

    /// Returns the fully replicated index: every replica has all log entries before this index. Returns zero until a
    /// leader has reported the index.
    pub(crate) fn held_by_all(&self) -> u64 {
        self.held_by_all.load(Ordering::Relaxed)
    }

    /// Raises the index before which every replica has all log entries. Ignores a value below the current index.
    pub(crate) fn update_fully_replicated_index(&self, end: u64) {
        self.held_by_all.fetch_max(end, Ordering::Relaxed);
    }

    /// Returns the size of the log in bytes. The size includes the entries that existed at startup only after the
    /// background check of the log (the scrub) has read all of them.
    pub(crate) fn measured_log_bytes(&self) -> u64 {
        self.state.lock().milestones.bytes()
    }

    /// Returns the approximate size of the entries from `index` on.
    pub(crate) fn bytes_from(&self, index: u64) -> u64 {
        self.state.lock().milestones.bytes_from(index)
    }

    /// Continues to check the entries that existed at startup for corruption and gaps. One call reads about
    /// `max_bytes`. Returns true if unchecked entries remain. Blocks the thread while the engine reads. Must not be
    /// called concurrently.
    pub(crate) fn scrub(&self, max_bytes: usize) -> Result<bool, EngineError> {
        let Some(range) = self.state.lock().scrubbing.as_ref().map(ScrubProgress::rest) else { return Ok(false) };
        let sizes = self.read_stored_entry_sizes(range.clone(), max_bytes);
        let sizes = self.engine.damage().reporting(sizes)?;
        let mut state = self.state.lock();
        let LogState { scrubbing: Some(scrubbing), milestones, .. } = &mut *state else { return Ok(false) };
        // A missing entry means that the store is damaged, unless the entry was truncated or purged during the read.
        let missing = scrubbing.add(range.start, &sizes, max_bytes);
        if let Some(index) = missing {
            drop(state);
            let missing = EngineError::Damaged(format!("group {} lacks log entry {index}", self.group.0));
            return self.engine.damage().reporting(Err(missing));
        }
        if scrubbing.is_done() {
            milestones.prepend(scrubbing.take_measured_byte_offsets());
            state.scrubbing = None;
            return Ok(false);
        }
        Ok(true)
    }

    /// Returns the sizes of the consecutive stored entries at the start of `range`.
    fn read_stored_entry_sizes(&self, range: std::ops::Range<u64>, max_bytes: usize) -> Result<Vec<u64>, EngineError> {
        let mut sizes = Vec::new();
        let mut bytes = 0;
        for pair in self.engine.scan_once(Family::Log, keys::entries(self.group, range.start, range.end)) {
            let (key, value) = pair?;
            let entry = keys::decode_entry(&key, value)?;
            if entry.log_id.index != range.start + sizes.len() as u64 || bytes >= max_bytes {
                break;
            }
            bytes += size(&entry);
            sizes.push(size(&entry) as u64);
        }
        Ok(sizes)
    }

    /// Reads the next batch of log entries to apply, starting at index `from`. Fails if the entry at `from` was already
    /// purged.
    pub(crate) fn read_next_apply_batch(&self, from: u64, to: u64) -> Result<Vec<Entry>, EngineError> {
        let batch_to = to.min(from.saturating_add(MAX_APPLY_ENTRIES as u64));
        let entries = self.read(from, batch_to, MAX_APPLY_BYTES)?;
        match entries.first() {
            Some(first) if first.log_id.index != from => {
                Err(EngineError::Damaged(format!("log entry {from} is gone before it was applied")))
            }
            _ => Ok(entries),
        }
    }
}

/// The entries collected so far by one read.
struct CollectedEntries {
    entries: Vec<Entry>,
    bytes: usize,
    max_bytes: usize,
}

impl CollectedEntries {
    fn is_full(&self) -> bool {
        self.bytes >= self.max_bytes
    }

    /// Adds an entry if it fits the byte limit; the first entry always fits. Returns true if it was added.
    fn take(&mut self, entry: Entry) -> bool {
        let bytes = size(&entry);
        if !self.entries.is_empty() && self.bytes + bytes > self.max_bytes {
            self.bytes = self.max_bytes;
            return false;
        }
        self.bytes += bytes;
        self.entries.push(entry);
        true
    }
}
