//! Compares a room's keys in two backups, so that a restore of the earlier one revives none.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use conclave_types::{RoomKeyNumber, RoomUid, ShardId};

use crate::codec::Record;
use crate::keys::Keys;
use crate::room_key::redeem::RedeemInvite;
use crate::room_key::revoke::RevokeRoomKey;
use crate::room_key::{RoomKey, RoomKeyState, after};
use crate::{Operation, TableError, TableReads};

/// Returns the range of the records that [`later_ends`] compares.
pub fn range(shard: ShardId, room: RoomUid) -> Range<Vec<u8>> {
    Keys::new(shard).key_range_of_later_room_keys(room, RoomKeyNumber(0))
}

/// Returns the operations that revoke the keys and spend the invites in `earlier` which have ended in `later`.
pub fn later_ends(
    earlier: &impl TableReads,
    later: &BTreeMap<Bytes, Bytes>,
    shard: ShardId,
    room: RoomUid,
) -> Result<Vec<Operation>, TableError> {
    let keys = Keys::new(shard);
    let mut ends = Vec::new();
    for stored in after(earlier, keys, room, RoomKeyNumber(0)) {
        let (number, key) = stored?;
        let now = later.get(&keys.room_key(room, number)[..]).cloned().map(RoomKey::decode).transpose()?;
        ends.push(match (key.state, now.map(|key| key.state)) {
            (_, None) => RevokeRoomKey { room, number, keep_made: false }.into(),
            (RoomKeyState::Retired, _) => continue,
            (_, Some(RoomKeyState::Retired)) => RevokeRoomKey { room, number, keep_made: true }.into(),
            (RoomKeyState::Invited { .. }, Some(RoomKeyState::Active { .. })) => RedeemInvite { room, number }.into(),
            _ => continue,
        });
    }
    Ok(ends)
}
