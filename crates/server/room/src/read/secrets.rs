//! Reads a room's secrets. The caller must first check, in the same view of the tables, that the room is not deleted.

use conclave_types::{EntryKey, RoomUid, ShardId};

use crate::codec::{Record, damaged};
use crate::keys::Keys;
use crate::state::load;
use crate::{EncryptedSecret, SecretDescription, TableError, TableReads};

/// Returns a secret with its encrypted value, or `None` if the room has no secret of this name.
pub fn secret(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &EntryKey,
) -> Result<Option<(SecretDescription, EncryptedSecret)>, TableError> {
    let keys = Keys::new(shard);
    let Some(description) = load(reads, &keys.secret_description_key(room, name))? else { return Ok(None) };
    let value = load(reads, &keys.secret_value_key(room, name))?;
    Ok(Some((description, value.ok_or_else(|| damaged(EncryptedSecret::NAME, "missing"))?)))
}

/// Returns all secrets of a room, sorted by name. Reads no value.
pub fn secrets(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
) -> Result<Vec<(EntryKey, SecretDescription)>, TableError> {
    let keys = Keys::new(shard);
    let range = keys.secret_descriptions_key_range(room);
    let described = reads.scan(&range.start, &range.end).map(|pair| {
        let (key, value) = pair?;
        Ok((keys.parse_secret_name(&key)?, SecretDescription::decode(value)?))
    });
    described.collect()
}
