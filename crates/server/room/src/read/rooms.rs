//! Looks up rooms by name or uid, and lists rooms.

use std::collections::BTreeMap;

use conclave_types::{ProjectId, Revision, RoomName, RoomNumber, RoomUid, ShardId, Slot, Timestamp};

use super::next_room_of_project;
use crate::codec::{Record, damaged};
use crate::keys::Keys;
use crate::message::MessageLogSummary;
use crate::room::{RoomHeader, RoomNameAndLabels, RoomState};
use crate::state::load;
use crate::{MessageRetention, RoomLives, SkippedRevisions, TableError, TableReads};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomRecord {
    pub uid: RoomUid,
    pub project: ProjectId,
    pub name: RoomName,
    pub state: RoomState,
    pub is_locked: bool,
    pub create_time: Timestamp,
    pub update_time: Timestamp,
    /// Revision at which the room's metadata, annotations or retention limits were last set.
    pub etag: u64,
    pub revision: Revision,
    pub metadata: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    /// Retention limits of the room's message log.
    pub retention: MessageRetention,
}

/// Returns the room with this name, if any. A room that is being deleted has released its name and is not found.
pub fn find_room(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    slot: Slot,
    project: &ProjectId,
    name: &RoomName,
) -> Result<Option<RoomUid>, TableError> {
    let number = load::<RoomNumber>(reads, &Keys::new(shard).directory(slot, project, name))?;
    Ok(number.map(|number| RoomUid { slot, number }))
}

/// Returns the deletions of the rooms that had this name, if there were any.
pub fn room_lives(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    project: &ProjectId,
    name: &RoomName,
) -> Result<Option<RoomLives>, TableError> {
    load(reads, &Keys::new(shard).room_lives(project, name))
}

/// True if the shard knows of a deleted room of this project.
pub fn has_room_lives(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    project: &ProjectId,
) -> Result<bool, TableError> {
    let range = Keys::new(shard).room_lives_of_project(project);
    Ok(reads.scan(&range.start, &range.end).next().transpose()?.is_some())
}

/// Returns a room with its metadata and annotations, even while the room is being deleted.
pub fn room(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    uid: RoomUid,
) -> Result<Option<RoomRecord>, TableError> {
    let keys = Keys::new(shard);
    let Some(header) = load::<RoomHeader>(reads, &keys.room_header_key(uid))? else { return Ok(None) };
    let Some(labels) = load::<RoomNameAndLabels>(reads, &keys.room_labels_key(uid))? else {
        return match header.state {
            RoomState::Deleting => Ok(None),
            _ => Err(damaged(RoomNameAndLabels::NAME, "missing for a room that exists")),
        };
    };
    let log: MessageLogSummary = load(reads, &keys.message_log(uid))?.unwrap_or_default();
    Ok(Some(RoomRecord {
        uid,
        project: labels.project,
        name: labels.name,
        state: header.state,
        is_locked: header.is_locked,
        create_time: header.create_time,
        update_time: header.update_time,
        etag: header.etag,
        revision: header.revision,
        metadata: labels.metadata,
        annotations: labels.annotations,
        retention: log.retention,
    }))
}

/// Returns a room's current revision, or `None` if the room does not exist or is being deleted.
pub fn revision(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    uid: RoomUid,
) -> Result<Option<Revision>, TableError> {
    let header: Option<RoomHeader> = load(reads, &Keys::new(shard).room_header_key(uid))?;
    Ok(header.filter(|header| header.state == RoomState::Active).map(|header| header.revision))
}

/// Returns the revisions that belong to earlier rooms or to lost writes.
pub fn skipped_revisions(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    uid: RoomUid,
) -> Result<SkippedRevisions, TableError> {
    SkippedRevisions::load(reads, &Keys::new(shard), uid)
}

/// Returns up to `limit` rooms of a project, ordered by hash slot and name, starting after the position `after`.
/// Omits system rooms.
///
/// Reads only `slots`, which must ascend. The cost depends on their number, and on the number of rooms returned.
pub fn list_rooms(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    project: &ProjectId,
    slots: &[Slot],
    after: Option<(Slot, RoomName)>,
    limit: usize,
) -> Result<Vec<RoomRecord>, TableError> {
    let keys = Keys::new(shard);
    let mut rooms = Vec::new();
    for &slot in slots {
        let prefix = keys.project_rooms_prefix(slot, project);
        // No name starts with this byte.
        let end = [&prefix[..], &[0xff]].concat();
        let from = match &after {
            Some((last, _)) if slot < *last => continue,
            Some((last, name)) if slot == *last => [keys.directory(slot, project, name), vec![0]].concat(),
            _ => prefix,
        };
        for pair in reads.scan(&from, &end) {
            if rooms.len() >= limit {
                return Ok(rooms);
            }
            let (key, value) = pair?;
            let (_, _, name) = keys.parse_room_directory_key(&key)?;
            if !name.is_system() {
                let uid = RoomUid { slot, number: RoomNumber::decode(value)? };
                rooms.push(room(reads, shard, uid)?.ok_or_else(|| damaged(RoomHeader::NAME, "missing for a name"))?);
            }
        }
    }
    Ok(rooms)
}

/// Returns the first room of a project that is locked against deletion. Reads only the header of each room.
pub fn first_locked_room(
    reads: &dyn TableReads,
    shard: ShardId,
    project: &ProjectId,
) -> Result<Option<RoomName>, TableError> {
    let keys = Keys::new(shard);
    let mut after = None;
    while let Some((uid, name)) = next_room_of_project(reads, shard, project, after.as_ref())? {
        if load::<RoomHeader>(reads, &keys.room_header_key(uid))?.is_some_and(|header| header.is_locked) {
            return Ok(Some(name));
        }
        after = Some((uid.slot, name));
    }
    Ok(None)
}

/// A room's position in the directory of its shard.
pub type DirectoryKey = (Slot, ProjectId, RoomName);

/// Returns the positions of up to `limit` rooms of all projects, starting after the position `after`.
pub fn directory_entries(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    after: Option<DirectoryKey>,
    limit: usize,
) -> Result<Vec<DirectoryKey>, TableError> {
    let keys = Keys::new(shard);
    let from = match after {
        Some((slot, project, name)) => [keys.directory(slot, &project, &name), vec![0]].concat(),
        None => keys.prefix_of_rooms_in_slot(Slot(0)),
    };
    let pairs = reads.scan(&from, &keys.room_directory_end_key());
    pairs.take(limit).map(|pair| keys.parse_room_directory_key(&pair?.0)).collect()
}

/// Parses a key of the directory. Returns `None`, without allocating, for any other key.
pub fn parse_directory_key(shard: ShardId, key: &[u8]) -> Option<DirectoryKey> {
    let keys = Keys::new(shard);
    keys.is_in_directory(key).then(|| keys.parse_room_directory_key(key).ok())?
}
