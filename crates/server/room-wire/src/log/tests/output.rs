//! The bytes of the operations on jobs and streams.

use conclave_room::operation::{
    AppendToStream, BeginJobWait, CancelJob, CloseStream, DeleteStream, ParkJob, SignalJob, SpawnJob, UpdateJob,
};
use conclave_room::{EarliestDelivery, ItemOptions, Operation, Signal, StepChange};
use conclave_types::{JobAttempt, RoomNumber, RoomUid, Slot};

use super::hex;
use crate::log::rare;

pub fn operations() -> [Operation; 11] {
    let room = RoomUid { slot: Slot(7), number: RoomNumber(3) };
    let (path, attempt) = (|| "p".parse().unwrap(), || JobAttempt { job: "q-1".parse().unwrap(), number: 2 });
    let (content_type, data, writer) = ("t".into(), "d".into(), Some(attempt()));
    let step =
        |change| UpdateJob { room, attempt: attempt(), progress: None, result: None, step: "s".into(), change }.into();
    let name = || "a".parse().unwrap();
    let options = ItemOptions {
        priority: 1,
        not_before: EarliestDelivery::After(2),
        ttl_ms: Some(3),
        group: Some("g".into()),
        keep_result_ms: Some(4),
        ..Default::default()
    };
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
        UpdateJob {
            room,
            attempt: attempt(),
            progress: Some("".into()),
            result: Some("r".into()),
            step: "s".into(),
            change: StepChange::default(),
        }
        .into(),
        CancelJob { room, job: attempt().job, if_sender: "a".parse().ok(), forget: true }.into(),
        step(StepChange::Store { has_failed: true, is_nested: true }),
        step(StepChange::Forget),
        BeginJobWait { room, attempt: attempt(), step: "s".into(), signal: Some("g".into()), timeout_ms: Some(0) }
            .into(),
        SpawnJob {
            room,
            attempt: attempt(),
            step: "s".into(),
            sees_error: true,
            queue: attempt().job.queue,
            sender: name(),
            item: "i".into(),
            options,
        }
        .into(),
        ParkJob { room, attempt: attempt(), steps: vec!["s".into(), "t".into()] }.into(),
        SignalJob {
            room,
            job: attempt().job,
            name: "g".into(),
            signal: Signal { signaller: name(), value: "v".into() },
            if_sender: true,
            if_first: true,
        }
        .into(),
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
        "d20314 0807 1003 1a070a03712d311002 320173 3801 4001",
        "d20312 0807 1003 1a070a03712d311002 320173 4801",
        "920815 0807 1003 1a070a03712d311002 220173 2a0167 3000",
        "9a0826 0807 1003 1a070a03712d311002 220173 2801 320171 3a0161 420169 4801 5002 6003 6a0167 7004",
        "a20813 0807 1003 1a070a03712d311002 220173 220174",
        "aa0816 0807 1003 1a03712d31 220167 2a0176 320161 3801 4001",
    ];
    for (operation, expected) in operations().into_iter().zip(expected) {
        let mut bytes = Vec::new();
        rare::encode(&mut bytes, &operation);
        assert_eq!(hex(&bytes), expected.replace(' ', ""), "{operation:?}");
    }
}
