//! Finds a room's files and their content among the records of a backup, or of a stopped host.

use std::ops::Range;

use bytes::Bytes;
use conclave_types::{ContentId, FilePath, RoomUid, ShardId};

use crate::codec::Record;
use crate::keys::{Keys, Tag};
use crate::{
    File, FileContent, FilePart, FilesHeader, Home, PartBody, RoomState, TableError, TableReads, TrashContent,
    TrashEntry, Upload, object_prefix, read,
};

/// An object that a file or an upload needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NeededObject {
    pub path: FilePath,
    /// Lacks the cluster's prefix.
    pub key: String,
    pub size_bytes: u32,
}

/// A record that says which content a room has, or can still get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Owner {
    /// The header of the files, with the newest id of content.
    Header(ContentId),
    /// A finished file, at its path or in the trash.
    File(FilePath, FileContent),
    Upload(FilePath, FileContent),
}

/// Decodes any record of a room's data, if it is an [`Owner`].
pub fn owner(shard: ShardId, key: &[u8], value: Bytes) -> Result<Option<Owner>, TableError> {
    let Ok((tag, _)) = Keys::new(shard).split_room_data_key(key) else { return Ok(None) };
    Ok(if tag == Tag::FilesHeader as u8 {
        Some(Owner::Header(FilesHeader::decode(value)?.last_id))
    } else if tag == Tag::File as u8 {
        file(shard, key, value).map(|(path, file)| Some(Owner::File(path, file.content)))?
    } else if tag == Tag::Upload as u8 {
        Upload::decode(value).map(|upload| Some(Owner::Upload(upload.path, upload.received)))?
    } else if tag == Tag::Trash as u8
        && let TrashContent::File(path, file) = TrashEntry::decode(value)?.content
    {
        Some(Owner::File(path, file.content))
    } else {
        None
    })
}

/// Returns the keys of the files whose paths start with `prefix`.
pub fn file_range(shard: ShardId, room: RoomUid, prefix: &str) -> Range<Vec<u8>> {
    Keys::new(shard).files_under(room, prefix)
}

/// Decodes a record in a [`file_range`].
pub fn file(shard: ShardId, key: &[u8], value: Bytes) -> Result<(FilePath, File), TableError> {
    Ok((Keys::new(shard).parse_file_path(key)?, File::decode(value)?))
}

pub fn part_range(shard: ShardId, room: RoomUid, id: ContentId) -> Range<Vec<u8>> {
    let keys = Keys::new(shard);
    keys.file_part(room, id, 0)..keys.file_part(room, id, u64::MAX)
}

/// Decodes a record in a [`part_range`].
pub fn part(value: Bytes) -> Result<FilePart, TableError> {
    FilePart::decode(value)
}

/// Returns the content to which a key belongs, if it is the key of a part.
pub fn content_of(shard: ShardId, key: &[u8]) -> Option<ContentId> {
    let (_, rest) = Keys::new(shard).split_room_data_key(key).ok().filter(|(tag, _)| *tag == Tag::FilePart as u8)?;
    Some(ContentId(u64::from_be_bytes(*rest.first_chunk()?)))
}

/// Returns the objects of a room's files and uploads, also of those in the trash.
pub fn needed_objects(reads: &dyn TableReads, shard: ShardId, room: RoomUid) -> Result<Vec<NeededObject>, TableError> {
    let (keys, mut needed) = (Keys::new(shard), Vec::new());
    if read::room(reads, shard, room)?.is_none_or(|found| found.state == RoomState::Deleting) {
        return Ok(needed);
    }
    // The header does not count the objects in the trash.
    let has_objects = FilesHeader::load(reads, &keys, room)?.object_bytes > 0;
    let tags = if has_objects { &[Tag::File, Tag::Upload, Tag::Trash][..] } else { &[Tag::Trash] };
    let ranges = tags.iter().map(|tag| keys.room_key_range_with_tag(room, *tag));
    for pair in ranges.flat_map(|range| reads.scan(&range.start, &range.end)) {
        let (key, value) = pair?;
        let Some(Owner::File(path, content) | Owner::Upload(path, content)) = owner(shard, &key, value)? else {
            continue;
        };
        if content.home == Home::Embedded {
            continue;
        }
        let range = part_range(shard, room, content.id);
        for pair in reads.scan(&range.start, &range.end) {
            if let PartBody::Object { name, size_bytes } = part(pair?.1)?.body {
                let key = format!("{}/{name}", object_prefix(room, content.id));
                needed.push(NeededObject { path: path.clone(), key, size_bytes });
            }
        }
    }
    Ok(needed)
}
