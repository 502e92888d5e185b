//! Builds the storage keys of a room's files. A path is not escaped, so the files under a prefix form one range.

use std::ops::Range;

use conclave_types::{ContentId, FilePath, Revision, RoomUid};

use super::{CLASS_FILE_BYTES, Keys, Tag, name, smallest_greater_key};
use crate::TableError;
use crate::codec::damaged;

impl Keys {
    pub fn shard_file_bytes(&self) -> Vec<u8> {
        self.class(CLASS_FILE_BYTES, 0)
    }

    pub fn files_header(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::FilesHeader, 0)
    }

    pub fn file(&self, room: RoomUid, path: &str) -> Vec<u8> {
        let mut key = self.room(room, Tag::File, path.len() + 1);
        key.extend_from_slice(path.as_bytes());
        key
    }

    pub fn files_under(&self, room: RoomUid, prefix: &str) -> Range<Vec<u8>> {
        let mut end = self.file(room, prefix);
        // UTF-8 never contains this byte.
        end.push(0xff);
        self.file(room, prefix)..end
    }

    pub fn parse_file_path(&self, key: &[u8]) -> Result<FilePath, TableError> {
        name(self.split_room_data_key(key)?.1.to_vec()).ok_or_else(|| damaged("file", "key"))
    }

    pub fn upload(&self, room: RoomUid, id: ContentId) -> Vec<u8> {
        self.key_with_content_id(room, Tag::Upload, id)
    }

    pub fn uploads_from(&self, room: RoomUid, first: ContentId) -> Range<Vec<u8>> {
        self.upload(room, first)..self.room_key_range_with_tag(room, Tag::Upload).end
    }

    pub fn retired_content(&self, room: RoomUid, id: ContentId) -> Vec<u8> {
        self.key_with_content_id(room, Tag::RetiredContent, id)
    }

    pub fn file_part(&self, room: RoomUid, id: ContentId, index: u64) -> Vec<u8> {
        let mut key = self.key_with_content_id(room, Tag::FilePart, id);
        key.extend_from_slice(&index.to_be_bytes());
        key
    }

    pub fn file_change(&self, room: RoomUid, revision: Revision) -> Vec<u8> {
        self.key_with_revision(room, Tag::FileChange, revision)
    }

    pub fn file_changes(&self, room: RoomUid, after: Revision) -> Range<Vec<u8>> {
        smallest_greater_key(self.file_change(room, after))..self.room_key_range_with_tag(room, Tag::FileChange).end
    }

    pub fn parse_trailing_content_id(key: &[u8]) -> Result<ContentId, TableError> {
        let id = key.last_chunk::<8>().ok_or_else(|| damaged("record of a file's content", "key"))?;
        Ok(ContentId(u64::from_be_bytes(*id)))
    }

    fn key_with_content_id(&self, room: RoomUid, tag: Tag, id: ContentId) -> Vec<u8> {
        let mut key = self.room(room, tag, 16);
        key.extend_from_slice(&id.0.to_be_bytes());
        key
    }
}
