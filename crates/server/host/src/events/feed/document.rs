//! Produces the events for a subscriber of one document: first the content that the subscriber is missing, then live
//! updates and awareness.
//!
//! ```text
//!           a permit is free      the shard has read it        all was sent
//!  Waiting ────────────────► Reading ───────────► Sending ───────────► Following
//!     ▲                                                                   │
//!     └───────────────── unread events were evicted ──────────────────────┘
//! ```
//!
//! The feed first sends the content that is missing from the subscriber's state vector, or that follows the revision
//! that the subscriber named. If the subscriber falls behind and awareness events were dropped, the feed sends a `Gap`
//! notice. A subscriber that fell behind then gets the updates after its last revision from storage, followed by the
//! current awareness.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use conclave_admission::Held;
use conclave_proto::events::EventBatch;
use conclave_room::read;
use conclave_types::{Clocks, DocumentNumber, DocumentPath, Revision};
use futures::FutureExt;
use tokio::sync::{Notify, oneshot};

use super::backlog::{Backlog, Next};
use super::element::{Cursor, ELEMENT_BYTES, Element, ElementBody};
use super::place::SubscriptionContext;
use super::turns::{DocumentPermit, InMemoryDocumentPermits};
use crate::documents::{self, ContentKnownToClient, DocumentReader, MissingUpdates, UpdateMissingFromReader};
use crate::events::commits::CommitLookup;
use crate::events::hub::{Channel, EventSubject, ListenerHandle, PublishedEvent, Taken};
use crate::events::update::Update;
use crate::faults::Fault;
use crate::shard::broken;
use crate::workers;

const NO_REVISION: Revision = Revision(0);

pub struct DocumentFeed {
    at: SubscriptionContext,
    number: DocumentNumber,
    listening: ListenerHandle,
    wake: Arc<Notify>,
    turns: InMemoryDocumentPermits,
    /// The document's path at the last read from storage.
    path: DocumentPath,
    /// The state vector or revision with which the subscriber said what it already has. Used only until the initial
    /// sync has sent the subscriber everything else.
    first: ContentKnownToClient,
    /// Position up to which the subscriber has the document's updates. Valid only after the subscriber has been sent
    /// the updates that it lacked when it subscribed.
    cursor: Cursor,
    joined_once: bool,
    said_live: bool,
    phase: Phase,
}

enum Phase {
    Waiting,
    Reading { joined: oneshot::Receiver<Result<(MissingUpdates, Held), Fault>>, turn: DocumentPermit },
    Sending(Sending),
    Awareness { shown: VecDeque<Arc<PublishedEvent>>, vector: Bytes },
    Following,
}

/// The updates that were read from storage, with the revision and the state vector that the document has after those
/// updates.
struct Sending {
    backlog: Backlog,
    revision: Revision,
    vector: Bytes,
    /// True if the subscriber can resume after any of the updates. False if the updates were selected by the
    /// subscriber's state vector, or include the document's compacted state.
    is_resumable: bool,
    _turn: DocumentPermit,
    _memory: Held,
}

impl DocumentFeed {
    /// Opens a subscription to the document at `path`, and creates a missing document if `create` is set and the caller
    /// may edit it. Subscribes to the document's live events before reading its content from storage, so that no event
    /// is missed in between.
    pub async fn open(
        at: SubscriptionContext,
        path: DocumentPath,
        vector: Clocks,
        create: bool,
        after: Revision,
        wake: Arc<Notify>,
        turns: InMemoryDocumentPermits,
    ) -> Result<Self, Fault> {
        refuse_copy_of_deleted_or_renamed_document(&at, &path, &vector, after).await?;
        let create = create && at.claims.may_edit_document(&path);
        let participant = &at.claims.participant;
        let view = documents::open(&at.shard, &at.leading, at.room, &path, create, participant).await?;
        let listening = at.join(Channel::Document(view.number), &wake);
        let first = if after == NO_REVISION {
            ContentKnownToClient::Vector(vector)
        } else {
            ContentKnownToClient::After(after)
        };
        Ok(DocumentFeed {
            at,
            number: view.number,
            listening,
            wake,
            turns,
            path,
            first,
            cursor: Cursor::at(NO_REVISION),
            joined_once: false,
            said_live: false,
            phase: Phase::Waiting,
        })
    }

    pub fn is_pending(&self) -> bool {
        match &self.phase {
            Phase::Waiting => self.turns.has_free_permit(),
            Phase::Reading { .. } | Phase::Sending(_) | Phase::Awareness { .. } => true,
            Phase::Following => self.listening.is_pending(),
        }
    }

    /// True if the feed is catching up from storage, initially or after falling behind.
    pub fn is_behind(&self) -> bool {
        !matches!(self.phase, Phase::Following)
    }

    pub fn position_at_end(&self) -> Option<u64> {
        self.listening.position_at_end().filter(|_| !self.is_behind())
    }

    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        loop {
            let phase = std::mem::replace(&mut self.phase, Phase::Waiting);
            let (next, element) = match phase {
                Phase::Waiting => match self.turns.take() {
                    Some(turn) => (Phase::Reading { joined: self.read(), turn }, None),
                    None => return Ok(None),
                },
                Phase::Reading { mut joined, turn } => match joined.try_recv() {
                    Ok(joined) => (self.sending(joined?, turn)?, None),
                    Err(oneshot::error::TryRecvError::Empty) => {
                        self.phase = Phase::Reading { joined, turn };
                        return Ok(None);
                    }
                    Err(oneshot::error::TryRecvError::Closed) => return Err(self.at.shard.not_leader_error()),
                },
                Phase::Sending(sending) => self.send(sending),
                Phase::Awareness { shown, vector } => self.show(shown, vector),
                Phase::Following => match self.follow()? {
                    Followed::Nothing => {
                        self.phase = Phase::Following;
                        return Ok(None);
                    }
                    Followed::Element(element) => (Phase::Following, Some(element)),
                    Followed::Behind(gap) => (Phase::Waiting, gap),
                },
            };
            self.phase = next;
            if element.is_some() {
                return Ok(element);
            }
        }
    }

    /// Reads the updates that the subscriber is missing. A small document is read within this call; a large one is read
    /// in a background task of the shard.
    fn read(&self) -> oneshot::Receiver<Result<(MissingUpdates, Held), Fault>> {
        let have = if self.joined_once { ContentKnownToClient::After(self.cursor.sent()) } else { self.first.clone() };
        let (shard, room, number) = (self.at.shard.clone(), self.at.room, self.number);
        let memory = self.at.read_ahead();
        let join = async move {
            let bytes = DocumentReader::of(&shard, room, number).header()?.bytes() as usize;
            memory.wait_for_room(bytes).await;
            let mut held = memory.charge(bytes);
            let missing = documents::join(&shard, room, number, have).await?;
            held.set(missing.updates.iter().map(|missing| missing.update.len()).sum());
            Ok((missing, held))
        };
        let mut join = Box::pin(workers::on_behalf_of(self.at.claims.project.clone(), join));
        let (mut tell, joined) = oneshot::channel();
        if let Some(done) = (&mut join).now_or_never() {
            // Cannot fail: the receiver is still in scope.
            let _ = tell.send(done);
            return joined;
        }
        let (leading, wake) = (self.at.leading.clone(), self.wake.clone());
        self.at.shard.spawn(async move {
            let done = tokio::select! {
                () = leading.ended.cancelled() => None,
                () = tell.closed() => None,
                done = join => Some(done),
            };
            match done {
                // Ignore a send error, which only means that the subscription has ended and no longer needs the result.
                Some(done) => drop(tell.send(done)),
                None => drop(tell),
            }
            wake.notify_one();
        });
        joined
    }

    fn sending(&mut self, (joined, memory): (MissingUpdates, Held), turn: DocumentPermit) -> Result<Phase, Fault> {
        let MissingUpdates { updates, revision, vector } = joined;
        let (tables, shard_id) = (self.at.shard.tables(), self.at.shard.id());
        let view = read::document_by_number(&tables, shard_id, self.at.room, self.number).map_err(broken)?;
        let view = view.filter(|view| self.at.claims.may_open_document(&view.path));
        self.path = view.ok_or_else(|| self.gone())?.path;
        // Decide whether to send back the updates that the subscriber's own session pushed. A subscriber that resumes
        // from a revision still has those updates, so they are left out. A subscriber that starts from a state vector
        // may have lost them, so they are included.
        let by_vector = !self.joined_once && matches!(self.first, ContentKnownToClient::Vector(_));
        let is_resumable = !by_vector && updates.iter().all(|update| !update.state);
        let mut backlog = Backlog::default();
        for UpdateMissingFromReader { revision, time, participant, session, update, state } in updates {
            if by_vector || state || !self.at.is_session_of_subscriber(session) {
                backlog.push_update(Update {
                    revision,
                    time,
                    participant,
                    path: self.path.clone(),
                    bytes: update,
                    state,
                });
            }
        }
        backlog.look_up_commit_revisions(&mut CommitLookup::new(
            &self.at.shard,
            &self.at.shard.snapshot_tables(),
            self.at.room,
        ))?;
        Ok(Phase::Sending(Sending { backlog, revision, vector, is_resumable, _turn: turn, _memory: memory }))
    }

    /// Returns the next batch of the updates that were read from storage. The subscriber cannot resume between updates
    /// that were selected by its state vector, or that include the document's compacted state. For such updates, only
    /// the last batch advances the revision from which the subscriber would resume.
    fn send(&mut self, mut sending: Sending) -> (Phase, Option<Element>) {
        let next = sending.backlog.next();
        let (phase, sent) = match sending.backlog.revision_before_first_buffered_event() {
            Some(sent) if sending.is_resumable => (Phase::Sending(sending), sent),
            Some(_) => (Phase::Sending(sending), self.cursor.sent()),
            None => {
                self.cursor = Cursor::at(sending.revision);
                self.joined_once = true;
                let shown = self.at.leading.awareness.snapshot(self.at.room, self.number);
                let shown = shown.into_iter().filter(|event| !self.at.is_session_of_subscriber(event.origin)).collect();
                (Phase::Awareness { shown, vector: sending.vector }, sending.revision)
            }
        };
        let element = next.map(|next| match next {
            Next::Events(batch) => Element::events(sent, batch),
            Next::Gap(gap) => Element { revision: sent.0, body: ElementBody::Gap(gap) },
        });
        (phase, element)
    }

    fn show(&mut self, mut shown: VecDeque<Arc<PublishedEvent>>, vector: Bytes) -> (Phase, Option<Element>) {
        let mut batch = EventBatch::default();
        while let Some(event) = shown.front()
            && (batch.is_empty() || batch.len() + event.event.len() <= ELEMENT_BYTES)
        {
            batch.push(&event.event);
            shown.pop_front();
        }
        let sent = self.cursor.sent();
        if !batch.is_empty() {
            return (Phase::Awareness { shown, vector }, Some(Element::events(sent, batch)));
        }
        let live = (!self.said_live).then(|| Element::live(sent, vector));
        self.said_live = true;
        (Phase::Following, live)
    }

    fn follow(&mut self) -> Result<Followed, Fault> {
        loop {
            let mut taken = Vec::new();
            match self.listening.take(ELEMENT_BYTES, |_| true, &mut taken) {
                Taken::Nothing => return Ok(Followed::Nothing),
                Taken::Ended => return Err(self.ended()),
                // The in-memory buffer evicted events before they were read for this subscriber. The missed updates
                // will be read from storage. Missed awareness events are lost, because awareness is not stored.
                Taken::Behind { dropped } => {
                    let gap = (dropped > 0).then(|| Element::dropped(self.cursor.sent(), dropped));
                    return Ok(Followed::Behind(gap));
                }
                Taken::Some if taken.iter().any(|event| self.hides_document(event)) => return Err(self.gone()),
                Taken::Some => {
                    let batch = self.cursor.batch(&taken);
                    if !batch.is_empty() {
                        return Ok(Followed::Element(Element::events(self.cursor.sent(), batch)));
                    }
                }
            }
        }
    }

    /// True for a rename to a path that the subscriber may not open.
    fn hides_document(&self, event: &PublishedEvent) -> bool {
        matches!(&event.about, EventSubject::Renamed { to, .. } if !self.at.claims.may_open_document(to))
    }

    /// Returns the error that ends this subscription after its document or room was deleted.
    fn ended(&self) -> Fault {
        match self.at.revision() {
            Ok(_) => self.gone(),
            Err(fault) => fault,
        }
    }

    fn gone(&self) -> Fault {
        Fault::document_not_found(self.path.as_str())
    }
}

/// Refuses a subscriber that holds a copy of a document that was deleted or renamed away from this path. The refusal
/// prevents two mistakes:
///
/// - A reconnecting editor would recreate the deleted document, or put the old text into a new document that now has
///   the same path.
/// - A client that resumes its subscription would merge the updates of a new document into its copy of the old
///   document.
async fn refuse_copy_of_deleted_or_renamed_document(
    at: &SubscriptionContext,
    path: &DocumentPath,
    vector: &Clocks,
    after: Revision,
) -> Result<(), Fault> {
    if !has_copy_of_deleted_or_renamed_document(at, path, vector, after)? {
        return Ok(());
    }
    // Before refusing the subscription, confirm leadership and check again, because a deposed leader may have outdated
    // state. A wrong refusal would make the editor discard its copy of the document.
    at.shard.read_barrier().await?;
    if has_copy_of_deleted_or_renamed_document(at, path, vector, after)? {
        Err(Fault::client_has_deleted_document(path.as_str()))
    } else {
        Ok(())
    }
}

/// True if the subscriber's copy belongs to an earlier document at this path, which has since been deleted or renamed.
/// The subscriber's state vector or its revision `after` reveals such a copy.
fn has_copy_of_deleted_or_renamed_document(
    at: &SubscriptionContext,
    path: &DocumentPath,
    vector: &Clocks,
    after: Revision,
) -> Result<bool, Fault> {
    let (tables, shard_id) = (at.shard.tables(), at.shard.id());
    if !vector.is_empty()
        && read::is_copy_of_former_document(&tables, shard_id, at.room, path, vector).map_err(broken)?
    {
        return Ok(true);
    }
    if after == NO_REVISION {
        return Ok(false);
    }
    read::watched_document_was_replaced(&tables, shard_id, at.room, path, after).map_err(broken)
}

enum Followed {
    Nothing,
    Element(Element),
    /// The in-memory buffer evicted events before this feed read them. If awareness updates were among them, the
    /// variant holds a `Gap` marker that tells the subscriber of the loss.
    Behind(Option<Element>),
}
