//! Reads the outcomes of earlier requests, which the shard stores so that it can answer retries.

use conclave_types::{DocumentPath, ParticipantName, ProjectId, RoomUid, ShardId};

use crate::keys::Keys;
use crate::{Outcome, TableError, TableReads, request};

/// Returns the stored outcome of an earlier push of a document update with this request id. The caller can thus detect
/// a retry before it builds the update. Returns `None` if there was no such push or its outcome has expired.
pub fn stored_outcome_of_push(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    (project, participant, request_id): (&ProjectId, &ParticipantName, &[u8]),
    room: RoomUid,
    path: &DocumentPath,
) -> Result<Option<Outcome>, TableError> {
    request::load_outcome_of_document_push(
        reads,
        &Keys::new(shard),
        &Keys::request_id(project, participant, request_id),
        room,
        path,
    )
}

/// Returns the last revision of the room that a request with this id has deleted. Its retry finds no room to go to.
pub fn stored_room_deletion(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    slot: conclave_types::Slot,
    (project, participant, request_id): (&ProjectId, &ParticipantName, &[u8]),
) -> Result<Option<conclave_types::Revision>, TableError> {
    request::load_room_deletion(reads, &Keys::new(shard), &Keys::request_id(project, participant, request_id), slot)
}

/// True if a request with this id was applied, and its outcome is still stored for retries.
pub fn has_stored_outcome(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    (project, participant, request_id): (&ProjectId, &ParticipantName, &[u8]),
) -> Result<bool, TableError> {
    request::is_stored(reads, &Keys::new(shard), &Keys::request_id(project, participant, request_id))
}
