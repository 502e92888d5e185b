//! Checks a pushed update before the leader proposes it. The leader validates the update's encoding and compares the
//! update's clocks with the document's state vector. An update that passes is recorded as in flight (proposed but not
//! yet applied).
//!
//! An invalid update must never reach the log, because every replica and every reader of the document would merge it.
//! Updates are untrusted input and can be slow to validate, so large updates are validated on the worker pool.
//!
//! Before the leader refuses an update because of stored state, it confirms its leadership with a read barrier and
//! checks again. Without the barrier, a deposed leader with outdated state could refuse a valid update. A wrong refusal
//! would make the client discard content.

use std::sync::Arc;

use bytes::Bytes;
use conclave_room::operation::PushUpdate;
use conclave_room::read;
use conclave_room::{Operation, Outcome, TableError};
use conclave_types::limits::MAX_DOCUMENT_BYTES;
use conclave_types::{Clocks, DocumentNumber, DocumentPath, ParticipantName, RoomUid, UpdateClocks, YjsClient};
use parking_lot::Mutex;

use super::admitted::{Admitted, Stored, Verdict};
use super::paths::Documents;
use crate::faults::Fault;
use crate::shard::{Shard, broken};

/// Maximum size of an update that is validated directly instead of on the worker pool. Validating an update of this
/// size takes at most 0.1 ms, which is about the cost of a round trip to the worker pool. For comparison, one keystroke
/// takes 2 us, and an update of 16 KiB takes up to 1 ms.
const INLINE_BYTES: usize = 2 << 10;

/// An update that a client asks the leader to add to a document.
pub struct PushRequest {
    pub room: RoomUid,
    pub path: DocumentPath,
    /// Controls whether a missing document is created. If `None`, it is created, unless the update comes from a
    /// client's copy of a document that used to be at this path and was deleted or renamed. Such an update is refused.
    pub create: Option<bool>,
    pub author: ParticipantName,
    pub update: Bytes,
}

/// The leader's estimate of whether an update will be applied, or refused together with the commit that contains it.
/// The estimate ignores the update's Yjs clocks, which are checked separately.
#[derive(Debug, Clone, Copy)]
pub enum Outlook {
    LikelyApplied,
    /// The update is part of a commit that will probably be refused, or that may have been applied already.
    Doubtful,
}

impl Documents {
    /// Validates an update and records it as in flight (proposed but not yet applied). For a small update that the
    /// document can accept, the future completes without yielding.
    pub async fn admit(&self, shard: &Shard, request: PushRequest) -> Result<(Operation, InFlightUpdate), Fault> {
        let push = validate(shard, request).await?;
        let in_flight = self.record(shard, &push, Outlook::LikelyApplied).await?.ok_or_else(Fault::need_sync)?;
        Ok((push.into(), in_flight))
    }

    /// Like [`Self::admit`], for an update in a commit. Does not refuse an update whose dependencies are missing from
    /// the document. The state machine checks the dependencies later, once the commit's conditions and earlier writes
    /// have succeeded.
    pub async fn admit_update_of_commit(
        &self,
        shard: &Shard,
        request: PushRequest,
        outlook: Outlook,
    ) -> Result<(Operation, InFlightUpdate), Fault> {
        let push = validate(shard, request).await?;
        let in_flight = match self.record(shard, &push, outlook).await? {
            Some(in_flight) => in_flight,
            None => self.record(shard, &push, Outlook::Doubtful).await?.ok_or_else(Fault::need_sync)?,
        };
        Ok((push.into(), in_flight))
    }

    /// Records an update as in flight. Returns `None`, and records nothing, if the update depends on content that is
    /// missing. Fails if the document would become too large.
    async fn record(
        &self,
        shard: &Shard,
        push: &PushUpdate,
        outlook: Outlook,
    ) -> Result<Option<InFlightUpdate>, Fault> {
        let (admitted, bytes) = (self.at(push.room, &push.path), push.update.len() as u64);
        let stored = StoredDocumentAtPath { shard, room: push.room, path: &push.path };
        let decide = |admitted: &mut Admitted| match outlook {
            Outlook::LikelyApplied => admitted.check_update(&push.clocks, bytes, &stored),
            Outlook::Doubtful => admitted.check_update_size_only(&push.clocks, bytes, &stored),
        };
        let mut verdict = decide(&mut admitted.lock()).map_err(broken)?;
        if verdict != Verdict::Propose {
            shard.read_barrier().await?;
            let mut admitted = admitted.lock();
            verdict = admitted.refresh(&stored).and_then(|()| decide(&mut admitted)).map_err(broken)?;
        }
        match verdict {
            Verdict::Propose => Ok(Some(InFlightUpdate { admitted, bytes, applied: false })),
            _ if !push.create && stored.document().map_err(broken)?.is_none() => {
                Err(Fault::document_not_found(push.path.as_str()))
            }
            Verdict::Gap => Ok(None),
            Verdict::TooLarge { bytes } => {
                // The document is too large. Request a compaction, which frees the space of deleted content, so that a
                // later update may fit.
                if let Some(document) = stored.document().map_err(broken)? {
                    shard.marks().request_compaction_check((push.room, document));
                }
                Err(Fault::document_too_large(MAX_DOCUMENT_BYTES, bytes))
            }
        }
    }
}

/// Validates the encoding of an update. Unless the request sets `create`, refuses an update that would recreate a
/// deleted or renamed document from a client's old copy.
async fn validate(shard: &Shard, request: PushRequest) -> Result<PushUpdate, Fault> {
    let PushRequest { room, path, create, author, update } = request;
    let clocks = check(shard, &update).await?;
    let stored = StoredDocumentAtPath { shard, room, path: &path };
    if create.is_none() && stored.would_recreate_document(&clocks).map_err(broken)? {
        shard.read_barrier().await?;
        if stored.would_recreate_document(&clocks).map_err(broken)? {
            return Err(Fault::client_has_deleted_document(path.as_str()));
        }
    }
    Ok(PushUpdate { room, path, create: create.unwrap_or(true), author, clocks, update })
}

/// Validates a Yjs update. Returns the Yjs clocks that the update adds and those that it depends on.
async fn check(shard: &Shard, update: &Bytes) -> Result<UpdateClocks, Fault> {
    let limit = shard.max_update_bytes();
    if update.len() > limit {
        return Err(Fault::too_large("update", limit, update.len()));
    }
    let checked = if update.len() <= INLINE_BYTES {
        conclave_document::admit(update)
    } else {
        let update = update.clone();
        shard.workers().request(move || conclave_document::admit(&update)).await?
    };
    checked.map_err(|reason| {
        let reason = reason.to_string();
        Fault::update_invalid("update", reason.strip_prefix("update ").unwrap_or(&reason))
    })
}

/// Reads the document at a path from this replica's tables.
struct StoredDocumentAtPath<'a> {
    shard: &'a Shard,
    room: RoomUid,
    path: &'a DocumentPath,
}

impl StoredDocumentAtPath<'_> {
    /// True if the update would recreate a document that used to be at this path, and was deleted or renamed.
    fn would_recreate_document(&self, update: &UpdateClocks) -> Result<bool, TableError> {
        // An update can create a document only if it starts at clock 0 for each of its Yjs clients. Most updates start
        // at a later clock, so test the clocks before reading from storage.
        if update.added.iter().any(|added| added.from > 0) || self.document()?.is_some() {
            return Ok(false);
        }
        let copy: Clocks = update.added.iter().map(|added| (added.client, added.to)).collect();
        let (tables, shard_id) = (self.shard.tables(), self.shard.id());
        read::is_copy_of_former_document(&tables, shard_id, self.room, self.path, &copy)
    }
}

impl Stored for StoredDocumentAtPath<'_> {
    type Error = TableError;

    fn document(&self) -> Result<Option<DocumentNumber>, TableError> {
        let view = read::document(&self.shard.tables(), self.shard.id(), self.room, self.path)?;
        Ok(view.map(|view| view.number))
    }

    fn clock(&self, document: DocumentNumber, client: YjsClient) -> Result<u64, TableError> {
        read::document_clock(&self.shard.tables(), self.shard.id(), self.room, document, client)
    }

    /// Returns the size of the document's compacted state plus its later updates. A new reader downloads this many
    /// bytes.
    fn bytes(&self, document: DocumentNumber) -> Result<u64, TableError> {
        let (tables, shard_id) = (self.shard.tables(), self.shard.id());
        let Some(view) = read::document_by_number(&tables, shard_id, self.room, document)? else { return Ok(0) };
        Ok(match read::local_header(&tables, shard_id, self.room, document)? {
            Some(local) => local.base_bytes + view.bytes.saturating_sub(local.bytes),
            None => view.bytes,
        })
    }
}

/// Guard for an update that is proposed but not yet applied. If the guard is dropped before the update's outcome is
/// known, the leader discards its cached state vector of the document. The leader reloads the state vector once no
/// proposed update of the document is pending.
#[derive(Debug)]
#[must_use = "dropping it says that the outcome is not known"]
pub struct InFlightUpdate {
    admitted: Arc<Mutex<Admitted>>,
    bytes: u64,
    applied: bool,
}

impl InFlightUpdate {
    /// Records the update's outcome.
    pub fn settled(mut self, outcome: &Outcome) {
        self.applied = matches!(outcome, Outcome::Pushed { .. });
    }

    pub fn record_as_applied(mut self) {
        self.applied = true;
    }
}

impl Drop for InFlightUpdate {
    fn drop(&mut self) {
        let mut admitted = self.admitted.lock();
        if self.applied { admitted.applied(self.bytes) } else { admitted.failed(self.bytes) }
    }
}
