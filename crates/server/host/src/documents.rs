//! Document operations on a shard's leader: checking pushed updates, syncing readers, and describing documents.
//!
//! To accept a pushed update, the leader never loads the Yjs document. The leader only validates the update's encoding
//! and compares the update's clocks with the document's state vector. Opening a document merges the document's stored
//! updates. The merge runs on the worker pool unless the document is small.
//!
//! This module does not check whether a client may access a document's path. Callers must check that.

mod admission;
mod admitted;
pub mod autosave;
pub mod awareness;
mod blocks;
mod change;
pub mod compactor;
mod describe;
pub mod edited;
pub mod edits;
mod join;
mod lookup;
pub mod marks;
pub mod pages;
pub mod past;
pub mod paths;
pub mod residents;
mod restore;
pub mod versions;

use conclave_auth::Claims;
use conclave_document::decode_state_vector;
use conclave_room::read;
use conclave_types::{Clocks, DocumentPath, RoomUid};

use crate::faults::Fault;
use crate::shard::{Shard, broken};

pub use admission::{InFlightUpdate, Outlook, PushRequest};
pub use blocks::read_blocks;
pub use change::{ChangeRequest, EMPTY_UPDATE, Prepared, Turn, prepare};
pub use describe::{describe, list};
pub use join::{ContentKnownToClient, DocumentReader, MissingUpdates, UpdateMissingFromReader, join};
pub use lookup::open;
pub use restore::restore;

/// True when an update was pushed under this request id before.
pub fn is_retried_push(
    shard: &Shard,
    claims: &Claims,
    request_id: &str,
    room: RoomUid,
    path: &DocumentPath,
) -> Result<bool, Fault> {
    if request_id.is_empty() {
        return Ok(false);
    }
    let request = (&claims.project, &claims.participant, request_id.as_bytes());
    let outcome = read::stored_outcome_of_push(&shard.tables(), shard.id(), request, room, path).map_err(broken)?;
    Ok(outcome.is_some())
}

/// Decodes a request's state vector. Empty bytes mean that the client has no content.
pub fn vector(state_vector: &[u8]) -> Result<Clocks, Fault> {
    if state_vector.is_empty() {
        return Ok(Clocks::new());
    }
    decode_state_vector(state_vector).map_err(|reason| {
        let reason = reason.to_string();
        Fault::update_invalid("state_vector", reason.strip_prefix("state vector ").unwrap_or(&reason))
    })
}
