//! Checks a pushed update before it is proposed: validates its encoding, compares its clocks with the document's, and
//! records it as in flight.
//!
//! Every update is validated before it reaches the log, because every replica and every reader of the document merges
//! it. The input is untrusted, so large updates are validated on the worker pool.
//!
//! A refusal that depends on stored state is sent only after a read barrier and a second check. Without the barrier, a
//! deposed leader could refuse a valid update because its own state is outdated. The client would then discard content.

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

/// Maximum size of an update that is validated inline. Validation takes 2 us for a keystroke and 0.1 ms for the densest
/// update of this size (1 ms for 16 KiB), about the cost of a round trip to the worker pool.
const INLINE_BYTES: usize = 2 << 10;

impl Documents {
    /// Validates an update and records it as in flight. A small update that the document can accept is handled without
    /// yielding.
    ///
    /// `create` controls whether a missing document is created. By default it is, unless the update is a copy of a
    /// document that was deleted or renamed from this path.
    pub async fn admit(
        &self,
        shard: &Shard,
        room: RoomUid,
        path: DocumentPath,
        create: Option<bool>,
        author: ParticipantName,
        update: Bytes,
    ) -> Result<(Operation, InFlightUpdate), Fault> {
        let clocks = check(shard, &update).await?;
        let bytes = update.len() as u64;
        let admitted = self.at(room, &path);
        let stored = StoredDocumentAtPath { shard, room, path: &path };
        if create.is_none() && stored.would_recreate_document(&clocks).map_err(broken)? {
            shard.read_barrier().await?;
            if stored.would_recreate_document(&clocks).map_err(broken)? {
                return Err(Fault::copy_of_deleted_document(path.as_str()));
            }
        }
        let create = create.unwrap_or(true);
        let mut verdict = admitted.lock().check_update(&clocks, bytes, &stored).map_err(broken)?;
        if verdict != Verdict::Propose {
            shard.read_barrier().await?;
            verdict = refresh_and_recheck(&admitted, &clocks, bytes, &stored).map_err(broken)?;
        }
        match verdict {
            Verdict::Propose => {}
            _ if !create && stored.document().map_err(broken)?.is_none() => {
                return Err(Fault::document_not_found(path.as_str()));
            }
            Verdict::Gap => return Err(Fault::need_sync()),
            Verdict::TooLarge { bytes } => {
                // Request a document compaction, which frees the space of deleted content.
                if let Some(document) = stored.document().map_err(broken)? {
                    shard.marks().request_compaction_check((room, document));
                }
                return Err(Fault::document_too_large(MAX_DOCUMENT_BYTES, bytes));
            }
        }
        let pushing = InFlightUpdate { admitted, bytes, applied: false };
        Ok((Operation::PushUpdate(PushUpdate { room, path, create, author, clocks, update }), pushing))
    }
}

fn refresh_and_recheck(
    admitted: &Mutex<Admitted>,
    clocks: &UpdateClocks,
    bytes: u64,
    stored: &StoredDocumentAtPath<'_>,
) -> Result<Verdict, TableError> {
    let mut admitted = admitted.lock();
    admitted.refresh(stored)?;
    admitted.check_update(clocks, bytes, stored)
}

/// Validates an update and returns its clocks.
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
    /// True if the update would recreate a document that was deleted or renamed from this path.
    fn would_recreate_document(&self, update: &UpdateClocks) -> Result<bool, TableError> {
        // An update can create a document only if it starts at clock 0 for each of its Yjs clients. Most updates do
        // not, and need no further check.
        if update.added.iter().any(|added| added.from > 0) || self.document()?.is_some() {
            return Ok(false);
        }
        let copy: Clocks = update.added.iter().map(|added| (added.client, added.to)).collect();
        let (tables, group) = (self.shard.tables(), self.shard.group_id());
        read::is_copy_of_former_document(&tables, group, self.room, self.path, &copy)
    }
}

impl Stored for StoredDocumentAtPath<'_> {
    type Error = TableError;

    fn document(&self) -> Result<Option<DocumentNumber>, TableError> {
        let view = read::document(&self.shard.tables(), self.shard.group_id(), self.room, self.path)?;
        Ok(view.map(|view| view.number))
    }

    fn clock(&self, document: DocumentNumber, client: YjsClient) -> Result<u64, TableError> {
        read::document_clock(&self.shard.tables(), self.shard.group_id(), self.room, document, client)
    }

    /// Returns the size of the compacted base plus the later updates, which is what a new reader downloads.
    fn bytes(&self, document: DocumentNumber) -> Result<u64, TableError> {
        let (tables, group) = (self.shard.tables(), self.shard.group_id());
        let Some(view) = read::document_by_number(&tables, group, self.room, document)? else { return Ok(0) };
        Ok(match read::local_header(&tables, group, self.room, document)? {
            Some(local) => local.base_bytes + view.bytes.saturating_sub(local.bytes),
            None => view.bytes,
        })
    }
}

/// Guard for an update that is proposed but not yet applied. Dropping it before the outcome is known discards the
/// leader's cached state vector of the document. The vector is reloaded once no update is in flight.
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
}

impl Drop for InFlightUpdate {
    fn drop(&mut self) {
        let mut admitted = self.admitted.lock();
        if self.applied { admitted.applied(self.bytes) } else { admitted.failed(self.bytes) }
    }
}
