//! Tests that log entries round-trip, match the generated protobuf types, and keep the same encoding across releases.

mod commits;
mod conditional;
mod files;
mod output;
mod secrets_and_room_keys;
mod strategies;

use conclave_proto::internal::v1 as wire;
use conclave_room::operation::{
    AddToEntry, CreateDocument, CreateVersion, DeleteDocument, DeleteEntry, DeleteQueue, DeleteVersion, NackDeliveries,
    PostMessage, PushUpdate, PutEntry, RecordStreamEventCommand, RenameDocument, SendItems, UpdateRoom,
    UpdateStateLimits,
};
use conclave_room::{
    Advance, ConsumerStreamEvent, EntryCondition, EntryWrite, MessageRetention, Operation, Origin, SessionFrame,
};
use conclave_types::{
    AddedClocks, AttachmentNumber, DeliveryId, ParticipantName, RequiredClock, Revision, RoomNumber, RoomUid, Sequence,
    SessionId, Slot, Timestamp, UpdateClocks, YjsClient,
};
use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message;
use strategies::commands;

use super::*;

proptest! {
    #[test]
    fn log_entry_round_trips(time: u64, commands in commands()) {
        let entry = encode_batch(Timestamp(time), &commands);
        prop_assert_eq!(decode_batch(entry), Ok((Timestamp(time).into(), commands)));
    }

    /// Round-trips through the generated types, to check that the encoder writes exactly the fields of `log.proto`.
    #[test]
    fn encoded_entry_matches_generated_protobuf_types(time: u64, commands in commands()) {
        let entry = encode_batch(Timestamp(time), &commands);
        let generated = wire::Batch::decode(entry.clone()).expect("a batch");
        prop_assert_eq!(generated.commands.len(), commands.len());
        let again = Bytes::from(generated.encode_to_vec());
        prop_assert_eq!(again.len(), entry.len());
        prop_assert_eq!(decode_batch(again), Ok((Timestamp(time).into(), commands)));
    }

    #[test]
    fn decoding_arbitrary_bytes_never_panics(bytes in vec(any::<u8>(), 0..200)) {
        let _ = decode_batch(bytes.into());
    }

    #[test]
    fn decoding_a_truncated_or_corrupted_entry_never_panics(commands in commands(), at: prop::sample::Index, flip: u8) {
        let mut entry = encode_batch(Timestamp(1), &commands).to_vec();
        let at = at.index(entry.len());
        entry[at] ^= flip;
        let _ = decode_batch(entry.clone().into());
        entry.truncate(at);
        let _ = decode_batch(entry.into());
    }
}

fn session_send_command(items: Vec<Bytes>) -> Command {
    let owner: ParticipantName = "ada".parse().expect("a valid name");
    let room = RoomUid { slot: Slot(7), number: RoomNumber(300) };
    Command {
        origin: Origin::Session(SessionFrame {
            room,
            session: SessionId([0xab; 16]),
            attachment: AttachmentNumber(1),
            owner: owner.clone(),
            sequence: Sequence(2),
            acknowledged: Sequence(1),
        }),
        operation: Operation::SendItems(SendItems {
            room,
            queue: "jobs".parse().expect("a valid name"),
            create: true,
            sender: owner,
            items,
            options: vec![],
        }),
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn bytes_from_hex(text: &str) -> Bytes {
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).expect("hexadecimal digits");
    (0..text.len()).step_by(2).map(byte).collect::<Vec<u8>>().into()
}

const TIME: Timestamp = Timestamp(1_700_000_000_000);

fn send_and_advance_commands() -> Vec<Command> {
    vec![
        session_send_command(vec![Bytes::from_static(b"\x0a\x02hi")]),
        Command { origin: Origin::Host, operation: Operation::Advance(Advance { limit: 512 }) },
    ]
}

/// The expected encoding of [`send_and_advance_commands`] in hexadecimal, without the leading schema number.
const SEND_AND_ADVANCE: &str = concat!(
    "1080d095ffbc31",                                 // time
    "1a3e",                                           // a command
    "2222",                                           // session origin
    "080710ac021a10abababababababababababababababab", // room, session
    "20012a03616461",                                 // attachment, owner
    "30023801",                                       // sequence, acknowledged
    "7218",                                           // send items
    "080710ac02",                                     // room
    "1a046a6f6273",                                   // queue
    "2001",                                           // create
    "2a03616461",                                     // sender
    "32040a026869",                                   // item
    "1a08",                                           // a command
    "0a00",                                           // host origin
    "8a0103088004",                                   // advance
);

/// Existing Raft logs contain entries in this encoding, so the meaning of the expected bytes must never change.
#[test]
fn log_entry_encoding_is_stable() {
    assert_eq!(hex(&encode_batch(TIME, &send_and_advance_commands())), format!("0807{SEND_AND_ADVANCE}"));
}

#[test]
fn log_entry_encodes_its_feature_level() {
    for (level, schema) in [(FeatureLevel::FIRST, "0807"), (FeatureLevel(2), "0808")] {
        let stamp = Stamp { time: TIME, level };
        let entry = encode_batch(stamp, &send_and_advance_commands());
        assert_eq!(hex(&entry), format!("{schema}{SEND_AND_ADVANCE}"));
        assert_eq!(decode_batch(entry), Ok((stamp, send_and_advance_commands())));
    }
}

/// When two commands in one log entry have the same value in a field, such as the session id, the entry encodes that
/// value only once.
#[test]
fn encoding_of_commands_that_omit_repeated_fields_is_stable() {
    let push = |clock| Command {
        origin: Origin::Host,
        operation: Operation::PushUpdate(PushUpdate {
            room: RoomUid { slot: Slot(7), number: RoomNumber(300) },
            path: "a".parse().expect("a valid path"),
            create: true,
            author: "ada".parse().expect("a valid name"),
            clocks: UpdateClocks {
                added: vec![AddedClocks { client: YjsClient(300), from: clock, to: clock + 1 }],
                required: vec![],
                deletes: clock == 4,
            },
            update: Bytes::from_static(&[1, 2]),
        }),
    };
    let mut again = session_send_command(vec![Bytes::from_static(b"\x0a\x02ho"), Bytes::new()]);
    if let Origin::Session(frame) = &mut again.origin {
        (frame.sequence, frame.acknowledged) = (Sequence(4), Sequence(1));
    }
    let commands = vec![session_send_command(vec![Bytes::from_static(b"\x0a\x02hi")]), push(3), again, push(4)];
    let entry = concat!(
        "08071001", // schema, time
        "1a3e",     // a send as it is alone
        "2222080710ac021a10abababababababababababababababab20012a0361646130023801",
        "7218080710ac021a046a6f627320012a0361646132040a026869",
        "1a1e0a00", // a push
        "9a0119080710ac021a016120012a036164613204ac0203014a020102",
        "1a0f2a020802",                           // a command two sequences later
        "ea01080a040a02686f0a00",                 // with other items
        "1a110a00f2010c0a04ac020401180122020102", // a push with other clocks and bytes
    );
    assert_eq!(hex(&encode_batch(Timestamp(1), &commands)), entry);
    assert_eq!(decode_batch(bytes_from_hex(entry)), Ok((Timestamp(1).into(), commands)));
}

#[test]
fn encoding_of_several_queue_sends_in_one_command_is_stable() {
    let mut run = session_send_command(vec![Bytes::from_static(b"\x0a\x02hi")]);
    let mut next = session_send_command(vec![Bytes::from_static(b"\x0a\x02ho")]);
    if let Origin::Session(frame) = &mut next.origin {
        frame.sequence = Sequence(3);
    }
    assert_eq!(run.join(next), None);
    let entry = concat!(
        "08071001", // schema, time
        "1a45",     // a command by the frame of the first
        "2222080710ac021a10abababababababababababababababab20012a0361646130023801",
        "92021e080710ac021a046a6f627320012a03616461", // room, queue, create, sender
        "32040a02686932040a02686f",                   // items
    );
    assert_eq!(hex(&encode_batch(Timestamp(1), &[run.clone()])), entry);
    assert_eq!(decode_batch(bytes_from_hex(entry)), Ok((Timestamp(1).into(), vec![run])));
}

#[test]
fn command_that_reuses_fields_of_a_nonexistent_earlier_command_fails_to_decode() {
    for command in ["2a0208018a0100", "0a00ea0100", "0a00f20100"] {
        let refused = decode_batch(bytes_from_hex(&format!("08071a{:02x}{command}", command.len() / 2)));
        assert!(matches!(refused, Err(DecodeBatchError::Malformed(_))), "{command}");
    }
    let most = "ffffffffffffffffff01";
    let over = format!("0807{}1a132a0b08{most}8a01030880041a00", &SEND_AND_ADVANCE[14..142]);
    assert!(matches!(decode_batch(bytes_from_hex(&over)), Err(DecodeBatchError::Malformed(_))));
}

#[test]
fn encoding_of_document_and_room_operations_is_stable() {
    let room = RoomUid { slot: Slot(7), number: RoomNumber(300) };
    let path = || "a/b".parse().expect("a valid path");
    let ada: ParticipantName = "ada".parse().expect("a valid name");
    let clocks = UpdateClocks {
        added: vec![AddedClocks { client: YjsClient(300), from: 3, to: 5 }],
        required: vec![RequiredClock { client: YjsClient(9), clock: 4 }],
        deletes: true,
    };
    let retention = MessageRetention { max_messages: 10, max_bytes: 300, max_age_ms: Some(5) };
    let operations = [
        Operation::CreateDocument(CreateDocument { room, path: path() }),
        Operation::PushUpdate(PushUpdate {
            room,
            path: path(),
            create: true,
            author: ada.clone(),
            clocks,
            update: Bytes::from_static(&[1, 2]),
        }),
        Operation::RenameDocument(RenameDocument { room, from: path(), to: "c".parse().expect("a valid path") }),
        Operation::DeleteDocument(DeleteDocument { room, path: path(), trash: None, if_revision: None }),
        Operation::PostMessage(PostMessage { room, sender: ada, message: Bytes::from_static(&[3]) }),
        Operation::UpdateRoom(UpdateRoom {
            room,
            metadata: None,
            annotations: None,
            retention: Some(retention),
            expected_etag: None,
        }),
    ];
    let commands = operations.map(|operation| Command { origin: Origin::Host, operation });
    assert_eq!(
        hex(&encode_batch(Timestamp(1), &commands)),
        concat!(
            "08071001",                                 // schema, time
            "1a0f0a0092010a080710ac021a03612f62",       // create a document
            "1a260a009a0121080710ac021a03612f62",       // push an update
            "20012a036164613204ac0203023a0209044001",   // create, author, added, required, deletes
            "4a020102",                                 // update
            "1a120a00a2010d080710ac021a03612f62220163", // rename a document
            "1a0f0a00aa010a080710ac021a03612f62",       // delete a document
            "1a120a00b2010d080710ac021a03616461220103", // post a message
            "1a120a005a0e080710ac023207080a10ac021805", // update a room
        )
    );
}

#[test]
fn encoding_of_creating_and_deleting_a_document_version_is_stable() {
    let room = RoomUid { slot: Slot(7), number: RoomNumber(300) };
    let path = || "a/b".parse().expect("a valid path");
    let operations = [
        Operation::CreateVersion(CreateVersion { room, path: path(), label: "x".into(), automatic: true, bytes: 300 }),
        Operation::DeleteVersion(DeleteVersion { room, path: path(), version: Revision(300) }),
    ];
    let commands = operations.map(|operation| Command { origin: Origin::Host, operation });
    let create = "1a170a00fa0112080710ac021a03612f62220178280130ac02";
    let delete = "1a120a0082020d080710ac021a03612f6220ac02";
    assert_eq!(hex(&encode_batch(Timestamp(1), &commands)), format!("08071001{create}{delete}"));
}

#[test]
fn delete_queue_command_and_nack_command_with_release_have_stable_encodings() {
    let room = RoomUid { slot: Slot(7), number: RoomNumber(300) };
    let queue = || "jobs".parse().expect("a valid name");
    let operations = [
        Operation::DeleteQueue(DeleteQueue { room, queue: queue() }),
        Operation::NackDeliveries(NackDeliveries {
            room,
            queue: queue(),
            deliveries: vec![DeliveryId { item: 1, attempt: 1 }],
            delay_ms: None,
            reject: false,
            release: true,
            spare: false,
            reason: String::new(),
        }),
    ];
    let commands = operations.map(|operation| Command { origin: Origin::Host, operation });
    let delete = "1a100a008a020b080710ac021a046a6f6273";
    let release = "1a180a00ba0113080710ac021a046a6f62732204080110014001";
    assert_eq!(hex(&encode_batch(Timestamp(1), &commands)), format!("08071001{delete}{release}"));
}

#[test]
fn encoding_of_consumer_start_resume_and_disconnect_events_is_stable() {
    let room = RoomUid { slot: Slot(7), number: RoomNumber(300) };
    let note = |event| {
        Operation::RecordStreamEventCommand(RecordStreamEventCommand {
            room,
            queue: "jobs".parse().expect("a valid name"),
            consumer: "w".to_owned(),
            participant: "ada".parse().expect("a valid name"),
            event,
        })
    };
    for (event, number) in
        [(ConsumerStreamEvent::Started, 1), (ConsumerStreamEvent::Resumed, 2), (ConsumerStreamEvent::Disconnected, 3)]
    {
        let command = Command { origin: Origin::Host, operation: note(event) };
        let entry = format!("080710011a1a0a009a0215080710ac021a046a6f62732201772a0361646130{number:02}");
        assert_eq!(hex(&encode_batch(Timestamp(1), &[command])), entry);
    }
}

#[test]
fn encoding_of_state_operations_is_stable() {
    let room = RoomUid { slot: Slot(7), number: RoomNumber(300) };
    let write = |condition| EntryWrite {
        room,
        key: "k".parse().expect("a valid key"),
        writer: "ada".parse().expect("a valid name"),
        condition,
        return_previous: false,
    };
    let unchanged = EntryCondition::Unchanged { prefix: "a/".parse().expect("a valid prefix"), since: Revision(5) };
    let [max_entries, max_bytes, max_changes, max_change_bytes] = [1, 2, 3, 4].map(Some);
    let operations = [
        Operation::PutEntry(PutEntry {
            write: EntryWrite { return_previous: true, ..write(Some(EntryCondition::Revision(Revision(5)))) },
            value: Bytes::from_static(b"hi"),
            headers: [("a".to_owned(), "b".to_owned())].into(),
            ttl_ms: Some(300),
            keeps_expiry: false,
        }),
        Operation::AddToEntry(AddToEntry { write: write(Some(EntryCondition::Absent)), delta: -2, ttl_ms: Some(5) }),
        Operation::DeleteEntry(DeleteEntry { write: write(Some(unchanged)) }),
        Operation::DeleteEntry(DeleteEntry { write: write(Some(EntryCondition::Present)) }),
        Operation::DeleteEntry(DeleteEntry { write: write(None) }),
        UpdateStateLimits { room, max_entries, max_bytes, max_changes, max_change_bytes }.into(),
    ];
    let commands = operations.map(|operation| Command { origin: Origin::Host, operation }).to_vec();
    let entry = concat!(
        "08081001",                                     // schema, time
        "1a270a00a202220a11080710ac021a016b2203616461", // put: room, key, writer
        "28013005",                                     // return the previous entry, condition on the revision
        "120268691a060a016112016220ac02",               // value, headers, time to live
        "1a1a0a00aa02150a0f080710ac021a016b2203616461", // add: room, key, writer
        "380110031805",                                 // condition that the entry is absent, delta, time to live
        "1a1c0a00b202170a15080710ac021a016b2203616461", // delete: room, key, writer
        "42060a02612f1005",                             // condition on a prefix
        "1a160a00b202110a0f080710ac021a016b2203616461", // delete: room, key, writer
        "3800",                                         // condition that the entry is present
        "1a140a00b2020f0a0d080710ac021a016b2203616461", // delete without a condition
        "1a120a00ba020d080710ac021801200228033004",     // update the limits
    );
    let stamp = Stamp { time: Timestamp(1), level: FeatureLevel(2) };
    assert_eq!(hex(&encode_batch(stamp, &commands)), entry);
    assert_eq!(decode_batch(bytes_from_hex(entry)), Ok((stamp, commands)));
}

/// The decoder must reject an unknown field, because the field could be a new kind of condition. A replica that skipped
/// the field would apply the write without any condition.
#[test]
fn write_of_a_state_entry_with_an_unknown_field_is_rejected() {
    // The log entry deletes a state entry. The operation's `write` message contains the unknown protobuf field 9.
    let refused = decode_batch(bytes_from_hex("08081a160a00b202110a0f080710ac021a016b22036164614801"));
    assert!(matches!(refused, Err(DecodeBatchError::Malformed(_))), "{refused:?}");
}

#[test]
fn update_with_an_incomplete_list_of_yjs_clocks_fails_to_decode() {
    // Builds and decodes a log entry that holds an update of document "a". The update's protobuf field with the number
    // `field` contains `list`, the bytes of a packed list of Yjs clocks.
    let push_with = |field: u8, list: &[u8]| {
        let mut push = vec![0x1a, 0x01, b'a', 0x2a, 0x01, b'b', field << 3 | 2, list.len() as u8];
        push.extend_from_slice(list);
        let mut entry = vec![0x08, 0x07, 0x1a, push.len() as u8 + 5, 0x0a, 0, 0x9a, 0x01, push.len() as u8];
        entry.extend(push);
        decode_batch(entry.into())
    };
    assert!(push_with(6, &[1, 2, 3]).is_ok());
    assert!(push_with(7, &[1, 2]).is_ok());
    let most = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
    let past_the_end = [&[1][..], &most, &[1]].concat();
    for (field, list) in [(6, &[1, 2][..]), (6, &[1, 2, 3, 4]), (7, &[1]), (6, &[1, 2, 0x80]), (6, &past_the_end)] {
        assert!(matches!(push_with(field, list), Err(DecodeBatchError::Malformed(_))), "{field} {list:?}");
    }
}

#[test]
fn decoding_a_log_entry_does_not_copy_its_payloads() {
    let entry = encode_batch(Timestamp(1), &[session_send_command(vec![Bytes::from(vec![5; 1_000])])]);
    let (_, commands) = decode_batch(entry.clone()).expect("a batch");
    let Operation::SendItems(SendItems { items, .. }) = &commands[0].operation else { panic!("a send") };
    assert!(entry.as_ptr_range().contains(&items[0].as_ptr()));

    let push = Operation::PushUpdate(PushUpdate {
        room: RoomUid { slot: Slot(7), number: RoomNumber(300) },
        path: "a".parse().expect("a valid path"),
        create: true,
        author: "ada".parse().expect("a valid name"),
        clocks: UpdateClocks::default(),
        update: Bytes::from(vec![5; 1_000]),
    });
    let entry = encode_batch(Timestamp(1), &[Command { origin: Origin::Host, operation: push }]);
    let (_, commands) = decode_batch(entry.clone()).expect("a batch");
    let Operation::PushUpdate(PushUpdate { update, .. }) = &commands[0].operation else { panic!("a push") };
    assert!(entry.as_ptr_range().contains(&update.as_ptr()));
}

#[test]
fn entry_with_unknown_schema_is_rejected() {
    let known = schema_of(FeatureLevel::LATEST);
    for schema in [0, FIRST_SCHEMA - 1, known + 1] {
        let batch = wire::Batch { schema, time_ms: 1, commands: vec![wire::Command::default()] };
        let refused = decode_batch(batch.encode_to_vec().into());
        assert_eq!(refused, Err(DecodeBatchError::UnknownSchema { found: schema, known }));
    }
    assert!(decode_batch(Bytes::new()).is_err());
}

#[test]
fn an_unknown_operation_or_field_is_refused_not_skipped() {
    let command_with = |extra: &[u8]| {
        let mut command = vec![0x0a, 0x00];
        command.extend_from_slice(extra);
        let mut entry = vec![0x08, 0x07, 0x1a, command.len() as u8];
        entry.extend(command);
        decode_batch(entry.into())
    };
    // Decoding must fail for the unknown operation numbers 6 and 2047, and for an `Advance` operation with an unknown
    // field 2.
    assert_eq!(command_with(&[0x32, 0x00]), Err(DecodeBatchError::UnknownField { message: "Command", field: 6 }));
    assert_eq!(
        command_with(&[0xfa, 0x7f, 0x00]),
        Err(DecodeBatchError::UnknownField { message: "Command", field: 2047 })
    );
    assert_eq!(
        command_with(&[0x8a, 0x01, 0x02, 0x10, 0x01]),
        Err(DecodeBatchError::UnknownField { message: "AdvanceOperation", field: 2 })
    );
    // Decoding must fail for a `DeleteQueue` of queue "q" with an unknown field 4, and for one that encodes the queue
    // name twice.
    assert_eq!(
        command_with(&[0x8a, 0x02, 0x05, 0x1a, 0x01, b'q', 0x20, 0x01]),
        Err(DecodeBatchError::UnknownField { message: "DeleteQueueOperation", field: 4 })
    );
    let twice = command_with(&[0x8a, 0x02, 0x06, 0x1a, 0x01, b'q', 0x1a, 0x01, b'r']);
    assert!(matches!(twice, Err(DecodeBatchError::Malformed(_))), "{twice:?}");
    assert_eq!(command_with(&[]), Err(DecodeBatchError::Missing { message: "Command", field: "operation" }));
}
