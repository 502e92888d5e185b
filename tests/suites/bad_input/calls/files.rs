//! Invalid requests to `FileService` with one mistake each. None of them creates a file or an upload.

use conclave_proto::v1::{
    CreateUploadRequest, ErrorReason, FileCondition, FileLimits, FinishUploadRequest, GetFileRequest, ListFilesRequest,
    ListUploadsRequest, MoveFileRequest, PutFileRequest, ReadFileRequest, UpdateFileLimitsRequest, UploadPartRequest,
    WatchFilesRequest,
};
use prost_types::Duration;
use tonic::Code;

use super::{Call, row};
use crate::bad_input::expected::{ahead, invalid, invalid_name_error, refused, too_large};
use crate::bad_input::place::ROOM;

pub fn table() -> Vec<Call> {
    [paths(), writes(), uploads(), reads()].into_iter().flatten().collect()
}

fn name(path: &str) -> String {
    format!("{ROOM}/files/{path}")
}

fn paths() -> Vec<Call> {
    let put = |what, path: &str| {
        row(what, PutFileRequest { name: name(path), ..Default::default() }, invalid_name_error("path"))
    };
    vec![
        put("a file without a name", ""),
        put("a file above the room", "../a"),
        put("a file with .. inside its path", "a/../b"),
        put("a file with an empty segment", "a//b"),
        put("a file with an absolute path", "/a"),
        put("a file with a trailing slash", "a/"),
        put("a file with a zero byte in its name", "a\0"),
        put("a file with a path of 513 bytes", &"p".repeat(513)),
    ]
}

fn writes() -> Vec<Call> {
    let limits = Some(FileLimits { max_files: u64::MAX, ..Default::default() });
    vec![
        row(
            "put a file over 256 KiB",
            PutFileRequest { name: name("a"), data: vec![0; 262_145].into(), ..Default::default() },
            too_large("data", 262_144, 262_145),
        ),
        row(
            "a content type with a line break",
            PutFileRequest { name: name("a"), content_type: "a\r\nb".into(), ..Default::default() },
            invalid("content_type"),
        ),
        row(
            "too much metadata on a file",
            PutFileRequest {
                name: name("a"),
                metadata: [("k".to_owned(), "v".repeat(4_096))].into(),
                ..Default::default()
            },
            too_large("metadata", 4_096, 4_097),
        ),
        row(
            "an empty condition on a file",
            PutFileRequest { name: name("a"), condition: Some(FileCondition::default()), ..Default::default() },
            invalid("condition"),
        ),
        row(
            "move a file above the room",
            MoveFileRequest { name: name("a"), new_path: "../b".into(), ..Default::default() },
            invalid_name_error("new_path"),
        ),
        row(
            "move a file onto itself",
            MoveFileRequest { name: name("a"), new_path: "a".into(), ..Default::default() },
            invalid("new_path"),
        ),
        row(
            "allow too many files",
            UpdateFileLimitsRequest { parent: ROOM.into(), limits, ..Default::default() },
            invalid("limits.max_files"),
        ),
    ]
}

fn uploads() -> Vec<Call> {
    vec![
        row(
            "an upload with a negative ttl",
            CreateUploadRequest {
                name: name("a"),
                ttl: Some(Duration { seconds: -1, nanos: 0 }),
                ..Default::default()
            },
            invalid("ttl"),
        ),
        row(
            "an upload beyond every quota",
            CreateUploadRequest { name: name("a"), size_bytes: Some(u64::MAX), ..Default::default() },
            refused(Code::ResourceExhausted, ErrorReason::FilesFull).with("field", "max_embedded_bytes"),
        ),
        row(
            "a part without an upload",
            UploadPartRequest { name: name("a"), data: "x".into(), ..Default::default() },
            invalid("upload"),
        ),
        row(
            "a part of an unknown upload",
            UploadPartRequest { name: name("a"), upload: "1".into(), data: "x".into(), ..Default::default() },
            refused(Code::NotFound, ErrorReason::UploadNotFound),
        ),
        row(
            "finish an upload with a short hash",
            FinishUploadRequest { name: name("a"), upload: "1".into(), sha256: "ab".into(), ..Default::default() },
            invalid("sha256"),
        ),
        row(
            "list uploads with a foreign token",
            ListUploadsRequest { parent: ROOM.into(), page_token: "?".into(), ..Default::default() },
            invalid("page_token"),
        ),
    ]
}

fn reads() -> Vec<Call> {
    vec![
        row(
            "describe an unknown file",
            GetFileRequest { name: name("a"), ..Default::default() },
            refused(Code::NotFound, ErrorReason::FileNotFound),
        ),
        row(
            "read an unknown version of a file",
            ReadFileRequest { name: name("a"), etag: "?".into(), ..Default::default() },
            refused(Code::NotFound, ErrorReason::FileVersionGone),
        ),
        row(
            "read too much of a file",
            ReadFileRequest { name: name("a"), length: 3 << 20, ..Default::default() },
            too_large("length", 2 << 20, 3 << 20),
        ),
        row(
            "list files with a foreign token",
            ListFilesRequest { parent: ROOM.into(), page_token: "?".into(), ..Default::default() },
            invalid("page_token"),
        ),
        row(
            "list 1,001 files at once",
            ListFilesRequest { parent: ROOM.into(), page_size: 1_001, ..Default::default() },
            invalid("page_size"),
        ),
        row(
            "watch files from the highest revision",
            WatchFilesRequest { parent: ROOM.into(), after_revision: u64::MAX, ..Default::default() },
            ahead(u64::MAX),
        ),
    ]
}
