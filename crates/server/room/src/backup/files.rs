//! Finds a room's files and their content among the records of a backup, or of a stopped host.

use std::ops::Range;

use bytes::Bytes;
use conclave_types::{ContentId, FilePath, RoomUid, ShardId};

use crate::codec::Record;
use crate::keys::{Keys, Tag};
use crate::{File, FilePart, Home, PartBody, TableError, TableReads, Upload, object_prefix, read};

/// An object that a file or an upload needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NeededObject {
    pub path: FilePath,
    /// Lacks the cluster's prefix.
    pub key: String,
    pub size_bytes: u32,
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

/// Returns the objects of a room's files and uploads.
pub fn needed_objects(reads: &dyn TableReads, shard: ShardId, room: RoomUid) -> Result<Vec<NeededObject>, TableError> {
    let mut needed = Vec::new();
    let Some(view) = read::FilesView::open(reads, shard, room)? else { return Ok(needed) };
    if view.header()?.object_bytes == 0 {
        return Ok(needed);
    }
    let range = file_range(shard, room, "");
    let files = reads.scan(&range.start, &range.end).map(|pair| {
        let (key, value) = pair?;
        file(shard, &key, value).map(|(path, file)| (path, file.content))
    });
    let uploads = view.uploads(ContentId(0), usize::MAX)?;
    for found in files.chain(uploads.into_iter().map(|Upload { path, received, .. }| Ok((path, received)))) {
        let (path, content) = found?;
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
