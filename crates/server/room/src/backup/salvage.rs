//! Makes a shard consistent again after a restore has lost some of its records.
//!
//! Like a [jump](crate::jump), this rewrites a stopped replica, and each step is safe to repeat. It causes no event,
//! because a receiver that is told of a deletion may delete the last copy.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use conclave_types::{ContentId, RoomNumber, RoomUid, ShardId, Slot, Timestamp};

use super::files::{file_range, part_range};
use crate::codec::Record;
use crate::file::header::{ShardFileBytes, subtract};
use crate::file::retired::Retired;
use crate::keys::{Due, Keys, Tag};
use crate::operation::ChangeTrash;
use crate::queue::QueueHeader;
use crate::room::RoomHeader;
use crate::state::{ShardHeader, load};
use crate::trash::index::TrashTotal;
use crate::{
    Backlog, File, FilesHeader, Operation, RoomState, TableError, TableReads, TrashChange, TrashContent, TrashEntry,
    TrashPosition, Upload, Writes, trash,
};

/// Removes the names and timers of rooms whose [own keys](super::own_ranges) are deleted.
pub fn forget_rooms(reads: &dyn TableReads, shard: ShardId, lost: &BTreeSet<RoomUid>) -> Result<Writes, TableError> {
    let keys = Keys::new(shard);
    let mut writes = Writes::new();
    for pair in reads.scan(&keys.prefix_of_rooms_in_slot(Slot(0)), &keys.room_directory_end_key()) {
        let (key, value) = pair?;
        let (slot, ..) = keys.parse_room_directory_key(&key)?;
        if lost.contains(&RoomUid { slot, number: RoomNumber::decode(value)? }) {
            writes.push((key.into(), None));
        }
    }
    for pair in reads.scan(&keys.lowest_timer_key_for_deadline(Timestamp(0)), &keys.timer_index_end_key()) {
        let (key, _) = pair?;
        let room = match keys.parse_timer_key(&key)?.1 {
            Due::Queue(_, room, _) | Due::Session(room, _) | Due::Content(room, _) | Due::Dropped(room, _) => room,
            Due::Purge(room) | Due::Trim(room) | Due::Entries(room) => room,
            Due::Job(room, _) | Due::Stream(room, _) | Due::Pieces(room, ..) | Due::Abandoned(room, ..) => room,
            Due::Wait(room, ..) | Due::FollowUp(room, _) => room,
            Due::Trash(room, _) | Due::NoteDocuments(room, _) | Due::EraseHeld(room, _) => room,
            Due::Request(_) | Due::Former(_) | Due::TrimTrash(_) => continue,
        };
        if lost.contains(&room) {
            writes.push((key.into(), None));
        }
    }
    forget_trash(reads, &keys, lost, &mut writes)?;
    Ok(writes)
}

/// Removes the lost rooms from the indexes of the trash, and counts the remaining entries.
fn forget_trash(
    reads: &dyn TableReads,
    keys: &Keys,
    lost: &BTreeSet<RoomUid>,
    writes: &mut Writes,
) -> Result<(), TableError> {
    let totals = keys.trash_totals();
    for pair in reads.scan(&totals.start, &totals.end) {
        let (key, value) = pair?;
        let mut total = TrashTotal { counted_bytes: 0, ..TrashTotal::decode(value)? };
        let range = keys.trash_since(&keys.parse_project_of_trash_total(&key)?, Timestamp(0));
        for pair in reads.scan(&range.start, &range.end) {
            let (key, _) = pair?;
            let TrashPosition { room, revision, .. } = Keys::parse_trash_position(&key)?;
            match trash::find_in(reads, keys, room, revision)? {
                Some(entry) => total.counted_bytes += entry.counted_bytes(),
                None => writes.push((key.into(), None)),
            }
        }
        writes.push((key.into(), (total.counted_bytes > 0).then(|| total.encode())));
    }
    let (numbers, names) = (BTreeSet::from_iter(lost.iter().map(|room| room.number)), keys.all_trashed_rooms());
    for pair in reads.scan(&names.start, &names.end) {
        let (key, _) = pair?;
        if numbers.contains(&Keys::parse_trashed_room(&key)?.1) {
            writes.push((key.into(), None));
        }
    }
    Ok(())
}

/// Returns the operations that purge the files in a room's trash whose content has lost parts.
pub fn purges_of_lost_trash(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    lost: &[RangeInclusive<ContentId>],
) -> Result<Vec<Operation>, TableError> {
    let (range, mut purges) = (Keys::new(shard).room_key_range_with_tag(room, Tag::Trash), Vec::new());
    for pair in reads.scan(&range.start, &range.end) {
        let (key, value) = pair?;
        let is_lost = match TrashEntry::decode(value)?.content {
            TrashContent::File(_, file) => lost.iter().any(|range| range.contains(&file.content.id)),
            // Its files are not known here.
            TrashContent::Held(_) => true,
            TrashContent::Room { .. } | TrashContent::Document(_) => false,
        };
        if is_lost {
            let revision = Keys::parse_trailing_revision(&key)?;
            purges.push(ChangeTrash { room, revision, change: TrashChange::Purge }.into());
        }
    }
    Ok(purges)
}

/// Removes the files, uploads and former versions whose content has lost parts.
pub fn forget_content(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    lost: &RangeInclusive<ContentId>,
) -> Result<Writes, TableError> {
    let keys = Keys::new(shard);
    let mut writes = Writes::new();
    if crate::read::room(reads, shard, room)?.is_none_or(|found| found.state == RoomState::Deleting) {
        return Ok(writes);
    }
    let mut header = FilesHeader::load(reads, &keys, room)?;
    // The records of files, uploads and former versions are adjacent.
    for pair in
        reads.scan(&file_range(shard, room, "").start, &keys.room_key_range_with_tag(room, Tag::RetiredContent).end)
    {
        let (key, value) = pair?;
        let (tag, _) = keys.split_room_data_key(&key)?;
        if tag == Tag::File as u8 {
            let content = File::decode(value)?.content;
            if lost.contains(&content.id) && content.size_bytes > 0 {
                subtract(&mut header.files, 1)?;
                subtract(&mut header.parts, content.part_count())?;
                subtract(header.bytes_in(&content.home), content.size_bytes)?;
                writes.push((key.into(), None));
            }
        } else if !lost.contains(&Keys::parse_trailing_content_id(&key)?) {
            continue;
        } else if tag == Tag::Upload as u8 {
            let upload = Upload::decode(value)?;
            subtract(&mut header.uploads, 1)?;
            // The upload's timer now removes the parts.
            let retired =
                Retired { due: upload.due, version: None, parts: Some(upload.owned_parts().retire(&mut header)?) };
            writes
                .extend([(key.into(), None), (keys.retired_content(room, upload.received.id), Some(retired.encode()))]);
        } else {
            writes.push((key.into(), Some(Retired { version: None, ..Retired::decode(value)? }.encode())));
        }
    }
    for pair in reads.scan(&part_range(shard, room, *lost.start()).start, &part_range(shard, room, *lost.end()).end) {
        writes.push((pair?.0.into(), None));
    }
    writes.push((keys.files_header(room), Some(header.encode())));
    Ok(writes)
}

/// Computes the shard's totals from its rooms.
pub fn recount(reads: &dyn TableReads, shard: ShardId) -> Result<Writes, TableError> {
    let keys = Keys::new(shard);
    let mut header = ShardHeader { backlog: Backlog::NONE, ..ShardHeader::load(reads, &keys)? };
    let mut file_bytes = 0;
    for room in super::rooms(reads, shard)? {
        let files = FilesHeader::load(reads, &keys, room)?;
        file_bytes += files.embedded_bytes + files.retired_bytes;
        let of_room: Option<RoomHeader> = load(reads, &keys.room_header_key(room))?;
        if of_room.is_some_and(|of_room| of_room.state == RoomState::Withdrawn) {
            continue;
        }
        let queues = keys.queue_headers_key_range(room);
        for pair in reads.scan(&queues.start, &queues.end) {
            header.backlog = header.backlog.after(Backlog::NONE, Backlog::of(&QueueHeader::decode(pair?.1)?));
        }
    }
    let file_bytes = (file_bytes > 0).then(|| ShardFileBytes(file_bytes).encode());
    Ok(vec![(keys.shard(), Some(header.encode())), (keys.shard_file_bytes(), file_bytes)])
}
