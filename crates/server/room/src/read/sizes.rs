//! Adds up the size of a room's content from the totals in its headers. Reads no payload but secrets.

use conclave_types::{ProjectId, RoomName, RoomNumber, RoomUid, ShardId, Slot};

use super::{DirectoryKey, document_versions, find_room, list_documents, list_queues, local_header, secrets};
use crate::codec::Record;
use crate::keys::Keys;
use crate::message::MessageLogSummary;
use crate::output::OutputSizes;
use crate::state::load;
use crate::trash::held::held_bytes;
use crate::{EncryptedSecret, FilesHeader, StateHeader, TableError, TableReads};

/// Number of queues or documents that are read at once.
const STEP: usize = 256;
/// Approximate size of the records that every room has.
const EMPTY_ROOM_BYTES: u64 = 256;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RoomSize {
    pub state_bytes: u64,
    /// Includes the records and results of jobs.
    pub queue_bytes: u64,
    pub message_bytes: u64,
    /// Depends on how far this replica has compacted the documents.
    pub document_bytes: u64,
    pub file_bytes: u64,
    pub secret_bytes: u64,
    pub stream_bytes: u64,
}

impl RoomSize {
    pub fn total(self) -> u64 {
        let RoomSize {
            state_bytes,
            queue_bytes,
            message_bytes,
            document_bytes,
            file_bytes,
            secret_bytes,
            stream_bytes,
        } = self;
        state_bytes + queue_bytes + message_bytes + document_bytes + file_bytes + secret_bytes + stream_bytes
    }
}

/// Returns the project's room that follows `after`, which may be a system room. Skips other projects by seeking.
pub fn next_room_of_project(
    reads: &dyn TableReads,
    shard: ShardId,
    project: &ProjectId,
    after: Option<&(Slot, RoomName)>,
) -> Result<Option<(RoomUid, RoomName)>, TableError> {
    let keys = Keys::new(shard);
    let mut from = match after {
        Some((slot, name)) => [keys.directory(*slot, project, name), vec![0]].concat(),
        None => keys.project_rooms_prefix(Slot(0), project),
    };
    let end = keys.room_directory_end_key();
    loop {
        let Some((key, value)) = reads.scan(&from, &end).next().transpose()? else { return Ok(None) };
        let (slot, owner, name) = keys.parse_room_directory_key(&key)?;
        if owner == *project {
            return Ok(Some((RoomUid { slot, number: RoomNumber::decode(value)? }, name)));
        }
        let Some(next) = slot.0.checked_add(u16::from(owner > *project)) else { return Ok(None) };
        from = keys.project_rooms_prefix(Slot(next), project);
    }
}

/// Measures a room. The cost grows with the number of its queues, documents, versions and secrets.
pub fn room_size(reads: &dyn TableReads, shard: ShardId, room: RoomUid) -> Result<RoomSize, TableError> {
    let keys = Keys::new(shard);
    let files = FilesHeader::load(reads, &keys, room)?;
    let output: OutputSizes = load(reads, &keys.output_sizes(room))?.unwrap_or_default();
    let (file_bytes, held) = (files.embedded_bytes + files.object_bytes, held_bytes(reads, &keys, room)?);
    let state_bytes = StateHeader::load(reads, &keys, room)?.map_or(0, |state| state.bytes);
    Ok(RoomSize {
        state_bytes: state_bytes.saturating_sub(held.saturating_sub(file_bytes)),
        queue_bytes: queue_bytes(reads, shard, room)? + output.jobs,
        stream_bytes: output.streams,
        message_bytes: load::<MessageLogSummary>(reads, &keys.message_log(room))?.map_or(0, |log| log.bytes),
        document_bytes: document_bytes(reads, shard, room)?,
        file_bytes: file_bytes.saturating_sub(held),
        secret_bytes: secret_bytes(reads, shard, room)?,
    })
}

/// Estimates a room's size in the store. Unlike [`room_size`], this leaves out content in object stores, and includes
/// the room's own records and its history of state.
pub fn size_in_store(
    reads: &dyn TableReads,
    shard: ShardId,
    (slot, project, name): &DirectoryKey,
) -> Result<u64, TableError> {
    let Some(room) = find_room(reads, shard, *slot, project, name)? else { return Ok(0) };
    let keys = Keys::new(shard);
    let history = StateHeader::load(reads, &keys, room)?.map_or(0, |state| state.change_bytes);
    let objects = FilesHeader::load(reads, &keys, room)?.object_bytes;
    Ok((EMPTY_ROOM_BYTES + history + room_size(reads, shard, room)?.total()).saturating_sub(objects))
}

fn secret_bytes(reads: &dyn TableReads, shard: ShardId, room: RoomUid) -> Result<u64, TableError> {
    let mut bytes = 0;
    for (name, _) in secrets(reads, shard, room)? {
        let value = load::<EncryptedSecret>(reads, &Keys::new(shard).secret_value_key(room, &name))?;
        bytes += value.map_or(0, |value| value.0.len() as u64);
    }
    Ok(bytes)
}

fn queue_bytes(reads: &dyn TableReads, shard: ShardId, room: RoomUid) -> Result<u64, TableError> {
    let (mut bytes, mut after) = (0, None);
    loop {
        let queues = list_queues(reads, shard, room, after, STEP)?;
        bytes += queues.iter().map(|queue| queue.bytes).sum::<u64>();
        let Some(last) = queues.get(STEP - 1) else { return Ok(bytes) };
        after = Some(last.name.clone());
    }
}

fn document_bytes(reads: &dyn TableReads, shard: ShardId, room: RoomUid) -> Result<u64, TableError> {
    let (mut bytes, mut after) = (0, None);
    loop {
        let documents = list_documents(reads, shard, room, after, STEP)?;
        for document in &documents {
            bytes += document_size(reads, shard, room, document)?;
        }
        let Some(last) = documents.get(STEP - 1) else { return Ok(bytes) };
        after = Some(last.path.clone());
    }
}

/// Returns the size of a document with its versions.
pub fn document_size(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    document: &super::DocumentView,
) -> Result<u64, TableError> {
    let compacted = local_header(reads, shard, room, document.number)?;
    let content = compacted.map_or(document.bytes, |base| base.base_bytes + document.bytes.saturating_sub(base.bytes));
    let versions = document_versions(reads, shard, room, document.number)?;
    Ok(content + versions.iter().map(|version| version.bytes).sum::<u64>())
}

/// Returns the size of what a room keeps in the trash: its content, and its history of state.
pub fn size_in_trash(reads: &dyn TableReads, shard: ShardId, room: RoomUid) -> Result<u64, TableError> {
    let history = StateHeader::load(reads, &Keys::new(shard), room)?.map_or(0, |state| state.change_bytes);
    Ok(history + room_size(reads, shard, room)?.total())
}
