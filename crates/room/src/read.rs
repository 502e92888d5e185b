//! Reads of a shard's state, for requests that change nothing.
//!
//! All reads of one answer go to one `TableReads`, which is one consistent state.

mod documents;
mod items;
mod messages;
mod queues;
mod requests;
mod rooms;
mod versions;

use conclave_types::{GroupId, RoomUid, Timestamp};

use crate::codec::{Record, damaged};
use crate::keys::Keys;
use crate::queue::Backlog;
use crate::room::{RoomHeader, RoomState};
use crate::state::{ShardHeader, load};
use crate::{TableError, TableReads};

pub use documents::*;
pub use items::*;
pub use messages::*;
pub use queues::*;
pub use requests::*;
pub use rooms::*;
pub use versions::*;

/// The applied clock of the shard; 0 before its first entry.
pub fn clock(reads: &(impl TableReads + ?Sized), group: GroupId) -> Result<Timestamp, TableError> {
    Ok(ShardHeader::load(reads, &Keys::new(group))?.clock)
}

/// How many items the queues of the shard hold.
pub fn backlog(reads: &(impl TableReads + ?Sized), group: GroupId) -> Result<Backlog, TableError> {
    Ok(ShardHeader::load(reads, &Keys::new(group))?.backlog)
}

/// A record that a name leads to. It may be missing only while the room's data is being removed, where headers go before
/// the names.
fn named<T: Record>(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    key: &[u8],
) -> Result<Option<T>, TableError> {
    if let Some(record) = load(reads, key)? {
        return Ok(Some(record));
    }
    match load::<RoomHeader>(reads, &keys.room_header(room))? {
        Some(header) if header.state == RoomState::Active => Err(damaged(T::NAME, "missing for a name")),
        _ => Ok(None),
    }
}
