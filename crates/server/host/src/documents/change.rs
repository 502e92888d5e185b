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

use bytes::Bytes;
use conclave_auth::Claims;
use conclave_document::{Change, ChangeError, Resident};
use conclave_proto::v1::{Consistency, ErrorReason};
use conclave_room::Outcome;
use conclave_types::limits::MAX_UPDATE_BYTES;
use conclave_types::{DocumentNumber, DocumentPath, Revision, RoomUid, YjsClient};
use tokio::sync::OwnedMutexGuard;

use super::admission::{InFlightUpdate, PushRequest};
use super::describe::unrendered;
use super::is_retried_push;
use super::lookup::{find, open};
use super::paths::{LeaderYjsClientId, Writer};
use super::residents::Lease;
use crate::faults::Fault;
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;

/// A Yjs update without insertions and deletions.
pub const EMPTY_UPDATE: Bytes = Bytes::from_static(&[0, 0]);

/// An edit that a client asks the leader to make, and the document to edit.
pub struct ChangeRequest {
    pub room: RoomUid,
    pub path: DocumentPath,
    pub create: bool,
    pub request_id: String,
    pub change: Change,
}

/// The leader's exclusive right to edit one document. If it is dropped after an edit whose outcome is not known, the
/// leader uses a new Yjs client id for its next edit.
pub struct Turn {
    room: RoomUid,
    path: DocumentPath,
    writer: OwnedMutexGuard<Writer>,
    /// Set while the loaded document has an edit that may not be stored, so that readers wait for the outcome.
    lease: Option<Lease>,
}

/// The result of an edit, which is not yet proposed.
pub struct Made {
    /// `None` if the edit changes nothing.
    pub update: Option<Bytes>,
    /// The document's revision before the edit; `None` if the document does not exist yet.
    pub revision: Option<Revision>,
}

impl Turn {
    /// Waits for the earlier edits of the document, and for all writes that were acknowledged before.
    pub async fn wait(shard: &Shard, leading: &LeaderState, room: RoomUid, path: DocumentPath) -> Result<Turn, Fault> {
        let writer = leading.documents.writer(room, &path).lock_owned().await;
        shard.wait_for_read_consistency(Consistency::Linearizable.into()).await?;
        Ok(Turn { room, path, writer, lease: None })
    }

    /// Generates the Yjs update that makes a change. With `create`, a missing document counts as empty.
    pub async fn make(
        &mut self,
        shard: &Arc<Shard>,
        leading: &LeaderState,
        create: bool,
        change: Change,
    ) -> Result<Made, Fault> {
        let Some(found) = find(shard, self.room, &self.path)? else {
            let client = create.then(random_client).ok_or_else(|| Fault::document_not_found(self.path.as_str()))??;
            let changing = move || Resident::load(None, &[], Some(client))?.change(&change, 0);
            return Ok(Made { update: shard.workers().load(0, changing).await?.map_err(refusal)?, revision: None });
        };
        let client = client(&mut self.writer, found.number)?;
        let lease = shard.workers().residents().lease(leading.term, self.room, found.number).await;
        let changing = lease.run(shard, Some(client), move |resident, header| {
            resident.change(&change, header.bytes() as usize).map_err(refusal)
        });
        let (lease, header, update) = changing.await?;
        self.lease = update.is_some().then_some(lease);
        Ok(Made { update, revision: Some(header.document.revision) })
    }

    /// Ends the turn after the edit's outcome has become known.
    pub fn settle(mut self) {
        self.lease = None;
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if self.lease.is_some() {
            *self.writer = None;
        }
    }
}

/// An edit that the leader has made to a document on a caller's behalf, and is now proposing.
pub struct PendingChange {
    pub operation: conclave_room::Operation,
    pushing: InFlightUpdate,
    turn: Turn,
}

impl PendingChange {
    /// Records the outcome of the proposed edit, and lets the next edit of the document start.
    pub fn settled(self, outcome: &Outcome) {
        self.pushing.settled(outcome);
        self.turn.settle();
    }
}

/// Result of turning a requested document change into a Yjs update.
pub enum Prepared {
    Propose(Box<PendingChange>),
    /// The change has no effect. Contains the document's current revision.
    Same(u64),
}

/// Reads the document's current content, and generates the Yjs update that makes the requested change.
pub async fn prepare(
    shard: &Arc<Shard>,
    leading: &LeaderState,
    claims: &Claims,
    changing: ChangeRequest,
) -> Result<Prepared, Fault> {
    let ChangeRequest { room, path, create, request_id, change } = changing;
    let author = claims.participant.clone();
    let mut turn = Turn::wait(shard, leading, room, path.clone()).await?;
    let made = if is_retried_push(shard, claims, &request_id, room, &path)? {
        // The state machine returns the first result. The change itself may not fit the document a second time.
        Made { update: None, revision: None }
    } else {
        // Creating a document is a revision of its own for texts and patches, also if the change is then refused.
        if !matches!(change, Change::Blocks(_)) && find(shard, room, &path)?.is_none() {
            open(shard, leading, room, &path, create, &author).await?;
        }
        turn.make(shard, leading, create, change).await?
    };
    if let Made { update: None, revision: Some(revision) } = made {
        return Ok(Prepared::Same(revision.0));
    }
    // If the edited document is deleted before the update is applied, the update must not recreate it.
    let (create, update) = (Some(made.revision.is_none()), made.update.unwrap_or(EMPTY_UPDATE));
    let pushing = PushRequest { room, path, create, author, update };
    let (operation, pushing) = leading.documents.admit(shard, pushing).await?;
    Ok(Prepared::Propose(Box::new(PendingChange { operation, pushing, turn })))
}

pub(super) fn refusal(error: ChangeError) -> Fault {
    match error {
        ChangeError::Invalid { field, rule } => Fault::field_invalid(&field, &rule),
        ChangeError::TestFailed(operation) => Fault::patch_test_failed(operation),
        ChangeError::BlockNotFound { field, id } => {
            let id = format!("{id:.40}");
            let message = format!("{field} names {id}, which the document does not have: read the blocks again");
            Fault::new(ErrorReason::BlockNotFound, message).with("field", field).with("block", id)
        }
        ChangeError::BlockChanged { field } => {
            let message = format!("{field} differs from what the document has now: read the blocks again");
            Fault::new(ErrorReason::BlockChanged, message).with("field", field)
        }
        ChangeError::TooLarge { bytes } => Fault::too_large("change", MAX_UPDATE_BYTES, bytes),
        ChangeError::Document(reason) => unrendered(reason),
    }
}

/// Returns the Yjs client id with which the leader edits this document. Reuses the id in `writer` if it was chosen for
/// the same document, and otherwise picks a new random id. Ids have 32 bits, as in Yjs.
pub(super) fn client(writer: &mut Writer, document: DocumentNumber) -> Result<YjsClient, Fault> {
    if let Some(known) = writer.as_ref().filter(|known| known.document == document) {
        return Ok(known.client);
    }
    let client = random_client()?;
    *writer = Some(LeaderYjsClientId { document, client });
    Ok(client)
}

fn random_client() -> Result<YjsClient, Fault> {
    let mut bytes = [0; 4];
    getrandom::fill(&mut bytes).map_err(|_| Fault::internal("randomness"))?;
    Ok(YjsClient(u32::from_le_bytes(bytes).into()))
}
