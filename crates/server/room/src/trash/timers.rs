//! Erases the entries whose period has ended, and the oldest ones of a project that exceeds its bound in this shard.

use conclave_types::{ProjectId, Revision, RoomUid, Timestamp};

use super::index::{TrashPosition, TrashTotal};
use super::{TrashEntry, erase, find};
use crate::advance::Budget;
use crate::codec::{Record, damaged};
use crate::keys::{Due, Keys};
use crate::state::{State, load};
use crate::{TableError, TableReads};

/// Approximate number of records that erasing an entry changes.
const RECORDS_PER_ENTRY: usize = 4;

pub(crate) fn expire(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    revision: Revision,
    budget: &mut Budget,
) -> Result<(), TableError> {
    state.unschedule(deadline, &Due::Trash(room, revision));
    budget.spend(RECORDS_PER_ENTRY);
    // An earlier timer of this command may have erased the entry.
    find(state, room, revision)?.map_or(Ok(()), |entry| erase(state, room, revision, entry))
}

/// Never erases the project's newest entry.
pub(crate) fn trim(
    state: &mut State<'_>,
    deadline: Timestamp,
    project: ProjectId,
    budget: &mut Budget,
) -> Result<(), TableError> {
    state.unschedule(deadline, &Due::TrimTrash(project.clone()));
    let key = state.keys.trash_total(&project);
    while let Some(total) = load::<TrashTotal>(&state.overlay, &key)?.filter(|it| it.counted_bytes > it.max_bytes) {
        if budget.left() == 0 {
            state.schedule(state.clock(), &Due::TrimTrash(project));
            break;
        }
        let (position, entry) = oldest(state, &project, total.from)?;
        if entry.counted_bytes() == total.counted_bytes {
            break;
        }
        state.overlay.put(key.clone(), TrashTotal { from: position.wall_time, ..total }.encode());
        erase(state, position.room, position.revision, entry)?;
        budget.spend(RECORDS_PER_ENTRY);
    }
    budget.spend(1);
    Ok(())
}

fn oldest(state: &State<'_>, project: &ProjectId, from: Timestamp) -> Result<(TrashPosition, TrashEntry), TableError> {
    let missing = || damaged(TrashTotal::NAME, "it counts more than is stored");
    let range = state.keys.trash_since(project, from);
    let (key, _) = state.overlay.scan(&range.start, &range.end).next().transpose()?.ok_or_else(missing)?;
    let position = Keys::parse_trash_position(&key)?;
    Ok((position, find(state, position.room, position.revision)?.ok_or_else(missing)?))
}
