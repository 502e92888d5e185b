//! Stores an archived entry with its revisions. This is no change that watchers or the outbox would see.

use conclave_types::limits::{MAX_ENTRIES_RANGE, STATE_BYTES_RANGE};
use conclave_types::{EntryKey, RoomUid};

use super::{Entry, expire};
use crate::TableReads;
use crate::archive::import::require;
use crate::codec::Record;
use crate::state::State;
use crate::transaction::ApplyError;

pub(crate) fn entry(state: &mut State<'_>, room: RoomUid, key: &EntryKey, entry: Entry) -> Result<(), ApplyError> {
    let stored = state.keys.entry(room, key);
    require(state.overlay.get(&stored)?.is_none())?;
    require([entry.version, entry.create_revision.0].iter().all(|number| (1..=entry.revision.0).contains(number)))?;
    if entry.is_expired_at(state.clock()) {
        return Ok(());
    }
    let mut header = state.state_header(room)?;
    header.entries += 1;
    header.bytes += entry.size_bytes(key);
    // The room's own limits do not apply, because they may have been lowered after the entries were written.
    require(header.entries <= *MAX_ENTRIES_RANGE.end() && header.bytes <= *STATE_BYTES_RANGE.end())?;
    if let Some(expire_time) = entry.expire_time {
        expire::add_to_expiry_index(state, &mut header, room, key, expire_time);
    }
    state.overlay.put(stored, entry.encode());
    state.set_state_header(room, header)?;
    Ok(())
}
