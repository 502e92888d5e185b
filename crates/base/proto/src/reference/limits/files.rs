//! The rows of `docs/limits.md` about files.

use conclave_types::file::*;

use super::units::{bytes, count, range, time, to};
use super::{Limit, limit};
use crate::v1::ErrorReason;

pub(super) fn limits() -> Vec<Limit> {
    vec![
        limit("files of a room", "DEFAULT_MAX_FILES MAX_FILES_RANGE", range(MAX_FILES_RANGE, count))
            .default(count(DEFAULT_MAX_FILES))
            .refused(ErrorReason::FilesFull),
        limit(
            "embedded content of a room",
            "DEFAULT_MAX_EMBEDDED_BYTES FILE_BYTES_RANGE",
            range(FILE_BYTES_RANGE, bytes),
        )
        .default(bytes(DEFAULT_MAX_EMBEDDED_BYTES))
        .refused(ErrorReason::FilesFull),
        limit("embedded content of a shard", "DEFAULT_MAX_SHARD_FILE_BYTES", "`cluster.shard_files_gib`".to_owned())
            .default(bytes(DEFAULT_MAX_SHARD_FILE_BYTES))
            .refused(ErrorReason::FilesFull),
        limit(
            "content of a room in object stores",
            "DEFAULT_MAX_OBJECT_BYTES FILE_BYTES_RANGE",
            range(FILE_BYTES_RANGE, bytes),
        )
        .default(bytes(DEFAULT_MAX_OBJECT_BYTES))
        .refused(ErrorReason::FilesFull),
        limit("file that stays embedded beside an object store", "SMALL_FILE_BYTES", to(bytes(SMALL_FILE_BYTES)))
            .by("gateway")
            .then("the file goes to the object store"),
        limit("data of `PutFile`; embedded part", "FILE_PART_BYTES", to(bytes(FILE_PART_BYTES.into()))),
        limit(
            "part in an object store",
            "DEFAULT_OBJECT_PART_BYTES OBJECT_PART_RANGE_BYTES",
            range(OBJECT_PART_RANGE_BYTES, bytes),
        )
        .default(bytes(DEFAULT_OBJECT_PART_BYTES.into()))
        .refused(ErrorReason::FieldInvalid),
        limit("name of an object or store", "MAX_OBJECT_NAME_BYTES", to(bytes(MAX_OBJECT_NAME_BYTES as u64)))
            .refused(ErrorReason::FieldInvalid),
        limit("parts from the first missing one", "UPLOAD_WINDOW_PARTS", to(count(UPLOAD_WINDOW_PARTS)))
            .refused(ErrorReason::UploadMismatch),
        limit("unfinished uploads of a room", "MAX_UPLOADS", to(count(MAX_UPLOADS))).refused(ErrorReason::FilesFull),
        limit("pause of an upload", "DEFAULT_UPLOAD_TTL_MS UPLOAD_TTL_RANGE_MS", range(UPLOAD_TTL_RANGE_MS, time))
            .default(time(DEFAULT_UPLOAD_TTL_MS))
            .then("the upload is removed"),
        limit("one read", "DEFAULT_READ_BYTES MAX_READ_BYTES", to(bytes(MAX_READ_BYTES.into())))
            .default(bytes(DEFAULT_READ_BYTES.into())),
        limit("media type", "MAX_CONTENT_TYPE_BYTES", to(bytes(MAX_CONTENT_TYPE_BYTES as u64))),
        limit("metadata of a file", "MAX_FILE_METADATA_BYTES", to(bytes(MAX_FILE_METADATA_BYTES as u64))),
        limit(
            "grace time of a replaced version",
            "DEFAULT_DOWNLOAD_GRACE_MS DOWNLOAD_GRACE_RANGE_MS",
            range(DOWNLOAD_GRACE_RANGE_MS, time),
        )
        .default(time(DEFAULT_DOWNLOAD_GRACE_MS))
        .refused(ErrorReason::FileVersionGone),
        limit("download of a replaced version", "MAX_RETIRED_MS", to(time(MAX_RETIRED_MS)))
            .refused(ErrorReason::FileVersionGone),
        limit("retained changes of files", "MAX_FILE_CHANGES", to(count(MAX_FILE_CHANGES)))
            .then("watchers get a `Gap`"),
    ]
}
