//! Finds the document at a path, and makes it if the caller asks for that.

use conclave_room::operation::CreateDocument;
use conclave_room::{Command, DocumentView, Operation, Origin, Outcome, read};
use conclave_room_wire::refusal::refused;
use conclave_types::{DocumentPath, ParticipantName, RoomUid};

use crate::faults::{self, Fault};
use crate::shard::leadership::Leading;
use crate::shard::{Shard, broken};

/// The document at a path; makes it when it is missing and `create` says so. That there is none is said only after a read
/// barrier, because a deposed leader may be behind.
pub async fn open(
    shard: &Shard,
    leading: &Leading,
    room: RoomUid,
    path: &DocumentPath,
    create: bool,
    participant: &ParticipantName,
) -> Result<DocumentView, Fault> {
    if let Some(document) = find(shard, room, path)? {
        return Ok(document);
    }
    if create {
        let operation = Operation::CreateDocument(CreateDocument { room, path: path.clone() });
        let origin = Origin::Call { participant: participant.clone() };
        match leading.proposer.propose_in_turn(Command { origin, operation }).await {
            Ok(Outcome::DocumentReady { .. }) => {}
            Ok(Outcome::Refused(refusal)) => return Err(refused(refusal)),
            Ok(other) => return Err(faults::other_outcome("create_document", &other)),
            Err(unproposed) => return Err(shard.unproposed(unproposed)),
        }
    } else {
        shard.read_barrier().await?;
    }
    // Gone again, if somebody deleted or renamed it in this moment.
    find(shard, room, path)?.ok_or_else(|| Fault::document_not_found(path.as_str()))
}

/// The document at a path, as this replica has it.
pub fn find(shard: &Shard, room: RoomUid, path: &DocumentPath) -> Result<Option<DocumentView>, Fault> {
    read::document(&shard.snapshot_tables(), shard.group_id(), room, path).map_err(broken)
}
