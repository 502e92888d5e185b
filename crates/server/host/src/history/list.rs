//! Lists one page of a room's events, newest first.
//!
//! The unit of a page is a group: a whole commit, or an event outside any commit. Old values are added at the end, in one
//! pass over the earlier changes.

use std::collections::BTreeSet;
use std::iter::Peekable;

use conclave_proto::time::{timestamp, timestamp_from_protobuf};
use conclave_proto::v1::listed_event::Kind;
use conclave_proto::v1::{self, Topic, entry_change};
use conclave_room::read::{EventContent, Events, RecordedEntryChange};
use conclave_room::{EntryChange, TableError};
use conclave_types::{Revision, Timestamp};
use prost::Message;

use super::queue_writes::QueueWrite;
use super::summary::{excerpt, subjects, summary};
use super::{Past, invalid_page_token};
use crate::faults::Fault;
use crate::fields;
use crate::shard::broken;

/// Maximum number and size of the records that a page reads, listed or not. Old values may take this size again.
const MAX_EXAMINED_EVENTS: usize = 10_000;
const MAX_EXAMINED_BYTES: usize = 16 << 20;
/// Size at which a page is full. It leaves space in the response for the rest of a commit, and for the old values.
const PAGE_BYTES: usize = 1 << 20;
/// Maximum size of `search`, which is compared with every examined event.
const MAX_SEARCH_BYTES: usize = 512;

impl Past {
    pub fn list_events(&self, request: &v1::ListEventsRequest) -> Result<v1::ListEventsResponse, Fault> {
        let topics = self.topics(&request.topics)?;
        let size = fields::page_size(request.page_size)?;
        if request.search.len() > MAX_SEARCH_BYTES {
            return Err(Fault::too_large("search", MAX_SEARCH_BYTES, request.search.len()));
        }
        let times = [time("start_time", request.start_time)?, time("end_time", request.end_time)?];
        let prefix = format!("{}.", self.room);
        let last = match (request.page_token.as_str(), request.max_revision) {
            ("", 0) => self.revision.0,
            ("", revision) => revision,
            (token, _) => {
                token.strip_prefix(&prefix).and_then(|rest| rest.parse().ok()).ok_or_else(invalid_page_token)?
            }
        };
        let reader = self.reader(request, &topics, Revision(last), times).map_err(broken)?;
        let (mut events, next) = reader.page(request, size).map_err(broken)?;
        let next = self.add_previous_values(&mut events).map_err(broken)?.or(next);
        let next_page_token = next.map(|next| format!("{prefix}{next}")).unwrap_or_default();
        Ok(v1::ListEventsResponse { events, next_page_token, revision: self.revision.0 })
    }

    fn reader(
        &self,
        request: &v1::ListEventsRequest,
        topics: &[Topic],
        last: Revision,
        [start, end]: [Option<Timestamp>; 2],
    ) -> Result<Reader<'_>, TableError> {
        let history = self.history();
        let after = Revision(request.after_revision);
        let last = last.min(self.revision);
        let last = history.commit_up_to(last)?.map_or(last, |commit| commit.last.max(last));
        let mut logs = Vec::new();
        for topic in topics {
            logs.extend(match topic {
                Topic::Documents if request.omit_document_updates => history.document_logs(after, &|_| false)?,
                _ => self.logs(*topic, after)?,
            });
        }
        let is_before = |time, limit| self.offset.to_wall(time) < limit;
        let last_before = |limit| history.last_early_revision(&logs, last, &|time| is_before(time, limit));
        let stored_after = start.map(last_before).transpose()?.unwrap_or(after).max(after);
        let stored_last = end.map(last_before).transpose()?.unwrap_or(last);
        let mut writes = if topics.contains(&Topic::Queues) { self.queue_writes(after) } else { Vec::new() };
        writes.retain(|write| {
            write.revision <= last
                && start.is_none_or(|start| !is_before(write.time, start))
                && end.is_none_or(|end| is_before(write.time, end))
        });
        let stored = history.events(logs, stored_after, stored_last).peekable();
        Ok(Reader { past: self, stored, writes, examined: 0, examined_bytes: 0 })
    }

    /// If the old values are too large to read, cuts the page, and returns the revision at which the next one begins.
    fn add_previous_values(&self, events: &mut Vec<v1::ListedEvent>) -> Result<Option<Revision>, TableError> {
        let history = self.history();
        let has_previous = |event: &&v1::ListedEvent| matches!(&event.kind, Some(Kind::EntryChange(it)) if !it.created);
        let wanted: BTreeSet<_> = events.iter().filter(has_previous).map(|event| Revision(event.revision)).collect();
        let previous = history.previous_changes(&wanted)?;
        let mut bytes = 0;
        let mut commit = 0;
        for (index, event) in events.iter_mut().enumerate() {
            let revision = Revision(event.revision);
            if bytes > MAX_EXAMINED_BYTES && (commit == 0 || commit != event.commit_revision) {
                events.truncate(index);
                return Ok(Some(revision));
            }
            commit = event.commit_revision;
            if let (Some(Kind::EntryChange(change)), Some(previous)) = (&mut event.kind, previous.get(&revision))
                && let EntryChange::Written(entry) = history.load_change(previous)?
            {
                bytes += previous.size_bytes();
                change.previous_value = Some(excerpt(&entry.value));
            }
        }
        Ok(None)
    }
}

fn time(field: &str, time: Option<prost_types::Timestamp>) -> Result<Option<Timestamp>, Fault> {
    let invalid = || Fault::field_invalid(field, "must be a valid time");
    time.map(|time| timestamp_from_protobuf(&time).ok_or_else(invalid)).transpose()
}

/// Merges the stored events with the queue writes.
struct Reader<'a> {
    past: &'a Past,
    stored: Peekable<Events<'a>>,
    /// Oldest first.
    writes: Vec<QueueWrite>,
    examined: usize,
    examined_bytes: usize,
}

/// An event that the caller may see.
struct Candidate {
    event: v1::ListedEvent,
    /// The change whose value is loaded if the event is listed.
    entry: Option<RecordedEntryChange>,
}

impl Reader<'_> {
    /// Returns the events of a page, and the revision at which the next page begins.
    fn page(
        mut self,
        request: &v1::ListEventsRequest,
        size: usize,
    ) -> Result<(Vec<v1::ListedEvent>, Option<Revision>), TableError> {
        let history = self.past.history();
        let search = request.search.to_lowercase();
        let mut events = Vec::new();
        let mut bytes = 0;
        let mut newest_commit = history.commit_up_to(self.past.revision)?;
        while let Some(revision) = self.next_revision()? {
            let is_spent = self.examined >= MAX_EXAMINED_EVENTS || self.examined_bytes >= MAX_EXAMINED_BYTES;
            if is_spent || events.len() >= size || bytes >= PAGE_BYTES {
                return Ok((events, Some(revision)));
            }
            if newest_commit.is_some_and(|commit| commit.first > revision) {
                newest_commit = history.commit_up_to(revision)?;
            }
            let commit = newest_commit.filter(|commit| commit.last >= revision);
            let first = commit.map_or(revision, |commit| commit.first);
            let mut group = Vec::new();
            while let Some(next) = self.next_revision()?.filter(|next| *next >= first) {
                group.extend(self.take(next)?.filter(|candidate| candidate.is_selected(request)));
            }
            if search.is_empty() || group.iter().any(|candidate| candidate.contains(&search)) {
                for candidate in group {
                    let mut event = self.load(candidate)?;
                    event.commit_revision = commit.map_or(0, |commit| commit.last.0);
                    bytes += event.encoded_len();
                    events.push(event);
                }
            }
        }
        Ok((events, None))
    }

    fn next_revision(&mut self) -> Result<Option<Revision>, TableError> {
        let stored = self.stored.peek().map(Result::as_ref).transpose().map_err(TableError::clone)?;
        Ok(stored.map(|event| event.revision).max(self.writes.last().map(|write| write.revision)))
    }

    /// Removes the next event, which has `revision`. Returns `None` if the caller may not see it.
    fn take(&mut self, revision: Revision) -> Result<Option<Candidate>, TableError> {
        self.examined += 1;
        let (time, kind, participant, entry) = match self.writes.pop_if(|write| write.revision == revision) {
            Some(write) => (write.time, Kind::QueueWrite(write.summary()), write.participant, None),
            None => {
                let Some(stored) = self.stored.next().transpose()? else { return Ok(None) };
                self.examined_bytes += stored.stored_bytes;
                let Some(kind) = summary(&stored.content, &self.past.claims) else { return Ok(None) };
                let entry = if let EventContent::Entry(change) = stored.content { Some(change) } else { None };
                (stored.time, kind, stored.participant, entry)
            }
        };
        let event = v1::ListedEvent {
            revision: revision.0,
            time: Some(timestamp(time)),
            participant: participant.map(|name| name.to_string()).unwrap_or_default(),
            commit_revision: 0,
            kind: Some(kind),
        };
        Ok(Some(Candidate { event, entry }))
    }

    fn load(&mut self, Candidate { mut event, entry }: Candidate) -> Result<v1::ListedEvent, TableError> {
        if let (Some(Kind::EntryChange(change)), Some(recorded)) = (&mut event.kind, entry) {
            self.examined_bytes += recorded.size_bytes();
            match self.past.history().load_change(&recorded)? {
                EntryChange::Written(entry) => {
                    change.set_kind(entry_change::Kind::Written);
                    change.value = Some(excerpt(&entry.value));
                    change.created = entry.version == 1;
                }
                EntryChange::Deleted => change.set_kind(entry_change::Kind::Deleted),
                EntryChange::Expired => change.set_kind(entry_change::Kind::Expired),
            }
        }
        Ok(event)
    }
}

impl Candidate {
    fn is_selected(&self, request: &v1::ListEventsRequest) -> bool {
        (request.participant.is_empty() || request.participant == self.event.participant)
            && (request.subject.is_empty() || self.subjects().any(|subject| subject == request.subject))
    }

    fn contains(&self, lowercase: &str) -> bool {
        self.subjects().chain([self.event.participant.as_str()]).any(|text| text.to_lowercase().contains(lowercase))
    }

    fn subjects(&self) -> impl Iterator<Item = &str> {
        self.event.kind.iter().flat_map(subjects)
    }
}
