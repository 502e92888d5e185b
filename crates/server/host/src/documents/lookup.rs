//! Finds the document at a path, and creates it on request.

use conclave_room::operation::CreateDocument;
use conclave_room::{Command, DocumentView, Operation, Origin, Outcome, read};
use conclave_room_wire::refusal::refused;
use conclave_types::{DocumentPath, ParticipantName, RoomUid};

use crate::faults::{self, Fault};
use crate::shard::leadership::LeaderState;
use crate::shard::{Shard, broken};

/// Returns the document at a path. Creates a missing document if `create` is set. A deposed leader may not know the
/// newest documents, so this function confirms leadership with a read barrier before it reports "not found".
pub async fn open(
    shard: &Shard,
    leading: &LeaderState,
    room: RoomUid,
    path: &DocumentPath,
    create: bool,
    participant: &ParticipantName,
) -> Result<DocumentView, Fault> {
    if let Some(document) = find(shard, room, path)? {
        return Ok(document);
    }
    if create {
        shard.check_disk_space()?;
        let operation = Operation::CreateDocument(CreateDocument { room, path: path.clone() });
        let origin = Origin::Call { participant: participant.clone() };
        match leading.proposer.propose_when_queue_has_space(Command { origin, operation }).await {
            Ok(Outcome::DocumentReady { .. }) => {}
            Ok(Outcome::Refused(refusal)) => return Err(refused(refusal)),
            Ok(other) => return Err(faults::unexpected_outcome("create_document", &other)),
            Err(unproposed) => return Err(shard.unproposed(unproposed)),
        }
    } else {
        shard.read_barrier().await?;
    }
    // This lookup can still fail, because another request may have just deleted or renamed the document.
    find(shard, room, path)?.ok_or_else(|| Fault::document_not_found(path.as_str()))
}

/// Returns the document at a path from this replica's local state.
pub fn find(shard: &Shard, room: RoomUid, path: &DocumentPath) -> Result<Option<DocumentView>, Fault> {
    read::document(&shard.snapshot_tables(), shard.id(), room, path).map_err(broken)
}
