//! Creates or replaces a file of at most one embedded part.

use bytes::Bytes;
use conclave_types::file::FILE_PART_BYTES;

use super::header::ShardFileBytes;
use crate::codec::Record;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FileAttributes, FileContent, FilePart, FileWrite, FilesHeader, Home, Outcome, PartBody};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutFile {
    pub write: FileWrite,
    pub attributes: Box<FileAttributes>,
    pub data: Bytes,
    pub crc32c: u32,
    pub sha256: String,
    /// The leader's limit on the embedded content of the shard.
    pub max_shard_bytes: u64,
}

impl Apply for PutFile {
    fn target(&self) -> Target<'_> {
        self.write.target()
    }

    fn payload_bytes(&self) -> usize {
        self.write.payload_bytes() + self.attributes.payload_bytes() + self.data.len() + self.sha256.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let PutFile { write, attributes, data, crc32c, sha256, max_shard_bytes } = self;
        FilesHeader::update(state, write.room, |state, header| {
            let replaced = write.find_replaced(state)?;
            let id = header.allocate_id(state.clock());
            let size_bytes = data.len() as u64;
            if size_bytes > 0 {
                ShardFileBytes::with(state, size_bytes, max_shard_bytes)?.store(state);
                let part = FilePart { crc32c, body: PartBody::Embedded(data) };
                state.overlay.put(state.keys.file_part(write.room, id, 0), part.encode());
                header.parts += 1;
                header.embedded_bytes += size_bytes;
            }
            let content = FileContent { id, home: Home::Embedded, part_bytes: FILE_PART_BYTES, size_bytes, crc32c };
            write.store(state, header, replaced, content, *attributes, sha256)
        })
    }
}
