//! Lists the entries of each project by their age and the deleted rooms by their name, and adds up their sizes.

use conclave_types::{Revision, RoomUid, Timestamp};

use super::{TrashContent, TrashEntry};
use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::Due;
use crate::room::RoomNameAndLabels;
use crate::state::{State, load};
use crate::{TableError, Tables, outbox};

/// A shard tells the workers whenever a project's trash has grown by its bound divided by this number.
const REPORTS_PER_BOUND: u64 = 1_024;

/// The place of an entry in the order of age, which holds across shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TrashPosition {
    pub wall_time: Timestamp,
    pub room: RoomUid,
    pub revision: Revision,
}

/// The trash of one project in one shard. Stored only while it has entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TrashTotal {
    pub counted_bytes: u64,
    /// The project's bound, as of its last deletion.
    pub max_bytes: u64,
    /// Growth since the last report.
    pub unreported_bytes: u64,
    /// No entry is older. Scans begin here, to skip the RocksDB tombstones of erased entries.
    pub from: Timestamp,
}

/// Lists an entry under the project that its room has now. `max_bytes` is that project's bound, if the caller knows it.
pub(crate) fn add(
    state: &mut State<'_>,
    room: RoomUid,
    revision: Revision,
    entry: &TrashEntry,
    max_bytes: Option<u64>,
) -> Result<(), TableError> {
    let RoomNameAndLabels { project, name, .. } = labels(state, room)?;
    let position = TrashPosition { wall_time: entry.wall_time, room, revision };
    state.overlay.put(state.keys.trash_by_age(&project, position), bytes::Bytes::new());
    if let TrashContent::Room { .. } = entry.content {
        state.overlay.put(state.keys.trashed_room(&project, &name, room, revision), bytes::Bytes::new());
    }
    let key = state.keys.trash_total(&project);
    let empty = TrashTotal { counted_bytes: 0, max_bytes: u64::MAX, unreported_bytes: 0, from: entry.wall_time };
    let mut total = load(&state.overlay, &key)?.unwrap_or(empty);
    total.counted_bytes += entry.counted_bytes();
    total.unreported_bytes += entry.counted_bytes();
    total.max_bytes = max_bytes.unwrap_or(total.max_bytes);
    total.from = total.from.min(entry.wall_time);
    if total.unreported_bytes > total.max_bytes / REPORTS_PER_BOUND {
        total.unreported_bytes = 0;
        outbox::report_trash_growth(state, &project)?;
    }
    if total.counted_bytes > total.max_bytes {
        state.schedule(state.clock(), &Due::TrimTrash(project));
    }
    state.overlay.put(key, total.encode());
    Ok(())
}

pub(crate) fn remove(
    state: &mut State<'_>,
    room: RoomUid,
    revision: Revision,
    entry: &TrashEntry,
) -> Result<(), TableError> {
    let RoomNameAndLabels { project, name, .. } = labels(state, room)?;
    let position = TrashPosition { wall_time: entry.wall_time, room, revision };
    state.overlay.delete(state.keys.trash_by_age(&project, position));
    if let TrashContent::Room { .. } = entry.content {
        state.overlay.delete(state.keys.trashed_room(&project, &name, room, revision));
    }
    let key = state.keys.trash_total(&project);
    let too_small = || damaged(TrashTotal::NAME, "it counts less than is stored");
    let mut total: TrashTotal = load(&state.overlay, &key)?.ok_or_else(too_small)?;
    total.counted_bytes = total.counted_bytes.checked_sub(entry.counted_bytes()).ok_or_else(too_small)?;
    match total.counted_bytes {
        0 => state.overlay.delete(key),
        _ => state.overlay.put(key, total.encode()),
    }
    Ok(())
}

fn labels(state: &State<'_>, room: RoomUid) -> Result<RoomNameAndLabels, TableError> {
    load(&state.overlay, &state.keys.room_labels_key(room))?
        .ok_or_else(|| damaged(RoomNameAndLabels::NAME, "missing for an entry of the trash"))
}

impl Record for TrashTotal {
    const NAME: &'static str = "size of a project's trash";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.counted_bytes);
        writer.varint(self.max_bytes);
        writer.varint(self.unreported_bytes);
        writer.time(self.from);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(TrashTotal {
            counted_bytes: reader.varint()?,
            max_bytes: reader.varint()?,
            unreported_bytes: reader.varint()?,
            from: reader.time()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_a_total_is_stable() {
        let total = TrashTotal { counted_bytes: 2, max_bytes: 3, unreported_bytes: 4, from: Timestamp(5) };
        assert_eq!(&total.encode()[..], [1, 2, 3, 4, 5]);
        assert_eq!(TrashTotal::decode(total.encode()), Ok(total));
    }
}
