//! Tests that the stored bytes of files do not change.

use super::*;
use crate::codec::Record;
use crate::file::retired::{FormerVersion, OwnedParts, Retired};
use crate::file::upload::EarlyPart;
use crate::{
    File, FileAttributes, FileChange, FileChangeKind, FileContent, FileLimits, FilesHeader, StoredFileChange, Upload,
    stored_outcome,
};

const CONTENT: &[u8] = &[2, 1, b's', 3, 4, 5];
const ATTRIBUTES: &[u8] = &[1, b't', 1, 1, b'k', 1, b'v'];

#[track_caller]
fn assert_bytes<T: Record + PartialEq + std::fmt::Debug>(record: T, pieces: &[&[u8]]) {
    assert_eq!(record.encode(), pieces.concat());
    assert_eq!(T::decode(record.encode()), Ok(record));
}

fn file() -> File {
    File {
        content: FileContent { id: ContentId(2), home: Home::of("s".into()), part_bytes: 3, size_bytes: 4, crc32c: 5 },
        attributes: FileAttributes { content_type: "t".into(), metadata: [("k".to_owned(), "v".to_owned())].into() },
        sha256: "h".into(),
        revision: Revision(6),
        writer: "w".parse().unwrap(),
        create_time: Timestamp(7),
        update_time: Timestamp(8),
    }
}

#[test]
fn records_of_content_have_stable_bytes() {
    let rest: &[u8] = &[1, b'h', 6, 1, b'w', 7, 8];
    assert_bytes(file(), &[&[1], CONTENT, ATTRIBUTES, rest]);
    let retired = Retired {
        due: Timestamp(9),
        version: Some(FormerVersion { file: file(), paths: vec!["p".parse().unwrap()], retire_time: Timestamp(10) }),
        parts: Some(OwnedParts { home: Home::Embedded, end: 11, count: 12, size_bytes: 13 }),
    };
    assert_bytes(retired, &[&[1, 9, 1], CONTENT, ATTRIBUTES, rest, &[1, 1, b'p', 10, 1, 0, 11, 12, 13]]);
    let upload = Upload {
        path: "p".parse().unwrap(),
        received: file().content,
        early: [(6, EarlyPart { size_bytes: 7, crc32c: 8 })].into(),
        total_bytes: Some(9),
        attributes: file().attributes,
        condition: FileCondition::Etag(ContentId(11)),
        writer: file().writer,
        create_time: Timestamp(12),
        ttl_ms: 13,
        expire_time: Timestamp(14),
        due: Timestamp(15),
    };
    assert_bytes(upload, &[&[1, 1, b'p'], CONTENT, &[1, 6, 7, 8, 10], ATTRIBUTES, &[3, 11, 1, b'w', 12, 13, 14, 15]]);
    assert_bytes(FilePart { crc32c: 2, body: PartBody::Embedded("d".into()) }, &[&[1, 2, 0, b'd']]);
    let body = PartBody::Object { name: "o".into(), size_bytes: 3 };
    assert_bytes(FilePart { crc32c: 2, body }, &[&[1, 2, 1, 1, b'o', 3]]);
}

#[test]
fn header_change_and_keys_have_stable_bytes() {
    let header = FilesHeader {
        trashed_bytes: 0,
        files: 2,
        uploads: 3,
        embedded_bytes: 4,
        object_bytes: 5,
        retired_bytes: 6,
        parts: 7,
        changes: 8,
        trimmed_to: Revision(9),
        last_id: ContentId(10),
        limits: FileLimits { max_files: 11, max_embedded_bytes: 12, max_object_bytes: 13, download_grace_ms: 14 },
    };
    assert_bytes(header, &[&[1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14]]);
    let kind = FileChangeKind::MovedTo("q".parse().unwrap());
    let change = FileChange { path: "p".parse().unwrap(), kind, id: ContentId(3), size_bytes: 4 };
    let stored = StoredFileChange { time: Timestamp(5), participant: file().writer, change };
    assert_bytes(stored, &[&[1, 5, 1, b'w', 1, b'p', 2, 1, b'q', 3, 4]]);
    let keys = Keys::new(SHARD);
    assert_eq!(keys.shard_file_bytes(), [0, 1, 0x0a]);
    assert_eq!(keys.file(ROOM, "p")[13..], [0x91, b'p']);
    assert_eq!(keys.file_part(ROOM, ContentId(2), 3)[13..], [0x95, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3]);
}

#[test]
fn each_stored_refusal_keeps_its_code() {
    for (kind, details) in [(1u8, 1), (2, 1), (3, 4), (4, 5), (5, 1), (6, 6)] {
        for detail in 0..details {
            let bytes = Bytes::from(vec![6, 39, kind, detail, 0]);
            assert_eq!(stored_outcome::encode(&stored_outcome::decode(bytes.clone()).unwrap()), Ok(bytes));
        }
    }
}
