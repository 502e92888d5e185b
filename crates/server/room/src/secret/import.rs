//! Stores an archived secret with its version.

use conclave_types::{EntryKey, Revision, RoomUid};

use super::put::PutSecret;
use super::{EncryptedSecret, SecretDescription};
use crate::codec::Record;
use crate::state::State;
use crate::transaction::{Apply, ApplyError};

pub(crate) fn secret(
    state: &mut State<'_>,
    room: RoomUid,
    name: EntryKey,
    description: &SecretDescription,
    value: EncryptedSecret,
) -> Result<(), ApplyError> {
    let key = state.keys.secret_description_key(room, &name);
    PutSecret { room, name, writer: description.updated_by.clone(), value, if_version: Some(Revision(0)) }
        .apply(state)?;
    state.overlay.put(key, description.encode());
    Ok(())
}
