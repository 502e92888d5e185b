//! Looks up rooms by name or uid, and lists rooms.

use std::collections::BTreeMap;

use conclave_types::{GroupId, ProjectId, Revision, RoomName, RoomNumber, RoomUid, Slot, Timestamp};

use crate::codec::{Record, damaged};
use crate::keys::Keys;
use crate::message::MessageLogSummary;
use crate::room::{RoomHeader, RoomNameAndLabels, RoomState};
use crate::state::load;
use crate::{MessageRetention, SkippedRevisions, TableError, TableReads};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomRecord {
    pub uid: RoomUid,
    pub project: ProjectId,
    pub name: RoomName,
    pub state: RoomState,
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
    group: GroupId,
    slot: Slot,
    project: &ProjectId,
    name: &RoomName,
) -> Result<Option<RoomUid>, TableError> {
    let number = load::<RoomNumber>(reads, &Keys::new(group).directory(slot, project, name))?;
    Ok(number.map(|number| RoomUid { slot, number }))
}

/// Returns a room with its metadata and annotations, even while the room is being deleted.
pub fn room(
    reads: &(impl TableReads + ?Sized),
    group: GroupId,
    uid: RoomUid,
) -> Result<Option<RoomRecord>, TableError> {
    let keys = Keys::new(group);
    let Some(header) = load::<RoomHeader>(reads, &keys.room_header_key(uid))? else { return Ok(None) };
    let Some(labels) = load::<RoomNameAndLabels>(reads, &keys.room_labels_key(uid))? else {
        return match header.state {
            RoomState::Deleting => Ok(None),
            RoomState::Active => Err(damaged(RoomNameAndLabels::NAME, "missing for a room that exists")),
        };
    };
    let log: MessageLogSummary = load(reads, &keys.message_log(uid))?.unwrap_or_default();
    Ok(Some(RoomRecord {
        uid,
        project: labels.project,
        name: labels.name,
        state: header.state,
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
    group: GroupId,
    uid: RoomUid,
) -> Result<Option<Revision>, TableError> {
    let header: Option<RoomHeader> = load(reads, &Keys::new(group).room_header_key(uid))?;
    Ok(header.filter(|header| header.state == RoomState::Active).map(|header| header.revision))
}

/// Returns the revisions that belong to earlier rooms or to lost writes.
pub fn skipped_revisions(
    reads: &(impl TableReads + ?Sized),
    group: GroupId,
    uid: RoomUid,
) -> Result<SkippedRevisions, TableError> {
    SkippedRevisions::load(reads, &Keys::new(group), uid)
}

/// Returns up to `limit` rooms of a project, ordered by hash slot and name, starting after the position `after`.
/// Omits system rooms.
///
/// Rooms are stored under keys that start with the hash slot, followed by the project. The scan therefore seeks to the
/// project's keys in each slot, and skips the rooms of other projects. The cost depends only on the number of slots in
/// the shard and the number of rooms returned.
pub fn list_rooms(
    reads: &(impl TableReads + ?Sized),
    group: GroupId,
    project: &ProjectId,
    after: Option<(Slot, RoomName)>,
    limit: usize,
) -> Result<Vec<RoomRecord>, TableError> {
    let keys = Keys::new(group);
    let mut from = match &after {
        Some((slot, name)) => keys.directory(*slot, project, name),
        None => keys.project_rooms_prefix(Slot(0), project),
    };
    let mut rooms = Vec::new();
    loop {
        // Key to seek to when the scan reaches a room of another project.
        let mut hop = None;
        for pair in reads.scan(&from, &keys.room_directory_end_key()) {
            if rooms.len() >= limit {
                return Ok(rooms);
            }
            let (key, value) = pair?;
            let (slot, owner, name) = keys.parse_room_directory_key(&key)?;
            if owner != *project {
                let next = if owner < *project { Some(slot) } else { slot.0.checked_add(1).map(Slot) };
                hop = next.map(|slot| keys.project_rooms_prefix(slot, project));
                break;
            }
            if !name.is_system() && after.as_ref() != Some(&(slot, name)) {
                let uid = RoomUid { slot, number: RoomNumber::decode(value)? };
                rooms.push(room(reads, group, uid)?.ok_or_else(|| damaged(RoomHeader::NAME, "missing for a name"))?);
            }
        }
        match hop {
            Some(next) => from = next,
            None => return Ok(rooms),
        }
    }
}
