//! Stores one part of an upload. A stored part never changes.

use conclave_types::file::UPLOAD_WINDOW_PARTS;
use conclave_types::{ContentId, FilePath, RoomUid};

use super::header::ShardFileBytes;
use super::upload::EarlyPart;
use crate::codec::Record;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FilePart, FileRefusal, FilesHeader, Home, Outcome, PartBody, Upload, UploadMismatch};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadPart {
    pub room: RoomUid,
    pub path: FilePath,
    pub id: ContentId,
    pub offset: u64,
    pub part: FilePart,
    /// The leader's limit on the embedded content of the shard.
    pub max_shard_bytes: u64,
}

impl Apply for UploadPart {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.path.as_bytes().len() + self.part.payload_bytes()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let UploadPart { room, path, id, offset, part, max_shard_bytes } = self;
        FilesHeader::update(state, room, |state, header| {
            let upload = Upload::find(&state.overlay, &state.keys, room, &path, id)?;
            let mut upload = upload.ok_or(FileRefusal::UploadNotFound)?;
            let index = upload.index_of(offset, &part)?;
            let key = state.keys.file_part(room, id, index);
            let stored = load::<FilePart>(&state.overlay, &key)?;
            if let Some(stored) = &stored {
                let is_same = stored.crc32c == part.crc32c && stored.size_bytes() == part.size_bytes();
                upload.require(is_same, UploadMismatch::PartContent)?;
            } else {
                upload.add(index, &part)?;
                if upload.received.home == Home::Embedded {
                    ShardFileBytes::with(state, part.size_bytes(), max_shard_bytes)?.store(state);
                }
                header.parts += 1;
                *header.bytes_in(&upload.received.home) += part.size_bytes();
                state.overlay.put(key, part.encode());
            }
            upload.expire_time = state.clock().plus_ms(upload.ttl_ms);
            upload.store(state, room);
            let received_bytes = upload.received.size_bytes;
            Ok(Outcome::PartStored { revision: state.revision(room)?, received_bytes, duplicate: stored.is_some() })
        })
    }
}

impl Upload {
    /// Returns the index of the part at `offset`, if the upload can have such a part.
    fn index_of(&self, offset: u64, part: &FilePart) -> Result<u64, FileRefusal> {
        let part_bytes = u64::from(self.received.part_bytes);
        let index = offset / part_bytes;
        let is_embedded = matches!(part.body, PartBody::Embedded(_));
        self.require(is_embedded == (self.received.home == Home::Embedded), UploadMismatch::Home)?;
        self.require(offset.is_multiple_of(part_bytes), UploadMismatch::Offset)?;
        self.require(index < self.received.part_count() + UPLOAD_WINDOW_PARTS, UploadMismatch::Offset)?;
        self.require((1..=part_bytes).contains(&part.size_bytes()), UploadMismatch::PartSize)?;
        Ok(index)
    }

    /// Notes a new part. The checksum grows with each part, so that finishing costs the same for every size.
    fn add(&mut self, index: u64, part: &FilePart) -> Result<(), FileRefusal> {
        let part_bytes = u64::from(self.received.part_bytes);
        let end = index * part_bytes + part.size_bytes();
        if part.size_bytes() < part_bytes {
            let is_last = index >= self.end_index() && self.total_bytes.is_none_or(|total| total == end);
            self.require(is_last, UploadMismatch::PartSize)?;
            self.total_bytes = Some(end);
        }
        self.require(self.total_bytes.is_none_or(|total| end <= total), UploadMismatch::PartSize)?;
        self.early.insert(index, EarlyPart { size_bytes: part.size_bytes(), crc32c: part.crc32c });
        let received = &mut self.received;
        while let Some(next) = self.early.remove(&received.part_count()) {
            received.crc32c = crc32c::crc32c_combine(received.crc32c, next.crc32c, next.size_bytes as usize);
            received.size_bytes += next.size_bytes;
        }
        Ok(())
    }
}
