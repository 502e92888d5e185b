//! Defines the refusals of operations on files, and their stored form. Never change or reuse a code.

use conclave_types::Revision;

use crate::codec::{Reader, Writer};
use crate::transaction::ApplyError;
use crate::{Refusal, TableError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileRefusal {
    NotFound,
    /// A condition does not hold. `revision` is the file's revision, or 0 if it is absent.
    Differs {
        revision: Revision,
    },
    PathConflict(PathHolder),
    Full {
        quota: FileQuota,
        limit: u64,
    },
    UploadNotFound,
    UploadMismatch {
        mismatch: UploadMismatch,
        received_bytes: u64,
    },
}

/// The thing that is in the way of a new path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PathHolder {
    Document = 0,
    Folder = 1,
    File = 2,
    /// A file at one of the path's folders.
    Parent = 3,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileQuota {
    Files = 0,
    Uploads = 1,
    EmbeddedBytes = 2,
    ObjectBytes = 3,
    ShardBytes = 4,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UploadMismatch {
    /// The offset is not at the start of a part, or is too far ahead.
    Offset = 0,
    PartSize = 1,
    /// The part is embedded and the upload is not, or the reverse.
    Home = 2,
    /// The upload has other bytes at this offset.
    PartContent = 3,
    TotalSize = 4,
    Checksum = 5,
}

impl From<FileRefusal> for ApplyError {
    fn from(refusal: FileRefusal) -> Self {
        ApplyError::Refused(Refusal::File(refusal))
    }
}

impl FileRefusal {
    pub(crate) fn write(self, writer: &mut Writer) {
        let (kind, detail, number) = match self {
            FileRefusal::NotFound => (1, 0, 0),
            FileRefusal::Differs { revision } => (2, 0, revision.0),
            FileRefusal::PathConflict(holder) => (3, holder as u8, 0),
            FileRefusal::Full { quota, limit } => (4, quota as u8, limit),
            FileRefusal::UploadNotFound => (5, 0, 0),
            FileRefusal::UploadMismatch { mismatch, received_bytes } => (6, mismatch as u8, received_bytes),
        };
        writer.u8(kind);
        writer.u8(detail);
        writer.varint(number);
    }

    pub(crate) fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let codes = (reader.u8()?, reader.u8()?);
        let number = reader.varint()?;
        let full = |quota| FileRefusal::Full { quota, limit: number };
        let mismatch = |mismatch| FileRefusal::UploadMismatch { mismatch, received_bytes: number };
        Ok(match codes {
            (1, 0) => FileRefusal::NotFound,
            (2, 0) => FileRefusal::Differs { revision: Revision(number) },
            (3, 0) => FileRefusal::PathConflict(PathHolder::Document),
            (3, 1) => FileRefusal::PathConflict(PathHolder::Folder),
            (3, 2) => FileRefusal::PathConflict(PathHolder::File),
            (3, 3) => FileRefusal::PathConflict(PathHolder::Parent),
            (4, 0) => full(FileQuota::Files),
            (4, 1) => full(FileQuota::Uploads),
            (4, 2) => full(FileQuota::EmbeddedBytes),
            (4, 3) => full(FileQuota::ObjectBytes),
            (4, 4) => full(FileQuota::ShardBytes),
            (5, 0) => FileRefusal::UploadNotFound,
            (6, 0) => mismatch(UploadMismatch::Offset),
            (6, 1) => mismatch(UploadMismatch::PartSize),
            (6, 2) => mismatch(UploadMismatch::Home),
            (6, 3) => mismatch(UploadMismatch::PartContent),
            (6, 4) => mismatch(UploadMismatch::TotalSize),
            (6, 5) => mismatch(UploadMismatch::Checksum),
            _ => return Err(reader.damaged("unknown refusal of a file")),
        })
    }
}
