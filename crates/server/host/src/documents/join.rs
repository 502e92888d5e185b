//! Computes the updates that a client is missing when it opens a document.
//!
//! The code reads one snapshot of the store: the document's compacted state (its older updates, merged into one), the
//! later updates, and their clocks. No Yjs document is loaded. The client gets the part of the compacted state that the
//! client's state vector does not cover. If the client lacks any part of a later update, it gets that whole update. The
//! work runs in the calling task for a small document, and on the worker pool for a larger one.

use std::sync::Arc;

use bytes::Bytes;
use conclave_document::{covers, diff, encode_state_vector};
use conclave_room::{DocumentCompactionState, DocumentView, Refusal, StoredUpdate, read};
use conclave_room_wire::refusal::refused;
use conclave_storage::EngineView;
use conclave_types::{Clocks, DocumentNumber, ParticipantName, Revision, RoomUid, SessionId, ShardId, Timestamp};
use tracing::error;

use crate::faults::Fault;
use crate::shard::tables::EngineTables;
use crate::shard::{Shard, broken};

/// Maximum size of a document that is read and diffed inline instead of on the worker pool.
const INLINE_BYTES: u64 = 32 << 10;

/// The part of a document that a client already has.
#[derive(Debug, Clone)]
pub enum ContentKnownToClient {
    /// The client has the content that this state vector describes. The vector is empty if the client has nothing.
    Vector(Clocks),
    /// The client has all updates up to this revision of the room.
    After(Revision),
}

/// The updates that bring a reader up to `revision`.
#[derive(Debug)]
pub struct MissingUpdates {
    /// Updates in revision order. Merging them in any other order gives the same result.
    pub updates: Vec<UpdateMissingFromReader>,
    /// The room's revision at the time of the read.
    pub revision: Revision,
    /// The document's state vector, Yjs v1.
    pub vector: Bytes,
}

#[derive(Debug)]
pub struct UpdateMissingFromReader {
    /// Revision at which the update was pushed. For a document's compacted state, the revision of the newest update in
    /// that state.
    pub revision: Revision,
    pub time: Timestamp,
    /// The participant that pushed the update. `None` if the update is the document's compacted state, which merges
    /// many updates.
    pub participant: Option<ParticipantName>,
    pub session: Option<SessionId>,
    pub update: Bytes,
    /// True if `update` is the document's compacted state, or the part of that state that the reader is missing. False
    /// if `update` is a single pushed update.
    pub state: bool,
}

/// Returns the updates of a document that a reader is missing.
pub async fn join(
    shard: &Arc<Shard>,
    room: RoomUid,
    document: DocumentNumber,
    have: ContentKnownToClient,
) -> Result<MissingUpdates, Fault> {
    let whole = DocumentReader::of(shard, room, document);
    if whole.header()?.bytes() <= INLINE_BYTES {
        return whole.joined(&have);
    }
    shard.workers().request(move || whole.joined(&have)).await?
}

/// Reads one document from one consistent snapshot of the store.
pub struct DocumentReader {
    pub view: Arc<dyn EngineView>,
    pub shard_id: ShardId,
    pub room: RoomUid,
    pub document: DocumentNumber,
}

/// A document's metadata, without its content.
pub struct Header {
    /// The room's revision.
    pub revision: Revision,
    pub document: DocumentView,
    pub local: Option<DocumentCompactionState>,
}

impl Header {
    /// Returns the size of the document's compacted state plus its later updates.
    pub fn bytes(&self) -> u64 {
        let (base, held) = self.local.as_ref().map_or((0, 0), |local| (local.base_bytes, local.bytes));
        base + self.document.bytes.saturating_sub(held)
    }

    pub fn compacted_up_to_revision(&self) -> Revision {
        self.local.as_ref().map_or(Revision(0), |local| local.base_revision)
    }

    fn last_revision_not_stored_individually(&self) -> Revision {
        self.local.as_ref().map_or(Revision(0), |local| local.kept_from)
    }
}

impl DocumentReader {
    pub fn of(shard: &Shard, room: RoomUid, document: DocumentNumber) -> DocumentReader {
        DocumentReader { view: shard.snapshot(), shard_id: shard.id(), room, document }
    }

    pub fn tables(&self) -> EngineTables<'_, dyn EngineView> {
        EngineTables(&*self.view)
    }

    pub fn header(&self) -> Result<Header, Fault> {
        let document = read::document_by_number(&self.tables(), self.shard_id, self.room, self.document);
        let document = document.map_err(broken)?.ok_or_else(|| refused(Refusal::DocumentNotFound))?;
        let local = read::local_header(&self.tables(), self.shard_id, self.room, self.document).map_err(broken)?;
        Ok(Header { revision: self.revision()?, document, local })
    }

    /// Returns the room's revision. Fails for a room that is being deleted, whose documents may be partly removed.
    fn revision(&self) -> Result<Revision, Fault> {
        let revision = read::revision(&self.tables(), self.shard_id, self.room).map_err(broken)?;
        revision.ok_or_else(|| refused(Refusal::RoomNotFound))
    }

    pub fn clocks(&self) -> Result<Clocks, Fault> {
        read::document_clocks(&self.tables(), self.shard_id, self.room, self.document).map_err(broken)
    }

    /// Returns the document's compacted state, if it has one, and all later updates.
    pub fn content(&self, header: &Header) -> Result<(Option<Bytes>, Vec<StoredUpdate>), Fault> {
        Ok((self.base()?, self.updates(header.compacted_up_to_revision())?))
    }

    fn base(&self) -> Result<Option<Bytes>, Fault> {
        read::compacted_document(&self.tables(), self.shard_id, self.room, self.document).map_err(broken)
    }

    pub(super) fn updates(&self, after: Revision) -> Result<Vec<StoredUpdate>, Fault> {
        read::document_updates(&self.tables(), self.shard_id, self.room, self.document, after, usize::MAX, usize::MAX)
            .map_err(broken)
    }

    fn joined(&self, have: &ContentKnownToClient) -> Result<MissingUpdates, Fault> {
        let header = self.header()?;
        let updates = match have {
            ContentKnownToClient::After(after) if *after >= header.last_revision_not_stored_individually() => {
                self.updates(*after)?.into_iter().map(pushed).collect()
            }
            ContentKnownToClient::After(_) => self.missing(&header, &Clocks::new())?,
            ContentKnownToClient::Vector(vector) => self.missing(&header, vector)?,
        };
        Ok(MissingUpdates { updates, revision: header.revision, vector: encode_state_vector(&self.clocks()?) })
    }

    /// Returns the updates that a reader with this state vector is missing.
    fn missing(&self, header: &Header, vector: &Clocks) -> Result<Vec<UpdateMissingFromReader>, Fault> {
        let (base, behind) = self.content(header)?;
        let mut updates = Vec::with_capacity(behind.len() + 1);
        if let Some(base) = base {
            let update = match vector.is_empty() {
                true => base,
                false => diff(&base, vector).map_err(|reason| unreadable(&reason))?,
            };
            let (revision, time) = (header.compacted_up_to_revision(), header.document.update_time);
            updates.push(UpdateMissingFromReader {
                revision,
                time,
                participant: None,
                session: None,
                update,
                state: true,
            });
        }
        updates.extend(behind.into_iter().filter(|update| !covers(vector, &update.clocks)).map(pushed));
        Ok(updates)
    }
}

fn pushed(stored: StoredUpdate) -> UpdateMissingFromReader {
    let StoredUpdate { revision, time, author, session, update, .. } = stored;
    UpdateMissingFromReader { revision, time, participant: Some(author), session, update, state: false }
}

/// Logs and returns an internal error for stored data that no longer decodes, which means a bug or corruption.
pub(super) fn unreadable(reason: &dyn std::error::Error) -> Fault {
    error!(%reason, "a stored document cannot be read");
    Fault::internal("document")
}
