//! Defines the records of a room's secrets.
//!
//! The leader encrypts a value before it proposes the write, so this crate only ever sees encrypted bytes. A write
//! increments the room's revision, and the new revision becomes the secret's version. The write emits no event, and old
//! values are not kept.
//!
//! A secret is stored as two records: one for its metadata and one for its value. Listing secrets therefore reads no
//! values.

pub(crate) mod delete;
pub(crate) mod import;
pub(crate) mod put;

use std::fmt;

use bytes::Bytes;
use conclave_types::{EntryKey, ParticipantName, Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::{Refusal, TableError};

/// Everything about a secret except its name and value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretDescription {
    /// The room's revision at which the secret was last written.
    pub version: Revision,
    pub update_time: Timestamp,
    pub updated_by: ParticipantName,
}

/// A secret's value, encrypted by the shard's leader.
#[derive(Clone, PartialEq, Eq)]
pub struct EncryptedSecret(pub Bytes);

/// Number of secrets in a room.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct SecretCount(u32);

/// Returns the description of a secret that is about to be changed, or `None` if the secret is absent. Refuses the
/// change if the room is deleted, or if the secret's version is not `if_version`. An absent secret has version 0.
fn load_secret_and_check_version(
    state: &mut State<'_>,
    room: RoomUid,
    name: &EntryKey,
    if_version: Option<Revision>,
) -> Result<Option<SecretDescription>, ApplyError> {
    state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
    let found: Option<SecretDescription> = load(&state.overlay, &state.keys.secret_description_key(room, name))?;
    let version = found.as_ref().map_or(Revision(0), |secret| secret.version);
    if if_version.is_some_and(|expected| expected != version) {
        return Err(Refusal::SecretDiffers { version }.into());
    }
    Ok(found)
}

impl SecretCount {
    fn load(state: &State<'_>, room: RoomUid) -> Result<SecretCount, TableError> {
        Ok(load(&state.overlay, &state.keys.secret_count_key(room))?.unwrap_or_default())
    }

    fn store(self, state: &mut State<'_>, room: RoomUid) {
        state.overlay.put(state.keys.secret_count_key(room), self.encode());
    }
}

impl fmt::Debug for EncryptedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EncryptedSecret")
    }
}

impl Record for SecretDescription {
    const NAME: &'static str = "description of a secret";

    fn write(&self, writer: &mut Writer) {
        writer.revision(self.version);
        writer.time(self.update_time);
        writer.bytes(self.updated_by.as_bytes());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(Self { version: reader.revision()?, update_time: reader.time()?, updated_by: reader.participant()? })
    }
}

impl Record for EncryptedSecret {
    const NAME: &'static str = "value of a secret";

    fn write(&self, writer: &mut Writer) {
        writer.rest(&self.0);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(EncryptedSecret(reader.rest()))
    }

    fn expected_bytes(&self) -> usize {
        self.0.len()
    }
}

impl Record for SecretCount {
    const NAME: &'static str = "number of secrets";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0.into());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.u32().map(SecretCount)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_secret_records_is_stable() {
        let updated_by = "ada".parse().unwrap();
        let description = SecretDescription { version: Revision(130), update_time: Timestamp(4), updated_by };
        assert_eq!(&description.encode()[..], b"\x01\x82\x01\x04\x03ada");
        assert_eq!(SecretDescription::decode(description.encode()), Ok(description));
        let value = EncryptedSecret("xyz".into());
        assert_eq!(&value.encode()[..], b"\x01xyz");
        assert_eq!(EncryptedSecret::decode(value.encode()), Ok(value));
        assert_eq!(&SecretCount(9).encode()[..], [1, 9]);
        assert_eq!(SecretCount::decode(SecretCount(9).encode()), Ok(SecretCount(9)));
    }

    #[test]
    fn debug_output_omits_the_encrypted_value() {
        assert_eq!(format!("{:?}", EncryptedSecret("xyz".into())), "EncryptedSecret");
    }
}
