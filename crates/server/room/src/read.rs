//! Reads a shard's state for read-only requests.
//!
//! All reads for one response use the same `TableReads`, which is a consistent view of the state.

mod commits;
mod directory;
mod documents;
mod entries;
mod files;
mod history;
mod items;
mod jobs;
mod message_pages;
mod messages;
mod outbox;
mod past_entries;
mod prefixes;
mod queues;
mod requests;
mod room_keys;
mod rooms;
mod secrets;
mod sessions;
mod sizes;
mod streams;
mod trash;
mod versions;

use conclave_types::{RoomUid, ShardId, Timestamp};

use crate::codec::{Record, damaged};
use crate::keys::Keys;
use crate::queue::Backlog;
use crate::room::{RoomHeader, RoomState};
use crate::state::{ShardHeader, load};
use crate::{TableError, TableReads};

pub use commits::*;
pub use directory::*;
pub use documents::*;
pub use entries::*;
pub use files::*;
pub use history::*;
pub use items::*;
pub use jobs::*;
pub use message_pages::*;
pub use messages::*;
pub use outbox::*;
pub use past_entries::*;
pub use prefixes::*;
pub use queues::*;
pub use requests::*;
pub use room_keys::*;
pub use rooms::*;
pub use secrets::*;
pub use sessions::*;
pub use sizes::*;
pub use streams::*;
pub use trash::*;
pub use versions::*;

/// Returns the shard's clock: the highest timestamp of any applied log entry, or 0 before the first entry.
pub fn clock(reads: &(impl TableReads + ?Sized), shard: ShardId) -> Result<Timestamp, TableError> {
    Ok(ShardHeader::load(reads, &Keys::new(shard))?.clock)
}

/// Returns the item counts, summed over all queues of the shard.
pub fn backlog(reads: &(impl TableReads + ?Sized), shard: ShardId) -> Result<Backlog, TableError> {
    Ok(ShardHeader::load(reads, &Keys::new(shard))?.backlog)
}

/// Loads a record that another key refers to, such as the header of a queue or document that was found by name. A
/// missing record is an error unless the room is being deleted. Room deletion proceeds in steps, and may already have
/// removed the record but not yet the key that refers to it.
fn named<T: Record>(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    key: &[u8],
) -> Result<Option<T>, TableError> {
    if let Some(record) = load(reads, key)? {
        return Ok(Some(record));
    }
    match load::<RoomHeader>(reads, &keys.room_header_key(room))? {
        Some(header) if header.state == RoomState::Active => Err(damaged(T::NAME, "missing for a name")),
        _ => Ok(None),
    }
}
