//! Reads the stored updates of all documents in a room, in revision order, for a subscriber that is catching up.
//!
//! Updates that the subscriber is missing may already have been compacted. In that case, the subscriber gets the
//! document's whole compacted state as one event. The event normally has the revision of the newest update in the
//! compacted state. If the catch-up ends at an earlier revision, the event has that earlier revision instead. The
//! subscriber may later receive some of the compacted updates again, which is harmless in Yjs.
//!
//! A compacted state is read whole, and stays in memory until all its parts are sent. Its size is at most
//! [`MAX_DOCUMENT_BYTES`]. The host keeps only one compacted state per subscriber in memory, because it stops reading
//! while the subscriber's send buffer is full.
//!
//! [`MAX_DOCUMENT_BYTES`]: conclave_types::limits::MAX_DOCUMENT_BYTES

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use conclave_auth::Claims;
use conclave_room::ChangeKind;
use conclave_room::local::DocumentCompactionState;
use conclave_room::read::{self, DocumentView, StoredDocumentChange, StoredUpdate};
use conclave_types::{DocumentNumber, DocumentPath, Revision, Timestamp};

use super::{StoredEventSource, View};
use crate::events::feed::backlog::Backlog;
use crate::events::update::Update;
use crate::faults::Fault;
use crate::shard::broken;

/// Maximum number and total size of the updates in one read-ahead from one document.
const AHEAD_UPDATES: usize = 64;
const AHEAD_BYTES: usize = 32 << 10;
/// Maximum total size of the updates that are read ahead for all documents. Above this limit, the reader discards every
/// document's read-ahead buffer, and later reads the discarded updates from storage again.
const MAX_AHEAD_BYTES: usize = 256 << 10;

#[derive(Default)]
pub struct Documents {
    /// For each document, a lower bound on the revision of its next event.
    next: BTreeSet<(Revision, DocumentNumber)>,
    known: BTreeMap<DocumentNumber, Document>,
    ahead_bytes: usize,
}

pub struct Document {
    path: DocumentPath,
    /// Paths that the document had before it was renamed, oldest first. Each path comes with the revision of the
    /// rename.
    earlier: Vec<(Revision, DocumentPath)>,
    updated: Timestamp,
    /// True if the next event to send for this document is its whole compacted state, not a single update.
    base_is_next: bool,
    /// Updates that were read ahead and are not yet in the send buffer.
    ahead: VecDeque<StoredUpdate>,
    ahead_bytes: usize,
}

impl Documents {
    /// Selects the changed documents that the caller may open. One of them may have been renamed from a path that the
    /// caller may not open. The caller then has none of that document's content, so all of its updates are read, not
    /// only the new ones.
    pub fn of<'a>(
        claims: &Claims,
        changed: Vec<DocumentView>,
        changes: impl IntoIterator<Item = &'a StoredDocumentChange>,
        after: Revision,
    ) -> Documents {
        let mut earlier: BTreeMap<DocumentNumber, Vec<(Revision, DocumentPath)>> = BTreeMap::new();
        for change in changes {
            if let ChangeKind::DocumentRenamed { document, from, .. } = &change.kind {
                earlier.entry(*document).or_default().push((change.revision, from.clone()));
            }
        }
        let mut documents = Documents::default();
        for view in changed.into_iter().filter(|view| claims.may_open_document(&view.path)) {
            let mut earlier = earlier.remove(&view.number).unwrap_or_default();
            let came_into_view = earlier.first().is_some_and(|(_, path)| !claims.may_open_document(path));
            // The caller must not learn a path that it may not open.
            earlier.retain(|(_, path)| claims.may_open_document(path));
            let from = if came_into_view { Revision(1) } else { Revision(after.0 + 1) };
            let document = Document {
                path: view.path,
                earlier,
                updated: view.update_time,
                base_is_next: false,
                ahead: VecDeque::new(),
                ahead_bytes: 0,
            };
            documents.next.insert((from, view.number));
            documents.known.insert(view.number, document);
        }
        documents
    }

    pub fn next(&self) -> Option<(Revision, DocumentNumber)> {
        self.next.first().copied()
    }

    /// Removes a document from the set of documents with pending events, and returns it. The caller then reads the
    /// document's next events.
    pub fn begin(&mut self, revision: Revision, number: DocumentNumber) -> Option<Document> {
        self.next.remove(&(revision, number));
        let document = self.known.remove(&number)?;
        self.ahead_bytes -= document.ahead_bytes;
        Some(document)
    }

    /// Puts a document back into this set after its events were read. `next` is a lower bound on the revision of its
    /// next event. If `next` is `None`, the document has no more events and is dropped.
    pub fn end(&mut self, document: Document, number: DocumentNumber, next: Option<Revision>) {
        let Some(next) = next else { return };
        self.next.insert((next, number));
        self.ahead_bytes += document.ahead_bytes;
        self.known.insert(number, document);
        if self.ahead_bytes > MAX_AHEAD_BYTES {
            self.known.values_mut().for_each(Document::clear_prefetched_updates);
            self.ahead_bytes = 0;
        }
    }
}

impl Document {
    /// Adds the document's events from `revision` up to `upto` to the send buffer. To keep all events in revision
    /// order, stops at `before`, the position of the room's next event outside this document. Returns the next revision
    /// at which the document may have an event.
    pub fn take(
        &mut self,
        view: &View<'_>,
        (revision, number): (Revision, DocumentNumber),
        (upto, before): (Revision, (Revision, StoredEventSource)),
        backlog: &mut Backlog,
    ) -> Result<Option<Revision>, Fault> {
        if self.ahead.is_empty() {
            let (tables, shard_id, room) = (view.tables(), view.shard_id(), view.at.room);
            if read::document_by_number(&tables, shard_id, room, number).map_err(broken)?.is_none() {
                // The document was deleted, so skip its updates. The subscriber gets a separate event for the deletion.
                return Ok(None);
            }
            let position = Revision(revision.0 - 1);
            let local = read::local_header(&tables, shard_id, room, number).map_err(broken)?;
            if let Some(local) = local.filter(|local| self.base_is_next || position < local.kept_from) {
                return self.buffer_compacted_document_state(view, (revision, number), upto, local, backlog).map(Some);
            }
            let read = read::document_updates(&tables, shard_id, room, number, position, AHEAD_UPDATES, AHEAD_BYTES);
            self.ahead = read.map_err(broken)?.into();
            self.ahead_bytes = self.ahead.iter().map(|update| update.update.len()).sum();
            if self.ahead.is_empty() {
                return Ok(None);
            }
        }
        let mut next = None;
        while let Some(first) = self.ahead.front() {
            next = Some(first.revision);
            let is_first = (first.revision, StoredEventSource::Document(number)) < before;
            if first.revision > upto || !is_first || backlog.must_defer_event(first.revision) {
                return Ok(next);
            }
            let Some(update) = self.ahead.pop_front() else { break };
            self.ahead_bytes -= update.update.len();
            if !view.at.is_session_of_subscriber(update.session) {
                backlog.push_update(self.pushed(update));
            }
        }
        Ok(next.map(|last| Revision(last.0 + 1)))
    }

    fn buffer_compacted_document_state(
        &mut self,
        view: &View<'_>,
        (revision, number): (Revision, DocumentNumber),
        upto: Revision,
        local: DocumentCompactionState,
        backlog: &mut Backlog,
    ) -> Result<Revision, Fault> {
        let at = local.base_revision.min(upto).max(revision);
        if at > revision {
            self.base_is_next = true;
            return Ok(at);
        }
        self.base_is_next = false;
        let base = read::compacted_document(&view.tables(), view.shard_id(), view.at.room, number).map_err(broken)?;
        let (time, path) = (self.updated, self.path_at(at).clone());
        let base = base.map(|bytes| Update { revision: at, time, participant: None, path, bytes, state: true });
        base.into_iter().for_each(|base| backlog.push_update(base));
        Ok(Revision(local.base_revision.0 + 1))
    }

    fn pushed(&self, stored: StoredUpdate) -> Update {
        Update {
            revision: stored.revision,
            time: stored.time,
            participant: Some(stored.author),
            path: self.path_at(stored.revision).clone(),
            bytes: stored.update,
            state: false,
        }
    }

    /// The path that the document had at a revision.
    fn path_at(&self, revision: Revision) -> &DocumentPath {
        let earlier = self.earlier.iter().find(|(ended, _)| *ended > revision);
        earlier.map_or(&self.path, |(_, path)| path)
    }

    fn clear_prefetched_updates(&mut self) {
        self.ahead = VecDeque::new();
        self.ahead_bytes = 0;
    }
}
