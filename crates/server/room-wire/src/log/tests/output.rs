//! The bytes of the operations on jobs and streams.

use conclave_room::Operation;
use conclave_room::operation::{AppendToStream, CancelJob, CloseStream, DeleteStream, UpdateJob};
use conclave_types::{JobAttempt, RoomNumber, RoomUid, Slot};

use super::hex;
use crate::log::rare;

pub fn operations() -> [Operation; 5] {
    let room = RoomUid { slot: Slot(7), number: RoomNumber(3) };
    let (path, attempt) = (|| "p".parse().unwrap(), || JobAttempt { job: "q-1".parse().unwrap(), number: 2 });
    let (content_type, data, writer) = ("t".into(), "d".into(), Some(attempt()));
    [
        AppendToStream {
            room,
            path: path(),
            content_type,
            data,
            writer,
            restart: true,
            if_end: Some(0),
            ttl_ms: Some(9),
        }
        .into(),
        CloseStream { room, path: path(), error: "e".into(), writer: Some(attempt()) }.into(),
        DeleteStream { room, path: path() }.into(),
        UpdateJob { room, attempt: attempt(), progress: Some("".into()), result: Some("r".into()), step: "s".into() }
            .into(),
        CancelJob { room, job: attempt().job, if_sender: "a".parse().ok(), forget: true }.into(),
    ]
}

#[test]
fn operations_keep_their_bytes() {
    let expected = [
        "ba031c 0807 1003 1a0170 220174 2a0164 32070a03712d311002 3801 4000 4809",
        "c20313 0807 1003 1a0170 220165 2a070a03712d311002",
        "ca0307 0807 1003 1a0170",
        "d20315 0807 1003 1a070a03712d311002 2200 2a0172 320173",
        "da030e 0807 1003 1a03712d31 220161 2801",
    ];
    for (operation, expected) in operations().into_iter().zip(expected) {
        let mut bytes = Vec::new();
        rare::encode(&mut bytes, &operation);
        assert_eq!(hex(&bytes), expected.replace(' ', ""), "{operation:?}");
    }
}
