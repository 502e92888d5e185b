//! Stores archived messages under their revisions and numbers.

use conclave_types::RoomUid;

use super::MessageRecord;
use crate::TableError;
use crate::archive::import::require;
use crate::archive::{ArchivedMessage, RoomSettings};
use crate::codec::Record;
use crate::state::State;
use crate::transaction::ApplyError;

/// Prepares the empty log of a new room.
pub(crate) fn log(state: &mut State<'_>, room: RoomUid, settings: &RoomSettings) -> Result<(), TableError> {
    let mut log = state.message_log(room)?;
    log.retention = settings.retention;
    log.trimmed_count = Some(settings.trimmed_messages);
    log.trimmed_to = settings.trimmed_to;
    log.last = settings.trimmed_to;
    state.set_message_log(room, log);
    Ok(())
}

pub(crate) fn message(state: &mut State<'_>, room: RoomUid, archived: ArchivedMessage) -> Result<(), ApplyError> {
    let ArchivedMessage { revision, time, sender, message } = archived;
    let mut log = state.message_log(room)?;
    require(revision > log.last)?;
    if log.count == 0 {
        log.oldest = time;
    }
    log.count += 1;
    log.bytes += message.len() as u64;
    log.last = revision;
    log.watch(state, room);
    state.set_message_log(room, log);
    let number = log.trimmed_count.map(|trimmed| trimmed + log.count);
    let record = MessageRecord { number, time, sender, session: None, message };
    state.overlay.put(state.keys.message(room, revision), record.encode());
    Ok(())
}
