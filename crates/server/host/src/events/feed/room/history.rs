//! Reads from storage the events of a room that happened after a given revision.
//!
//! Reading ends at the revision that the room had when reading began. The reader merges these sources in revision
//! order:
//!
//! - the room's durable messages;
//! - the creations, renames and deletions of documents;
//! - the updates of each document;
//! - the latest state of each queue;
//! - the changes of key-value entries and of files.
//!
//! The reader works in steps, and each step reads from one snapshot of the store. A document's metadata and its updates
//! are therefore consistent, even if the document is compacted meanwhile. Between steps, the reader holds only its
//! positions and a small read-ahead buffer.
//!
//! When it starts, the reader makes one storage read for each document and queue of the room. Afterwards, it usually
//! fetches 64 updates of a document with one read. If the updates of very many documents are interleaved, it needs one
//! read per update.

mod documents;
mod entries;
mod files;

use std::collections::VecDeque;
use std::sync::Arc;

use conclave_proto::events::EncodedEvent;
use conclave_proto::v1;
use conclave_room::ChangeKind;
use conclave_room::read::{self, QueueView, StoredDocumentChange, StoredMessage};
use conclave_storage::EngineView;
use conclave_types::limits::MAX_DOCUMENT_CHANGES;
use conclave_types::{DocumentNumber, Revision, ShardId};

use super::topics::Topics;
use crate::events::changes;
use crate::events::commits::CommitLookup;
use crate::events::feed::backlog::Backlog;
use crate::events::feed::element::{ELEMENT_BYTES, ELEMENT_EVENTS};
use crate::events::feed::messages;
use crate::events::feed::place::SubscriptionContext;
use crate::faults::Fault;
use crate::shard::broken;
use crate::shard::tables::{EngineTables, SnapshotTables};

use documents::Documents;
use entries::EntryChangeReader;
use files::FileChangeReader;

pub struct History {
    /// The room's revision when the subscriber began to catch up. The catch-up reads stored events only up to this
    /// revision.
    upto: Revision,
    /// All events up to this revision have been read from storage and added to the subscriber's send buffer.
    read_to: Revision,
    /// Revision up to which the room has discarded its records of document creations, renames and deletions. If the
    /// subscriber has missed some of these records, it must be told of the gap. `None` if it missed none, or has
    /// already been told.
    forgotten: Option<Revision>,
    messages: Option<Messages>,
    changes: VecDeque<StoredDocumentChange>,
    queues: VecDeque<(Revision, QueueView)>,
    documents: Documents,
    entries: Option<EntryChangeReader>,
    files: Option<FileChangeReader>,
}

struct Messages {
    waiting: VecDeque<StoredMessage>,
    /// The revision up to which messages have been read from storage.
    read_to: Revision,
}

/// The kind of stored record that supplies the next event. Events with the same revision are sent in the order of these
/// variants. For example, a document's creation comes before the document's first update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StoredEventSource {
    Change,
    Document(DocumentNumber),
    Message,
    Queue,
    Entry,
    File,
}

/// A consistent snapshot of the store, for reading one room's stored events.
struct View<'a> {
    at: &'a SubscriptionContext,
    view: Arc<dyn EngineView>,
}

impl View<'_> {
    fn of(at: &SubscriptionContext) -> View<'_> {
        View { at, view: at.shard.snapshot() }
    }

    fn tables(&self) -> EngineTables<'_, dyn EngineView> {
        EngineTables(&*self.view)
    }

    fn shard_id(&self) -> ShardId {
        self.at.shard.id()
    }
}

impl History {
    /// Starts reading the room's stored events that follow the revision `after`, up to the room's current revision.
    pub fn begin(at: &SubscriptionContext, topics: &Topics, after: Revision) -> Result<History, Fault> {
        let view = View::of(at);
        let (tables, shard_id, room) = (view.tables(), view.shard_id(), at.room);
        let revision = read::revision(&tables, shard_id, room).map_err(broken)?;
        let upto = revision.ok_or_else(|| at.room_not_found())?.max(after);
        let mut history = History {
            upto,
            read_to: after,
            forgotten: None,
            messages: topics.messages.then(|| Messages { waiting: VecDeque::new(), read_to: after }),
            changes: VecDeque::new(),
            queues: VecDeque::new(),
            documents: Documents::default(),
            entries: topics.state.then(|| EntryChangeReader::after(after)),
            files: topics.files.then(|| FileChangeReader::after(after)),
        };
        if topics.documents {
            let limit = MAX_DOCUMENT_CHANGES as usize;
            let forgotten = read::newest_trimmed_document_change_revision(&tables, shard_id, room).map_err(broken)?;
            history.forgotten = (after < forgotten).then_some(forgotten);
            history.changes = read::document_changes(&tables, shard_id, room, after, limit).map_err(broken)?.into();
            let changed = read::documents_changed_after_revision(&tables, shard_id, room, after).map_err(broken)?;
            history.documents = Documents::of(&at.claims, changed, &history.changes, after);
        }
        if topics.queues {
            history.queues = read::queues_changed_after(&tables, shard_id, room, after).map_err(broken)?.into();
        }
        Ok(history)
    }

    /// Returns the revision up to which all events were read and buffered for sending.
    pub fn last_read_revision(&self) -> Revision {
        self.read_to
    }

    pub fn is_done(&self) -> bool {
        self.read_to >= self.upto
    }

    /// Adds about one batch of the next stored events to `backlog`, the subscriber's send buffer. Never stops inside a
    /// commit.
    pub fn read(&mut self, at: &SubscriptionContext, topics: &Topics, backlog: &mut Backlog) -> Result<(), Fault> {
        let view = View::of(at);
        if let Some(forgotten) = self.forgotten.take() {
            self.queue_missing_events_marker(forgotten, backlog);
        }
        let tables = SnapshotTables(view.view.clone());
        let mut commits = CommitLookup::new(&at.shard, &tables, at.room);
        self.fill(&view, topics, backlog)?;
        backlog.accept_rest_of_commit(&mut commits)?;
        self.fill(&view, topics, backlog)?;
        backlog.look_up_commit_revisions(&mut commits)
    }

    /// Adds the next stored events to `backlog` until it is full or all events are read.
    fn fill(&mut self, view: &View<'_>, topics: &Topics, backlog: &mut Backlog) -> Result<(), Fault> {
        loop {
            self.read_messages(view, backlog)?;
            if let Some(entries) = &mut self.entries
                && let Some(lost_to) = entries.refill(view.at, &SnapshotTables(view.view.clone()), self.upto)?
            {
                self.queue_missing_events_marker(lost_to, backlog);
            }
            if let Some(files) = &mut self.files
                && let Some(lost_to) = files.refill(view.at, topics, &SnapshotTables(view.view.clone()), self.upto)?
            {
                self.queue_missing_events_marker(lost_to, backlog);
            }
            let turn = self.turn().filter(|(revision, _)| *revision <= self.upto);
            let merged_to = turn.map_or(self.upto, |(next, _)| Revision(next.0.saturating_sub(1)));
            self.read_to = self.read_to.max(merged_to);
            let Some((revision, turn)) = turn else { return Ok(()) };
            if backlog.must_defer_event(revision) {
                return Ok(());
            }
            self.take(view, topics, revision, turn, backlog)?;
        }
    }

    /// Queues a gap marker, which tells the subscriber that events up to revision `to` are no longer stored.
    fn queue_missing_events_marker(&self, to: Revision, backlog: &mut Backlog) {
        let gap = v1::Gap { from_revision: self.read_to.0, to_revision: to.0, dropped_count: 0 };
        backlog.push_gap(Revision(self.read_to.0 + 1), gap);
    }

    /// Refills the message buffer from storage if the buffer is empty. Stops at the revision that the room had when the
    /// subscriber began to catch up.
    fn read_messages(&mut self, view: &View<'_>, backlog: &mut Backlog) -> Result<(), Fault> {
        let Some(messages) = self.messages.as_mut().filter(|messages| messages.waiting.is_empty()) else {
            return Ok(());
        };
        if messages.read_to >= self.upto {
            return Ok(());
        }
        let (tables, shard_id, room, after) = (view.tables(), view.shard_id(), view.at.room, messages.read_to);
        let trimmed_to = read::message_log(&tables, shard_id, room).map_err(broken)?.trimmed_to;
        let read = read::messages(&tables, shard_id, room, after, ELEMENT_EVENTS, ELEMENT_BYTES).map_err(broken)?;
        messages.read_to = read.last().map_or(self.upto, |last| last.revision);
        messages.waiting = read.into();
        if after < trimmed_to {
            self.queue_missing_events_marker(trimmed_to, backlog);
        }
        Ok(())
    }

    /// Returns the source of stored events, such as the message log or a document, whose next event has the lowest
    /// revision. Also returns that revision, which for a document is only a lower bound.
    fn turn(&self) -> Option<(Revision, StoredEventSource)> {
        let change = self.changes.front().map(|change| (change.revision, StoredEventSource::Change));
        let document =
            self.documents.next().map(|(revision, document)| (revision, StoredEventSource::Document(document)));
        let message = self.messages.as_ref().and_then(|messages| messages.waiting.front());
        let message = message.map(|message| (message.revision, StoredEventSource::Message));
        let queue = self.queues.front().map(|(revision, _)| (*revision, StoredEventSource::Queue));
        let entry = self.entries.as_ref().and_then(|entries| entries.waiting.front());
        let entry = entry.map(|change| (change.revision, StoredEventSource::Entry));
        let file = self.files.as_ref().and_then(|files| files.waiting.front());
        let file = file.map(|(revision, _)| (*revision, StoredEventSource::File));
        [change, document, message, queue, entry, file].into_iter().flatten().min()
    }

    fn take(
        &mut self,
        view: &View<'_>,
        topics: &Topics,
        revision: Revision,
        turn: StoredEventSource,
        backlog: &mut Backlog,
    ) -> Result<(), Fault> {
        match turn {
            StoredEventSource::Change => {
                let change = self.changes.pop_front();
                change.iter().for_each(|change| buffer_document_change_if_wanted(view.at, topics, change, backlog));
            }
            StoredEventSource::Document(number) => {
                let Some(mut document) = self.documents.begin(revision, number) else { return Ok(()) };
                let before = self.turn().unwrap_or((Revision(u64::MAX), StoredEventSource::Queue));
                let next = document.take(view, (revision, number), (self.upto, before), backlog)?;
                self.documents.end(document, number, next);
            }
            StoredEventSource::Message => {
                let message = self.messages.as_mut().and_then(|messages| messages.waiting.pop_front());
                if let Some(message) = message.filter(|message| !view.at.is_session_of_subscriber(message.session)) {
                    backlog.push_event(message.revision, messages::encoded(&message));
                }
            }
            StoredEventSource::Entry => {
                if let Some(change) = self.entries.as_mut().and_then(|entries| entries.waiting.pop_front()) {
                    backlog.push_event(revision, EncodedEvent::of(&conclave_room_wire::entries::event(change)));
                }
            }
            StoredEventSource::File => {
                if let Some((_, event)) = self.files.as_mut().and_then(|files| files.waiting.pop_front()) {
                    backlog.push_event(revision, event);
                }
            }
            StoredEventSource::Queue => {
                if let Some((revision, queue)) = self.queues.pop_front() {
                    let QueueView { name: queue, ready, leased, is_deleted, .. } = queue;
                    let kind = match is_deleted {
                        true => ChangeKind::QueueDeleted { queue },
                        false => ChangeKind::QueueChanged { queue, ready, leased },
                    };
                    let event = changes::small(revision, None, None, &kind);
                    event.into_iter().for_each(|event| backlog.push_event(revision, event));
                }
            }
        }
        Ok(())
    }
}

fn buffer_document_change_if_wanted(
    at: &SubscriptionContext,
    topics: &Topics,
    change: &StoredDocumentChange,
    backlog: &mut Backlog,
) {
    if at.is_session_of_subscriber(change.session) || !topics.want(&changes::about(&change.kind), &at.claims) {
        return;
    }
    // A subscriber that may see only one path of a renaming sees a creation or a deletion, as in `ListEvents`.
    let kind = match change.kind.clone() {
        ChangeKind::DocumentRenamed { document, from, to } if !at.claims.may_open_document(&from) => {
            ChangeKind::DocumentCreated { document, path: to }
        }
        ChangeKind::DocumentRenamed { document, from, to } if !at.claims.may_open_document(&to) => {
            ChangeKind::DocumentDeleted { document, path: from }
        }
        kind => kind,
    };
    let event = changes::small(change.revision, Some(change.time), change.participant.as_ref(), &kind);
    event.into_iter().for_each(|event| backlog.push_event(change.revision, event));
}
