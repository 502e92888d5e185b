//! Tests that the log encoding of the operations on files does not change.

use std::num::NonZeroU32;

use conclave_room::operation::{
    CreateUpload, DeleteFile, DeleteUpload, FinishUpload, KeepFileVersion, MoveFile, PutFile, UpdateFileLimits,
    UploadPart,
};
use conclave_room::{Command, FileAttributes, FileCondition, FilePart, FileWrite, Home, Operation, Origin, PartBody};
use conclave_types::{ContentId, FilePath, Revision, RoomNumber, RoomUid, Slot, Timestamp};

use super::hex;
use crate::log::{decode_batch, encode_batch, rare};

#[track_caller]
fn check(operation: impl Into<Operation>, expected: &str) {
    let commands = vec![Command { origin: Origin::Host, operation: operation.into() }];
    let mut bytes = Vec::new();
    rare::encode(&mut bytes, &commands[0].operation);
    assert_eq!(hex(&bytes), expected.replace(' ', ""));
    assert_eq!(decode_batch(encode_batch(Timestamp(1), &commands)).unwrap().1, commands);
}

#[test]
fn operations_on_files_have_stable_bytes_and_round_trip() {
    let room = RoomUid { slot: Slot(7), number: RoomNumber(3) };
    let id = ContentId(5);
    let path: FilePath = "p".parse().unwrap();
    let write = |condition| FileWrite { room, path: path.clone(), writer: "w".parse().unwrap(), condition };
    let part = |body| UploadPart {
        room,
        path: path.clone(),
        id,
        offset: 2,
        part: FilePart { crc32c: 1, body },
        max_shard_bytes: 9,
    };
    let attributes =
        Box::new(FileAttributes { content_type: "t".into(), metadata: [("k".to_owned(), "v".to_owned())].into() });
    check(
        PutFile {
            write: write(FileCondition::Present),
            attributes: attributes.clone(),
            data: "d".into(),
            crc32c: 1,
            sha256: "h".into(),
            max_shard_bytes: 9,
        },
        "f20226 0a0c 0807 1003 1a0170 220177 2801 120174 1a060a016b120176 220164 2d01000000 320168 3809",
    );
    check(
        CreateUpload {
            write: write(FileCondition::Revision(Revision(0))),
            attributes,
            home: Home::of("s".into()),
            part_bytes: NonZeroU32::MIN,
            total_bytes: Some(0),
            ttl_ms: 8,
            max_shard_bytes: 9,
        },
        "fa0224 0a0c 0807 1003 1a0170 220177 3000 120174 1a060a016b120176 220173 2801 3000 3808 4009",
    );
    check(part(PartBody::Embedded("d".into())), "820315 0807 1003 1a0170 2005 2802 3501000000 3809 420164");
    check(
        part(PartBody::Object { name: "o".into(), size_bytes: 4 }),
        "820319 0807 1003 1a0170 2005 2802 3501000000 3809 4a050a016f1004",
    );
    check(
        FinishUpload { write: write(FileCondition::Etag(id)), id, size_bytes: 2, crc32c: Some(0), sha256: "h".into() },
        "8a031a 0a0c 0807 1003 1a0170 220177 3805 1005 1802 2500000000 2a0168",
    );
    check(DeleteUpload { room, path: path.clone(), id }, "920309 0807 1003 1a0170 2005");
    check(
        MoveFile { write: write(FileCondition::Always), to: "q".parse().unwrap(), overwrite: true },
        "9a0311 0a0a 0807 1003 1a0170 220177 120171 1801",
    );
    check(DeleteFile { write: write(FileCondition::Always), trash: None }, "a2030c 0a0a 0807 1003 1a0170 220177");
    check(
        UpdateFileLimits {
            room,
            max_files: Some(1),
            max_embedded_bytes: Some(2),
            max_object_bytes: None,
            download_grace_ms: Some(4),
        },
        "aa030a 0807 1003 1801 2002 3004",
    );
    check(KeepFileVersion { room, id }, "b20306 0807 1003 1805");
}
