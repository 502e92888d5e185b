//! Reads the entries of the trash, and what they take up.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use conclave_types::{ProjectId, Revision, RoomName, RoomUid, ShardId, Slot, Timestamp};

use crate::codec::{Record, damaged};
use crate::keys::{Keys, smallest_greater_key};
use crate::room::{RoomHeader, RoomNameAndLabels};
use crate::state::load;
use crate::trash::find_in;
use crate::trash::index::TrashTotal;
use crate::{
    FilesHeader, Home, Pairs, ReverseReads, RoomState, TableError, TableReads, TrashContent, TrashEntry, TrashPosition,
};

/// An entry with its place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trashed {
    pub room: RoomUid,
    pub revision: Revision,
    pub entry: TrashEntry,
}

/// The room that holds an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrashHolder {
    pub name: RoomName,
    pub annotations: BTreeMap<String, String>,
    pub state: RoomState,
}

pub type TrashedIter<'a> = Box<dyn Iterator<Item = Result<Trashed, TableError>> + 'a>;

impl Trashed {
    pub fn position(&self) -> TrashPosition {
        TrashPosition { wall_time: self.entry.wall_time, room: self.room, revision: self.revision }
    }

    pub fn holder(&self, reads: &dyn TableReads, shard: ShardId) -> Result<TrashHolder, TableError> {
        let keys = Keys::new(shard);
        let labels: Option<RoomNameAndLabels> = load(reads, &keys.room_labels_key(self.room))?;
        let header: Option<RoomHeader> = load(reads, &keys.room_header_key(self.room))?;
        let found = labels.zip(header).ok_or_else(|| damaged(RoomHeader::NAME, "missing for an entry of the trash"))?;
        Ok(TrashHolder { name: found.0.name, annotations: found.0.annotations, state: found.1.state })
    }

    /// Returns the part of the shard's limit for files that erasing the entry frees.
    pub fn embedded_bytes(&self, reads: &dyn TableReads, shard: ShardId) -> Result<u64, TableError> {
        Ok(match &self.entry.content {
            TrashContent::Room { .. } => FilesHeader::load(reads, &Keys::new(shard), self.room)?.embedded_bytes,
            TrashContent::File(_, file) if file.content.home != Home::Embedded => 0,
            TrashContent::Document(_) => 0,
            TrashContent::File(..) | TrashContent::Held(_) => self.entry.size_bytes,
        })
    }

    /// Estimates the disk space that erasing the entry frees.
    pub fn disk_bytes(&self, reads: &dyn TableReads, shard: ShardId) -> Result<u64, TableError> {
        let in_objects = match &self.entry.content {
            TrashContent::Room { .. } => FilesHeader::load(reads, &Keys::new(shard), self.room)?.object_bytes,
            TrashContent::File(_, file) if file.content.home != Home::Embedded => return Ok(0),
            _ => 0,
        };
        Ok(self.entry.counted_bytes().saturating_sub(in_objects).max(1))
    }
}

pub fn trash_entry(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    revision: Revision,
) -> Result<Option<TrashEntry>, TableError> {
    find_in(reads, &Keys::new(shard), room, revision)
}

/// Returns the entries inside a room, the newest first.
pub fn trash_in_room<'a>(
    reads: &'a impl ReverseReads,
    shard: ShardId,
    room: RoomUid,
    revisions: &RangeInclusive<Revision>,
) -> TrashedIter<'a> {
    let range = Keys::new(shard).trash_entries(room, revisions);
    Box::new(reads.scan_back(&range.start, &range.end).map(move |pair| {
        let (key, value) = pair?;
        Ok(Trashed { room, revision: Keys::parse_trailing_revision(&key)?, entry: TrashEntry::decode(value)? })
    }))
}

/// Returns the entries of the deleted rooms with one name, the newest first.
pub fn trashed_rooms<'a>(
    reads: &'a impl ReverseReads,
    shard: ShardId,
    (slot, project, name): (Slot, &ProjectId, &RoomName),
    revisions: &RangeInclusive<Revision>,
) -> TrashedIter<'a> {
    let range = Keys::new(shard).trashed_rooms(project, name, revisions);
    Box::new(reads.scan_back(&range.start, &range.end).map(move |pair| {
        let (revision, number) = Keys::parse_trashed_room(&pair?.0)?;
        indexed(reads, shard, RoomUid { slot, number }, revision)
    }))
}

/// Returns a project's entries that are newer than `after`, the oldest first.
pub fn oldest_trash<'a>(
    reads: &'a dyn TableReads,
    shard: ShardId,
    project: &ProjectId,
    after: Option<TrashPosition>,
) -> Result<TrashedIter<'a>, TableError> {
    let keys = Keys::new(shard);
    let total: Option<TrashTotal> = load(reads, &keys.trash_total(project))?;
    let range = keys.trash_since(project, total.map_or(Timestamp(u64::MAX), |total| total.from));
    let from = after.map(|after| smallest_greater_key(keys.trash_by_age(project, after))).unwrap_or_default();
    Ok(by_age(reads, shard, reads.scan(&from.max(range.start), &range.end)))
}

/// Returns a project's entries that are older than `before`, the newest first.
pub fn newest_trash<'a>(
    reads: &'a impl ReverseReads,
    shard: ShardId,
    project: &ProjectId,
    before: Option<TrashPosition>,
) -> TrashedIter<'a> {
    let keys = Keys::new(shard);
    let range = keys.trash_since(project, Timestamp(0));
    let end = before.map_or(range.end, |before| keys.trash_by_age(project, before));
    by_age(reads, shard, reads.scan_back(&range.start, &end))
}

/// Returns the size with which a project's entries count towards its bound.
pub fn trash_bytes(reads: &dyn TableReads, shard: ShardId, project: &ProjectId) -> Result<u64, TableError> {
    let total: Option<TrashTotal> = load(reads, &Keys::new(shard).trash_total(project))?;
    Ok(total.map_or(0, |total| total.counted_bytes))
}

/// Returns [`trash_bytes`] for every project that has entries.
pub fn trash_bytes_by_project(reads: &dyn TableReads, shard: ShardId) -> Result<Vec<(ProjectId, u64)>, TableError> {
    let keys = Keys::new(shard);
    let range = keys.trash_totals();
    let totals = reads.scan(&range.start, &range.end).map(|pair| {
        let (key, value) = pair?;
        Ok((keys.parse_project_of_trash_total(&key)?, TrashTotal::decode(value)?.counted_bytes))
    });
    totals.collect()
}

/// Returns the one record that makes a withdrawn room readable in a snapshot, or `None` for any other room.
pub fn header_for_reading_withdrawn_room(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
) -> Result<Option<(Vec<u8>, Bytes)>, TableError> {
    let key = Keys::new(shard).room_header_key(room);
    let header = load::<RoomHeader>(reads, &key)?.filter(|header| header.state == RoomState::Withdrawn);
    Ok(header.map(|header| (key, RoomHeader { state: RoomState::Active, ..header }.encode())))
}

fn by_age<'a>(reads: &'a dyn TableReads, shard: ShardId, index: Pairs<'a>) -> TrashedIter<'a> {
    Box::new(index.map(move |pair| {
        let TrashPosition { room, revision, .. } = Keys::parse_trash_position(&pair?.0)?;
        indexed(reads, shard, room, revision)
    }))
}

fn indexed(reads: &dyn TableReads, shard: ShardId, room: RoomUid, revision: Revision) -> Result<Trashed, TableError> {
    let entry = trash_entry(reads, shard, room, revision)?;
    Ok(Trashed { room, revision, entry: entry.ok_or_else(|| damaged(TrashEntry::NAME, "missing for its index"))? })
}
