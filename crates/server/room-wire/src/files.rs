//! Converts files, uploads, their changes and their refusals into messages of the public API.

use conclave_proto::status::ApiError;
use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1;
use conclave_proto::v1::ErrorReason;
use conclave_proto::v1::file_change::Kind;
use conclave_room::{
    File, FileChange, FileChangeKind, FileContent, FileLimits, FileQuota, FileRefusal, Home, PathHolder, Upload,
    UploadMismatch, object_prefix,
};
use conclave_types::{FilePath, Revision, RoomUid};

use crate::refusal::write_condition_failed_error;

pub fn file(room: RoomUid, path: &FilePath, file: File) -> v1::File {
    v1::File {
        path: path.to_string(),
        size_bytes: file.content.size_bytes,
        content_type: file.attributes.content_type,
        etag: file.content.id.to_string(),
        crc32c: file.content.crc32c,
        sha256: file.sha256,
        metadata: file.attributes.metadata,
        revision: file.revision.0,
        writer: file.writer.to_string(),
        create_time: Some(timestamp(file.create_time)),
        update_time: Some(timestamp(file.update_time)),
        object: location(room, file.content),
    }
}

pub fn upload(room: RoomUid, upload: Upload) -> v1::Upload {
    v1::Upload {
        path: upload.path.to_string(),
        id: upload.received.id.to_string(),
        part_bytes: upload.received.part_bytes,
        received_bytes: upload.received.size_bytes,
        crc32c: upload.received.crc32c,
        size_bytes: upload.total_bytes,
        content_type: upload.attributes.content_type,
        writer: upload.writer.to_string(),
        create_time: Some(timestamp(upload.create_time)),
        expire_time: Some(timestamp(upload.expire_time)),
        object: location(room, upload.received),
    }
}

fn location(room: RoomUid, content: FileContent) -> Option<v1::ObjectLocation> {
    match content.home {
        Home::Embedded => None,
        Home::Objects(store) => Some(v1::ObjectLocation { store, prefix: object_prefix(room, content.id) }),
    }
}

pub fn change(change: &FileChange) -> v1::event::Kind {
    let (kind, new_path) = match &change.kind {
        FileChangeKind::Written => (Kind::Written, String::new()),
        FileChangeKind::MovedTo(to) => (Kind::Moved, to.to_string()),
        FileChangeKind::Deleted => (Kind::Deleted, String::new()),
    };
    v1::event::Kind::FileChange(v1::FileChange {
        kind: kind.into(),
        path: change.path.to_string(),
        new_path,
        etag: change.id.to_string(),
        size_bytes: change.size_bytes,
    })
}

pub fn limits(limits: FileLimits) -> v1::FileLimits {
    let FileLimits { max_files, max_embedded_bytes, max_object_bytes, download_grace_ms } = limits;
    let download_grace = Some(duration_of_ms(download_grace_ms));
    v1::FileLimits { max_files, max_embedded_bytes, max_object_bytes, download_grace }
}

pub fn refused(refusal: FileRefusal) -> ApiError {
    match refusal {
        FileRefusal::NotFound => ApiError::new(ErrorReason::FileNotFound, "the room has no file at this path"),
        FileRefusal::Differs { revision: Revision(0) } => {
            write_condition_failed_error("the file is absent", Revision(0))
        }
        FileRefusal::Differs { revision } => {
            write_condition_failed_error(&format!("the file exists and has revision {revision}"), revision)
        }
        FileRefusal::PathConflict(holder) => path_conflict(holder),
        FileRefusal::Full { quota, limit } => full(quota, limit),
        FileRefusal::UploadNotFound => {
            let message = "the upload has expired, or was finished or deleted: start a new upload";
            ApiError::new(ErrorReason::UploadNotFound, message)
        }
        FileRefusal::UploadMismatch { mismatch, received_bytes } => upload_mismatch(mismatch, received_bytes),
    }
}

fn path_conflict(holder: PathHolder) -> ApiError {
    let (holder, found) = match holder {
        PathHolder::Document => ("document", "a document has this path"),
        PathHolder::Folder => ("folder", "a folder has this path"),
        PathHolder::File => ("file", "a file has this path"),
        PathHolder::Parent => ("parent", "a file has the path of one of this path's folders"),
    };
    ApiError::new(ErrorReason::PathConflict, format!("{found}: remove it, or choose another path"))
        .with("holder", holder)
}

fn full(quota: FileQuota, limit: u64) -> ApiError {
    let (field, unit, remedy) = match quota {
        FileQuota::Files => ("max_files", "files", "delete files, or raise the limit"),
        FileQuota::Uploads => ("max_uploads", "unfinished uploads", "finish or delete some"),
        FileQuota::EmbeddedBytes => {
            ("max_embedded_bytes", "bytes", "delete files or uploads, raise the limit, or add an object store")
        }
        FileQuota::ObjectBytes => ("max_object_bytes", "bytes", "delete files or uploads, or raise the limit"),
        FileQuota::ShardBytes => (
            "cluster.shard_files_gib",
            "bytes for all rooms of the shard",
            "delete files and wait until they are removed, raise the setting, or add an object store",
        ),
    };
    let message = format!("the write would exceed {field}, the limit of {limit} {unit}: {remedy}");
    ApiError::new(ErrorReason::FilesFull, message).with("field", field).with("limit", limit)
}

fn upload_mismatch(mismatch: UploadMismatch, received_bytes: u64) -> ApiError {
    let (field, rule) = match mismatch {
        UploadMismatch::Offset => ("offset", "must be a multiple of part_bytes, and less than 64 parts ahead"),
        UploadMismatch::PartSize => ("data", "must have part_bytes bytes, or fewer to end exactly with the file"),
        UploadMismatch::Home => ("stored", "must be set if, and only if, the upload goes to an object store"),
        UploadMismatch::PartContent => ("data", "differs from the part at this offset: start a new upload"),
        UploadMismatch::TotalSize => ("size_bytes", "must equal the announced and the received size: send all parts"),
        UploadMismatch::Checksum => ("crc32c", "differs from that of the received content: start a new upload"),
    };
    let message = format!("{field} {rule}; the upload has received {received_bytes} bytes");
    ApiError::new(ErrorReason::UploadMismatch, message).with("field", field).with("received_bytes", received_bytes)
}
