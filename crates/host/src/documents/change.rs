//! Applies edits from clients that have no CRDT library: the leader generates the Yjs update for them.
//!
//! In Yjs, a client id and clock must never identify two different updates. The leader therefore picks a new random
//! client id for each document and period of leadership, and makes one change per document at a time. If the outcome of
//! a change is unknown, its client id is not used again.
//!
//! A client id is used for one document only. The room recognizes copies of deleted or renamed documents by the clients
//! that wrote to them ([`conclave_room::read::is_copy_of_former_document`]). If two documents shared a client, an old
//! copy of one would count as a copy of the other.

use std::sync::Arc;

use bytes::Bytes;
use conclave_document::{Change, ChangeError, change as made};
use conclave_proto::v1::Consistency;
use conclave_room::Outcome;
use conclave_types::limits::MAX_UPDATE_BYTES;
use conclave_types::{DocumentNumber, DocumentPath, ParticipantName, RoomUid, YjsClient};
use tokio::sync::OwnedMutexGuard;

use super::admission::InFlightUpdate;
use super::join::{DocumentReader, unreadable};
use super::lookup::{find, open};
use super::paths::{ServerEditClient, Writer};
use crate::faults::Fault;
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;

/// A requested change and the document that it applies to.
pub struct ChangeRequest {
    pub room: RoomUid,
    pub path: DocumentPath,
    pub create: bool,
    pub author: ParticipantName,
    pub change: Change,
}

/// A change that is being proposed. It blocks other changes of the document until it is dropped. If it is dropped
/// before its outcome is known, its Yjs client id is discarded.
pub struct PendingChange {
    pub operation: conclave_room::Operation,
    pushing: Option<InFlightUpdate>,
    writer: OwnedMutexGuard<Writer>,
}

impl PendingChange {
    /// Records the change's outcome.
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

/// Result of preparing a change.
pub enum Prepared {
    Propose(Box<PendingChange>),
    /// The change has no effect. Contains the document's current revision.
    Same(u64),
}

/// Generates the Yjs update for a change from the document's current content.
pub async fn prepare(shard: &Arc<Shard>, leading: &LeaderState, changing: ChangeRequest) -> Result<Prepared, Fault> {
    let ChangeRequest { room, path, create, author, change } = changing;
    let mut writer = leading.documents.writer(room, &path).lock_owned().await;
    shard.wait_for_read_consistency(Consistency::Linearizable.into()).await?;
    if find(shard, room, &path)?.is_none() {
        open(shard, leading, room, &path, create, &author).await?;
    }
    let found = find(shard, room, &path)?.ok_or_else(|| Fault::document_not_found(path.as_str()))?;
    let whole = DocumentReader::of(shard, room, found.number);
    let (bytes, client) = (whole.header()?.bytes(), client(&mut writer, found.number)?);
    let update = shard.workers().load(bytes, move || update(&whole, client, &change)).await??;
    let Some(update) = update else { return Ok(Prepared::Same(found.revision.0)) };
    // The document exists now. If it is deleted before the update is applied, the update must not recreate it.
    let (operation, pushing) = leading.documents.admit(shard, room, path, Some(false), author, update).await?;
    Ok(Prepared::Propose(Box::new(PendingChange { operation, pushing: Some(pushing), writer })))
}

fn update(whole: &DocumentReader, client: YjsClient, change: &Change) -> Result<Option<Bytes>, Fault> {
    let header = whole.header()?;
    let (base, updates) = whole.content(&header)?;
    let updates: Vec<_> = updates.into_iter().map(|stored| stored.update).collect();
    made(base.as_deref(), &updates, client, change).map_err(|error| match error {
        ChangeError::Invalid { field, rule } => Fault::field_invalid(&field, &rule),
        ChangeError::TestFailed(operation) => Fault::patch_test_failed(operation),
        ChangeError::TooLarge { bytes } => Fault::too_large("change", MAX_UPDATE_BYTES, bytes),
        ChangeError::Document(reason) => unreadable(&reason),
    })
}

/// Returns the Yjs client id with which the leader edits this document. Picks a new random id if the id last used at
/// this path was for another document. Ids have 32 bits, as in Yjs.
pub(super) fn client(writer: &mut Writer, document: DocumentNumber) -> Result<YjsClient, Fault> {
    if let Some(known) = writer.as_ref().filter(|known| known.document == document) {
        return Ok(known.client);
    }
    let mut bytes = [0; 4];
    getrandom::fill(&mut bytes).map_err(|_| Fault::internal("randomness"))?;
    let client = YjsClient(u32::from_le_bytes(bytes).into());
    *writer = Some(ServerEditClient { document, client });
    Ok(client)
}
