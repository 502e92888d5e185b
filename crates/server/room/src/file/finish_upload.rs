//! Turns a complete upload into a file.

use conclave_types::ContentId;

use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FileRefusal, FileWrite, FilesHeader, Outcome, Upload, UploadMismatch};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FinishUpload {
    pub write: FileWrite,
    pub id: ContentId,
    pub size_bytes: u64,
    pub crc32c: Option<u32>,
    pub sha256: String,
}

impl Apply for FinishUpload {
    fn target(&self) -> Target<'_> {
        self.write.target()
    }

    fn payload_bytes(&self) -> usize {
        self.write.payload_bytes() + self.sha256.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let FinishUpload { write, id, size_bytes, crc32c, sha256 } = self;
        FilesHeader::update(state, write.room, |state, header| {
            let upload = Upload::find(&state.overlay, &state.keys, write.room, &write.path, id)?;
            let upload = upload.ok_or(FileRefusal::UploadNotFound)?;
            let is_complete = upload.received.size_bytes == size_bytes
                && upload.early.is_empty()
                && upload.total_bytes.is_none_or(|total| total == size_bytes);
            upload.require(is_complete, UploadMismatch::TotalSize)?;
            upload.require(crc32c.is_none_or(|sum| sum == upload.received.crc32c), UploadMismatch::Checksum)?;
            let replaced = write.find_replaced(state)?;
            upload.condition.check(replaced.as_ref())?;
            upload.remove(state, header, write.room)?;
            write.store(state, header, replaced, upload.received, upload.attributes, sha256)
        })
    }
}
