//! Reads a room's key-value state and its changes.
//!
//! An entry counts as absent from its expiry time on, even if it is still stored. The current time is the highest
//! timestamp of any applied log entry.

use conclave_types::{EntryKey, KeyPrefix, KeySelector, ParticipantName, Revision, RoomUid, ShardId, Timestamp};

use super::{clock, revision};
use crate::codec::Record;
use crate::entry::{changes, expire};
use crate::keys::Keys;
use crate::state::load;
use crate::tables::{Pairs, ReverseReads};
use crate::{Entry, EntryChange, SkippedRevisions, StateHeader, TableError, TableReads};

/// Maximum number of records that one read skips because they have expired or were not asked for. The limit bounds the
/// duration of a read.
const MAX_SKIPPED_RECORDS: usize = 1_024;

/// The key-value state of one room. `reads` must be a snapshot.
pub struct StateView<'a, R: TableReads + ?Sized> {
    reads: &'a R,
    keys: Keys,
    room: RoomUid,
    /// The room's revision in the snapshot.
    pub revision: Revision,
}

/// Limits on the results of one read. A read always processes at least one record, even if that record exceeds the
/// limits.
#[derive(Debug, Clone, Copy)]
pub struct ReadLimits {
    pub count: usize,
    pub bytes: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EntryPage {
    pub entries: Vec<(EntryKey, Entry)>,
    /// The key after which the next read continues; `None` if no entry follows.
    pub continue_after: Option<EntryKey>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEntryChange {
    pub revision: Revision,
    pub time: Timestamp,
    /// Participant that made the change. `None` if the entry expired.
    pub participant: Option<ParticipantName>,
    pub key: EntryKey,
    pub change: EntryChange,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangePage {
    pub changes: Vec<StoredEntryChange>,
    /// The page contains all requested changes up to this revision. On the last page, this is the room's latest
    /// revision in the storage snapshot that was read.
    pub read_to: Revision,
}

impl<'a, R: TableReads + ?Sized> StateView<'a, R> {
    /// Opens a view of a room's key-value state. Returns `None` if the room does not exist or is being deleted.
    pub fn open(reads: &'a R, shard: ShardId, room: RoomUid) -> Result<Option<Self>, TableError> {
        Ok(revision(reads, shard, room)?.map(|revision| StateView { reads, keys: Keys::new(shard), room, revision }))
    }

    pub fn header(&self) -> Result<StateHeader, TableError> {
        Ok(StateHeader::load(self.reads, &self.keys, self.room)?.unwrap_or_default())
    }

    /// True if the stored changes lead from the entries that a client saw at `revision` to the present entries.
    pub fn has_all_changes_after(&self, revision: Revision) -> Result<bool, TableError> {
        Ok(revision >= self.header()?.trimmed_to
            && SkippedRevisions::load(self.reads, &self.keys, self.room)?.end_after(revision).is_none())
    }

    pub fn clock(&self) -> Result<Timestamp, TableError> {
        clock(self.reads, self.keys.shard_id())
    }

    pub fn entry(&self, key: &EntryKey) -> Result<Option<Entry>, TableError> {
        match load::<Entry>(self.reads, &self.keys.entry(self.room, key))? {
            Some(entry) if entry.expire_time.is_some() && entry.is_expired_at(self.clock()?) => Ok(None),
            entry => Ok(entry),
        }
    }

    /// Returns the selected entries whose keys are greater than `after`, in key order.
    pub fn entries(
        &self,
        selector: &KeySelector,
        after: Option<&EntryKey>,
        limits: ReadLimits,
    ) -> Result<EntryPage, TableError> {
        self.entries_from(selector, None, after, limits)
    }

    /// Like [`Self::entries`], but also leaves out the keys that are smaller than `start`.
    pub fn entries_from(
        &self,
        selector: &KeySelector,
        start: Option<&EntryKey>,
        after: Option<&EntryKey>,
        limits: ReadLimits,
    ) -> Result<EntryPage, TableError> {
        let range = self.keys.entries(self.room, selector, after);
        let start = start.map(|start| self.keys.entry(self.room, start)).unwrap_or_default();
        self.page(self.reads.scan(&start.clamp(range.start, range.end.clone()), &range.end), limits)
    }

    /// Returns the selected entries whose keys are at most `start` and smaller than `before`, the greatest key first.
    pub fn entries_back_from(
        &self,
        selector: &KeySelector,
        start: Option<&EntryKey>,
        before: Option<&EntryKey>,
        limits: ReadLimits,
    ) -> Result<EntryPage, TableError>
    where
        R: ReverseReads,
    {
        let range = self.keys.entries(self.room, selector, None);
        let after_start = start.map(|start| self.keys.entries(self.room, selector, Some(start)).start);
        let before = before.map(|before| self.keys.entry(self.room, before));
        let end = after_start.into_iter().chain(before).fold(range.end, Ord::min);
        if end <= range.start {
            return Ok(EntryPage::default());
        }
        self.page(self.reads.scan_back(&range.start, &end), limits)
    }

    fn page(&self, pairs: Pairs<'_>, limits: ReadLimits) -> Result<EntryPage, TableError> {
        let clock = self.clock()?;
        let (mut entries, mut last, mut bytes) = (Vec::new(), None, 0);
        for (scanned, pair) in pairs.enumerate() {
            let (key, value) = pair?;
            bytes += key.len() + value.len();
            if limits.must_stop_before_next_record(scanned, entries.len(), bytes) {
                return Ok(EntryPage { entries, continue_after: last });
            }
            let (key, entry) = (self.keys.parse_entry_key_from_storage_key(&key)?, Entry::decode(value)?);
            if !entry.is_expired_at(clock) {
                entries.push((key.clone(), entry));
            }
            last = Some(key);
        }
        Ok(EntryPage { entries, continue_after: None })
    }

    /// Returns the changes after revision `after`, oldest first, but only for the keys that `is_wanted` accepts.
    /// Changes up to the header's `trimmed_to` are no longer stored, so the caller must check that `after` is at least
    /// `trimmed_to`.
    pub fn changes(
        &self,
        after: Revision,
        is_wanted: impl Fn(&EntryKey) -> bool,
        limits: ReadLimits,
    ) -> Result<ChangePage, TableError> {
        let (mut page, mut bytes) = (ChangePage { changes: Vec::new(), read_to: after }, 0);
        for (scanned, stored) in changes::after(self.reads, &self.keys, self.room, after).enumerate() {
            let (revision, record) = stored?;
            let is_wanted = is_wanted(&record.key);
            bytes += if is_wanted { record.size_bytes() as usize } else { 0 };
            if limits.must_stop_before_next_record(scanned, page.changes.len(), bytes) {
                return Ok(page);
            }
            page.read_to = revision;
            if is_wanted {
                let change = record.load_change(self.reads, &self.keys, self.room, revision)?;
                let (time, participant, key) = (record.time, record.participant, record.key);
                page.changes.push(StoredEntryChange { revision, time, participant, key, change });
            }
        }
        page.read_to = self.revision.max(after);
        Ok(page)
    }

    /// True if a key-value entry under `prefix` may have expired but not yet been removed. The room records an expiry
    /// as a change only when the room removes the entry.
    pub fn may_have_expired_under(&self, prefix: &KeyPrefix) -> Result<bool, TableError> {
        expire::may_have_expired_under(self.reads, &self.keys, &self.header()?, self.room, prefix, self.clock()?)
    }
}

impl ReadLimits {
    /// True if a read has reached one of its limits and must stop before the next record. `scanned` and `found` count
    /// the records read and the results found so far. `bytes` already includes the size of the next record.
    fn must_stop_before_next_record(&self, scanned: usize, found: usize, bytes: usize) -> bool {
        scanned > 0 && (found >= self.count || bytes > self.bytes || scanned - found >= MAX_SKIPPED_RECORDS)
    }
}
