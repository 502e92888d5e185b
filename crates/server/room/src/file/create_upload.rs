//! Records an upload before its first byte, so that its parts are found and removed if it is interrupted.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use super::header::ShardFileBytes;
use crate::keys::Due;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FileAttributes, FileContent, FileWrite, FilesHeader, Home, Outcome, Upload};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateUpload {
    pub write: FileWrite,
    pub attributes: Box<FileAttributes>,
    pub home: Home,
    pub part_bytes: NonZeroU32,
    pub total_bytes: Option<u64>,
    pub ttl_ms: u64,
    /// The leader's limit on the embedded content of the shard.
    pub max_shard_bytes: u64,
}

impl Apply for CreateUpload {
    fn target(&self) -> Target<'_> {
        self.write.target()
    }

    fn payload_bytes(&self) -> usize {
        self.write.payload_bytes() + self.attributes.payload_bytes() + self.home.store().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let room = self.write.room;
        FilesHeader::update(state, room, |state, header| {
            self.check_that_file_would_fit(state, header)?;
            let CreateUpload { write, attributes, home, part_bytes, total_bytes, ttl_ms, .. } = self;
            let id = header.allocate_id(state.clock());
            let expire_time = state.clock().plus_ms(ttl_ms);
            let upload = Upload {
                path: write.path,
                received: FileContent { id, home, part_bytes: part_bytes.get(), size_bytes: 0, crc32c: 0 },
                early: BTreeMap::new(),
                total_bytes,
                attributes: *attributes,
                condition: write.condition,
                writer: write.writer,
                create_time: state.clock(),
                ttl_ms,
                expire_time,
                due: expire_time,
            };
            header.uploads += 1;
            upload.store(state, room);
            state.schedule(upload.due, &Due::Content(room, id));
            Ok(Outcome::UploadCreated { revision: state.revision(room)?, upload: Box::new(upload) })
        })
    }
}

impl CreateUpload {
    /// Spares the client an upload that must fail. Reserves nothing, so an abandoned upload blocks only what it sent.
    fn check_that_file_would_fit(&self, state: &mut State<'_>, header: &FilesHeader) -> Result<(), ApplyError> {
        let size_bytes = self.total_bytes.unwrap_or_default();
        let mut finished = *header;
        finished.files += u64::from(self.write.find_replaced(state)?.is_none());
        let total = finished.bytes_in(&self.home);
        *total = total.saturating_add(size_bytes);
        finished.check_growth(state, self.write.room, header)?;
        if self.home == Home::Embedded {
            ShardFileBytes::with(state, size_bytes, self.max_shard_bytes)?;
        }
        Ok(())
    }
}
