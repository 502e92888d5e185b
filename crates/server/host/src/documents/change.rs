//! Applies edits from clients that have no CRDT library: the leader generates the Yjs update for them.
//!
//! Yjs requires that two different updates never use the same pair of client id and clock. The leader follows three
//! rules to ensure this:
//!
//! - The leader picks a separate random Yjs client id for each document, and picks new ids each time it becomes leader.
//! - The leader makes one edit per document at a time.
//! - If the leader does not learn whether an edit was applied, it stops using that edit's Yjs client id.
//!
//! The leader never uses the same Yjs client id in two documents. The room recognizes a copy of a deleted or renamed
//! document by the Yjs client ids in the copy ([`conclave_room::read::is_copy_of_former_document`]). With a shared id,
//! the room would mistake an old copy of one document for a copy of the other.

use std::sync::Arc;

use conclave_document::{Change, ChangeError};
use conclave_proto::v1::Consistency;
use conclave_room::Outcome;
use conclave_types::limits::MAX_UPDATE_BYTES;
use conclave_types::{DocumentNumber, DocumentPath, ParticipantName, RoomUid, YjsClient};
use tokio::sync::OwnedMutexGuard;

use super::admission::{InFlightUpdate, PushRequest};
use super::join::unreadable;
use super::lookup::{find, open};
use super::paths::{LeaderYjsClientId, Writer};
use super::residents::Lease;
use crate::faults::Fault;
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;

/// An edit that a client asks the leader to make, and the document to edit.
pub struct ChangeRequest {
    pub room: RoomUid,
    pub path: DocumentPath,
    pub create: bool,
    pub author: ParticipantName,
    pub change: Change,
}

/// An edit that the leader has made to a document on a caller's behalf, and is now proposing. No other such edit of the
/// document can start until this value is dropped. If the value is dropped before the edit's outcome is known, the
/// leader uses a new Yjs client id for its next edit.
pub struct PendingChange {
    pub operation: conclave_room::Operation,
    pushing: Option<InFlightUpdate>,
    writer: OwnedMutexGuard<Writer>,
    /// The loaded document has the edit already, so readers wait for the outcome.
    _lease: Lease,
}

impl PendingChange {
    /// Records the outcome of the proposed edit, and lets the next edit of the document start.
    pub fn settled(mut self, outcome: &Outcome) {
        let Some(pushing) = self.pushing.take() else { return };
        pushing.settled(outcome);
    }
}

impl Drop for PendingChange {
    fn drop(&mut self) {
        if self.pushing.is_some() {
            *self.writer = None;
        }
    }
}

/// Result of turning a requested document change into a Yjs update.
pub enum Prepared {
    Propose(Box<PendingChange>),
    /// The change has no effect. Contains the document's current revision.
    Same(u64),
}

/// Reads the document's current content, and generates the Yjs update that makes the requested change.
pub async fn prepare(shard: &Arc<Shard>, leading: &LeaderState, changing: ChangeRequest) -> Result<Prepared, Fault> {
    let ChangeRequest { room, path, create, author, change } = changing;
    let mut writer = leading.documents.writer(room, &path).lock_owned().await;
    shard.wait_for_read_consistency(Consistency::Linearizable.into()).await?;
    if find(shard, room, &path)?.is_none() {
        open(shard, leading, room, &path, create, &author).await?;
    }
    let found = find(shard, room, &path)?.ok_or_else(|| Fault::document_not_found(path.as_str()))?;
    let client = client(&mut writer, found.number)?;
    let lease = shard.workers().residents().lease(leading.term, room, found.number).await;
    let changing = lease.run(shard, Some(client), move |resident, header| {
        resident.change(&change, header.bytes() as usize).map_err(refusal)
    });
    let (lease, header, update) = changing.await?;
    let Some(update) = update else { return Ok(Prepared::Same(header.document.revision.0)) };
    // The document exists at this point, so pass `create = false`. If the document is deleted before the update is
    // applied, the update must not recreate it.
    let (operation, pushing) =
        leading.documents.admit(shard, PushRequest { room, path, create: Some(false), author, update }).await?;
    Ok(Prepared::Propose(Box::new(PendingChange { operation, pushing: Some(pushing), writer, _lease: lease })))
}

fn refusal(error: ChangeError) -> Fault {
    match error {
        ChangeError::Invalid { field, rule } => Fault::field_invalid(&field, &rule),
        ChangeError::TestFailed(operation) => Fault::patch_test_failed(operation),
        ChangeError::TooLarge { bytes } => Fault::too_large("change", MAX_UPDATE_BYTES, bytes),
        ChangeError::Document(reason) => unreadable(&reason),
    }
}

/// Returns the Yjs client id with which the leader edits this document. Reuses the id in `writer` if it was chosen for
/// the same document, and otherwise picks a new random id. Ids have 32 bits, as in Yjs.
pub(super) fn client(writer: &mut Writer, document: DocumentNumber) -> Result<YjsClient, Fault> {
    if let Some(known) = writer.as_ref().filter(|known| known.document == document) {
        return Ok(known.client);
    }
    let mut bytes = [0; 4];
    getrandom::fill(&mut bytes).map_err(|_| Fault::internal("randomness"))?;
    let client = YjsClient(u32::from_le_bytes(bytes).into());
    *writer = Some(LeaderYjsClientId { document, client });
    Ok(client)
}
