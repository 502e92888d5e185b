//! Reads room keys (credentials for one room). The caller must check that the room is not deleted, using the same
//! snapshot of the store.

use conclave_types::{RoomKeyNumber, RoomUid, ShardId, Timestamp};

use crate::codec::{Record, damaged};
use crate::keys::Keys;
use crate::room_key::RoomKeyScopes;
use crate::state::load;
use crate::{RoomKey, TableError, TableReads};

/// A room key with its number and permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomKeyView {
    pub number: RoomKeyNumber,
    pub key: RoomKey,
    pub scopes: Vec<String>,
}

/// Returns a stored room key (a credential for one room), even if it has expired.
pub fn room_key(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    number: RoomKeyNumber,
) -> Result<Option<RoomKeyView>, TableError> {
    let keys = Keys::new(shard);
    let key = load(reads, &keys.room_key(room, number))?;
    key.map(|key| load_key_view_with_scopes(reads, &keys, room, number, key)).transpose()
}

/// Returns up to `limit` keys that have numbers above `after` and have not expired at `now`, oldest first.
pub fn unexpired_room_keys(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    after: RoomKeyNumber,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<RoomKeyView>, TableError> {
    let keys = Keys::new(shard);
    crate::room_key::after(reads, keys, room, after)
        .filter(|stored| !stored.as_ref().is_ok_and(|(_, key)| key.is_expired_at(now)))
        .take(limit)
        .map(|stored| stored.and_then(|(number, key)| load_key_view_with_scopes(reads, &keys, room, number, key)))
        .collect()
}

fn load_key_view_with_scopes(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    number: RoomKeyNumber,
    key: RoomKey,
) -> Result<RoomKeyView, TableError> {
    let scopes = load(reads, &keys.room_key_scopes_storage_key(room, number))?;
    let RoomKeyScopes(scopes) = scopes.ok_or_else(|| damaged(RoomKeyScopes::NAME, "missing"))?;
    Ok(RoomKeyView { number, key, scopes })
}
