//! Handles the timer of some content: ends an upload that is overdue, or removes retired parts in bounded steps.

use conclave_types::{ContentId, RoomUid, Timestamp};

use super::header::{ShardFileBytes, subtract};
use super::retired::Retired;
use crate::advance::Budget;
use crate::codec::{Record, damaged};
use crate::keys::Due;
use crate::state::{State, load};
use crate::{FilesHeader, Home, TableError, Tables, Upload, object_prefix, outbox};

pub(crate) fn expire_content(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    id: ContentId,
    budget: &mut Budget,
) -> Result<(), TableError> {
    state.unschedule(deadline, &Due::Content(room, id));
    let mut header = FilesHeader::load(&state.overlay, &state.keys, room)?;
    match load::<Upload>(&state.overlay, &state.keys.upload(room, id))? {
        Some(upload) if upload.expire_time <= state.clock() => upload.discard(state, &mut header, room)?,
        Some(mut upload) => {
            upload.due = upload.expire_time;
            upload.store(state, room);
            state.schedule(upload.due, &Due::Content(room, id));
        }
        None => remove_retired(state, &mut header, deadline, room, id, budget)?,
    }
    budget.spend(1);
    state.overlay.put(state.keys.files_header(room), header.encode());
    Ok(())
}

fn remove_retired(
    state: &mut State<'_>,
    header: &mut FilesHeader,
    deadline: Timestamp,
    room: RoomUid,
    id: ContentId,
    budget: &mut Budget,
) -> Result<(), TableError> {
    let key = state.keys.retired_content(room, id);
    let retired: Retired = load(&state.overlay, &key)?.ok_or_else(|| damaged(Retired::NAME, "missing for a timer"))?;
    if retired.due != deadline {
        // An earlier timer of this command has erased the file from the trash, and set a new timer.
        return Ok(());
    }
    state.overlay.delete(key);
    let Some(mut parts) = retired.parts else { return Ok(()) };
    while parts.end > 0 && budget.left() > 0 {
        parts.end -= 1;
        state.overlay.delete(state.keys.file_part(room, id, parts.end));
        budget.spend(1);
    }
    if parts.end > 0 {
        let rest = Retired { due: state.clock(), version: None, parts: Some(parts) };
        rest.store(state, room, id);
        return Ok(());
    }
    subtract(&mut header.parts, parts.count)?;
    match parts.home {
        Home::Embedded => {
            subtract(&mut header.retired_bytes, parts.size_bytes)?;
            ShardFileBytes::release(state, parts.size_bytes)
        }
        // Also without parts: a gateway may have written an object and died before it told the room.
        Home::Objects(_) => outbox::release_object(state, object_prefix(room, id)),
    }
}
