//! Reads a room's stored events as one list, newest first.
//!
//! Each kind of event has its own log, keyed by revision, and each document has a log of its updates. [`Events`] merges
//! these logs. It reads a log only when that log may hold the next event, and keeps no iterator open, because a room can
//! have thousands of documents.

use std::collections::{BinaryHeap, VecDeque};

use bytes::Bytes;
use conclave_types::{DocumentNumber, DocumentPath, ParticipantName, Revision, RoomUid, ShardId, Timestamp};

use super::{
    RecordedEntryChange, documents_changed_after_revision, first_commit_ending_at_or_after, local_header, message_log,
    newest_trimmed_document_change_revision,
};
use crate::codec::Record;
use crate::commit::spans::StoredCommitsSummary;
use crate::document::changes::ChangeRecord as PathRecord;
use crate::entry::changes::ChangeRecord as EntryRecord;
use crate::keys::Keys;
use crate::local::UpdateRecord;
use crate::message::MessageRecord;
use crate::state::load;
use crate::{ChangeKind, CommitSpan, FilesHeader, ReverseReads, StateHeader, StoredFileChange, TableError};

/// Maximum number and size of the records that one seek reads ahead.
const CHUNK_RECORDS: usize = 512;
const CHUNK_BYTES: usize = 256 << 10;

/// The history of one room. `reads` must be a snapshot.
#[derive(Clone, Copy)]
pub struct History<'a> {
    pub reads: &'a dyn ReverseReads,
    pub shard: ShardId,
    pub room: RoomUid,
}

/// One log of events.
#[derive(Debug, Clone)]
pub struct EventLog {
    kind: LogKind,
    /// The events up to this revision were dropped; 0 if none was.
    pub trimmed_to: Revision,
    /// Bounds of the events that are to be read: above `after`, and up to `last`.
    after: Revision,
    last: Revision,
}

#[derive(Debug, Clone)]
enum LogKind {
    Messages,
    Entries,
    Files,
    Paths,
    Updates(DocumentNumber, DocumentPath),
}

#[derive(Debug)]
pub struct StoredEvent {
    pub revision: Revision,
    pub time: Timestamp,
    pub participant: Option<ParticipantName>,
    pub stored_bytes: usize,
    pub content: EventContent,
}

#[derive(Debug)]
pub enum EventContent {
    /// A change of an entry, whose value is not loaded yet.
    Entry(RecordedEntryChange),
    Message(Bytes),
    Update {
        path: DocumentPath,
        bytes: usize,
    },
    /// A change of a file, or of a document's path.
    Path(ChangeKind),
}

impl EventLog {
    fn new(kind: LogKind, trimmed_to: Revision) -> Self {
        EventLog { kind, trimmed_to, after: trimmed_to, last: Revision(u64::MAX) }
    }

    fn decode(&self, (key, value): (Bytes, Bytes)) -> Result<StoredEvent, TableError> {
        let revision = Keys::parse_trailing_revision(&key)?;
        let stored_bytes = value.len();
        let (time, participant, content) = match &self.kind {
            LogKind::Messages => {
                let MessageRecord { time, sender, message, .. } = MessageRecord::decode(value)?;
                (time, Some(sender), EventContent::Message(message))
            }
            LogKind::Entries => {
                let record = EntryRecord::decode(value)?;
                (record.time, record.participant.clone(), EventContent::Entry(RecordedEntryChange { revision, record }))
            }
            LogKind::Files => {
                let StoredFileChange { time, participant, change } = StoredFileChange::decode(value)?;
                (time, Some(participant), EventContent::Path(ChangeKind::FileChanged(change)))
            }
            LogKind::Paths => {
                let PathRecord { time, participant, document, change, .. } = PathRecord::decode(value)?;
                (time, participant, EventContent::Path(change.of(document)))
            }
            LogKind::Updates(_, path) => {
                let UpdateRecord { time, author, update, .. } = UpdateRecord::decode(value)?;
                (time, Some(author), EventContent::Update { path: path.clone(), bytes: update.len() })
            }
        };
        Ok(StoredEvent { revision, time, participant, stored_bytes, content })
    }
}

impl<'a> History<'a> {
    pub fn message_log(&self) -> Result<EventLog, TableError> {
        Ok(EventLog::new(LogKind::Messages, message_log(self.reads, self.shard, self.room)?.trimmed_to))
    }

    pub fn entry_log(&self) -> Result<EventLog, TableError> {
        let header = StateHeader::load(self.reads, &self.keys(), self.room)?;
        Ok(EventLog::new(LogKind::Entries, header.map_or(Revision(0), |header| header.trimmed_to)))
    }

    pub fn file_log(&self) -> Result<EventLog, TableError> {
        let header: Option<FilesHeader> = load(self.reads, &self.keys().files_header(self.room))?;
        Ok(EventLog::new(LogKind::Files, header.map_or(Revision(0), |header| header.trimmed_to)))
    }

    /// Returns the log of path changes, and the log of each wanted document that has changed after a revision.
    pub fn document_logs(
        &self,
        after: Revision,
        is_wanted: &dyn Fn(&DocumentPath) -> bool,
    ) -> Result<Vec<EventLog>, TableError> {
        let History { reads, shard, room } = *self;
        let trimmed_to = newest_trimmed_document_change_revision(reads, shard, room)?;
        let mut logs = vec![EventLog::new(LogKind::Paths, trimmed_to)];
        for document in documents_changed_after_revision(reads, shard, room, after)? {
            if is_wanted(&document.path) {
                let header = local_header(reads, shard, room, document.number)?;
                let trimmed_to = header.map_or(Revision(0), |header| header.kept_from);
                let after = trimmed_to.max(before(document.create_revision));
                let kind = LogKind::Updates(document.number, document.path);
                logs.push(EventLog { kind, trimmed_to, after, last: document.revision });
            }
        }
        Ok(logs)
    }

    /// Merges the events of `logs` whose revisions are above `after` and at most `last`.
    pub fn events(self, logs: Vec<EventLog>, after: Revision, last: Revision) -> Events<'a> {
        let reader = |log: EventLog| LogReader {
            log: EventLog { after: log.after.max(after), last: log.last.min(last), ..log },
            ahead: VecDeque::new(),
            chunk: 1,
        };
        let readers: Vec<_> = logs.into_iter().map(reader).collect();
        let order = readers.iter().enumerate().filter_map(|(index, reader)| Some((reader.bound()?, index))).collect();
        Events { history: self, readers, order }
    }

    pub fn oldest_event(&self, log: &EventLog) -> Result<Option<StoredEvent>, TableError> {
        self.first_between(log, log.after, log.last)
    }

    /// Returns the revision of the newest event up to `last` whose time is early, or 0 if there is none. Times never
    /// fall as revisions rise, so each log narrows the binary search for the following ones.
    pub fn last_early_revision(
        &self,
        logs: &[EventLog],
        mut last: Revision,
        is_early: &dyn Fn(Timestamp) -> bool,
    ) -> Result<Revision, TableError> {
        let mut found = Revision(0);
        for log in logs {
            let mut from = found.max(log.after);
            let mut to = last.min(log.last);
            let mut probe = from;
            while from < to {
                match self.first_between(log, probe, to)? {
                    Some(event) if is_early(event.time) => (from, found) = (event.revision, event.revision),
                    Some(event) => (to, last) = (probe, before(event.revision)),
                    None => to = probe,
                }
                probe = Revision(from.0.midpoint(to.0));
            }
        }
        Ok(found)
    }

    /// Returns the newest commit that begins at or before `revision`.
    pub fn commit_up_to(&self, revision: Revision) -> Result<Option<CommitSpan>, TableError> {
        let History { reads, shard, room } = *self;
        let next = first_commit_ending_at_or_after(reads, shard, room, revision)?;
        if next.is_some_and(|commit| commit.first <= revision) {
            return Ok(next);
        }
        let summary: Option<StoredCommitsSummary> = load(reads, &self.keys().commit_summary_key(room))?;
        let Some(summary) = summary.filter(|summary| summary.trimmed_to < revision) else { return Ok(None) };
        let key_after = |revision| self.keys().key_range_of_later_commits(room, revision).start;
        match reads.scan_back(&key_after(summary.trimmed_to), &key_after(revision)).next().transpose()? {
            Some((key, _)) => first_commit_ending_at_or_after(reads, shard, room, Keys::parse_trailing_revision(&key)?),
            None => Ok(None),
        }
    }

    fn first_between(
        &self,
        log: &EventLog,
        after: Revision,
        last: Revision,
    ) -> Result<Option<StoredEvent>, TableError> {
        let mut pairs = self.reads.scan(&self.key_after(log, after), &self.key_after(log, last.max(after)));
        pairs.next().map(|pair| log.decode(pair?)).transpose()
    }

    fn key_after(&self, log: &EventLog, revision: Revision) -> Vec<u8> {
        let keys = self.keys();
        match log.kind {
            LogKind::Messages => keys.message_key_range_after_revision(self.room, revision).start,
            LogKind::Entries => keys.entry_changes_key_range(self.room, revision).start,
            LogKind::Files => keys.file_changes(self.room, revision).start,
            LogKind::Paths => keys.later_path_changes_key_range(self.room, revision).start,
            LogKind::Updates(document, _) => keys.key_range_of_later_updates(self.room, document, revision).start,
        }
    }

    pub(super) fn keys(&self) -> Keys {
        Keys::new(self.shard)
    }
}

/// The events of several logs, newest first.
pub struct Events<'a> {
    history: History<'a>,
    readers: Vec<LogReader>,
    /// The bound and the index of each reader that may have more events.
    order: BinaryHeap<(Revision, usize)>,
}

impl Iterator for Events<'_> {
    type Item = Result<StoredEvent, TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (_, index) = self.order.pop()?;
            let reader = &mut self.readers[index];
            let next = reader.ahead.pop_front().map(Ok).or_else(|| reader.read_ahead(&self.history).err().map(Err));
            self.order.extend(reader.bound().map(|bound| (bound, index)));
            if next.is_some() {
                return next;
            }
        }
    }
}

struct LogReader {
    /// The part of the log that has not been read.
    log: EventLog,
    ahead: VecDeque<StoredEvent>,
    /// Number of records for the next seek. It doubles, so that at most half of the reading is wasted.
    chunk: usize,
}

impl LogReader {
    /// Returns the highest revision that the next event can have.
    fn bound(&self) -> Option<Revision> {
        self.ahead.front().map(|event| event.revision).or((self.log.last > self.log.after).then_some(self.log.last))
    }

    fn read_ahead(&mut self, history: &History<'_>) -> Result<(), TableError> {
        let end = history.key_after(&self.log, self.log.last);
        self.log.last = self.log.after;
        let mut bytes = 0;
        for pair in history.reads.scan_back(&history.key_after(&self.log, self.log.after), &end) {
            let event = self.log.decode(pair?)?;
            let revision = event.revision;
            bytes += event.stored_bytes;
            self.ahead.push_back(event);
            if self.ahead.len() >= self.chunk || bytes >= CHUNK_BYTES {
                self.log.last = before(revision);
                break;
            }
        }
        self.chunk = CHUNK_RECORDS.min(self.chunk * 2);
        Ok(())
    }
}

fn before(revision: Revision) -> Revision {
    Revision(revision.0.saturating_sub(1))
}
