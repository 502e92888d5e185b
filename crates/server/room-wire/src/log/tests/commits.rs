//! Tests the encoding of commits, and that the decoder refuses a commit that it does not fully understand.

use bytes::Bytes;
use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::commit_condition::Kind;
use conclave_room::operation::{Commit, PostMessage};
use conclave_room::{Command, CommitCondition, Operation, Origin, Stamp};
use conclave_types::{DeliveryId, FeatureLevel, Revision, RoomNumber, RoomUid, Slot, Timestamp};
use proptest::prelude::*;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};

use super::strategies::operation_other_than_commit;
use super::{bytes_from_hex, hex};
use crate::log::{DecodeBatchError, decode_batch, encode_batch};

const ROOM: RoomUid = RoomUid { slot: Slot(7), number: RoomNumber(300) };
const STAMP: Stamp = Stamp { time: Timestamp(1), level: FeatureLevel(2) };

/// Number of the field `commit` in the message `Command`.
const COMMIT: u32 = 40;
/// Numbers of the fields `conditions` and `writes` in the message `CommitOperation`.
const CONDITION: u32 = 4;
const WRITE: u32 = 5;
/// The encoding of [`post`] in hexadecimal.
const POST: &str = "b2010d080710ac021a03616461220103";

fn post() -> Operation {
    PostMessage { room: ROOM, sender: "ada".parse().expect("a valid name"), message: Bytes::from_static(&[3]) }.into()
}

fn commit_command(conditions: Vec<CommitCondition>, writes: Vec<Operation>) -> Command {
    let commit = Commit { room: ROOM, digest: Bytes::from_static(&[0xd1]), conditions, writes };
    Command { origin: Origin::Host, operation: commit.into() }
}

fn commit_with_every_condition() -> Command {
    let conditions = vec![
        CommitCondition::Entry { key: "k".parse().expect("a valid key"), revision: Revision(1) },
        CommitCondition::Unchanged { prefix: "p".parse().expect("a valid prefix"), since: Revision(2) },
        CommitCondition::Delivery {
            queue: "q".parse().expect("a valid name"),
            delivery: DeliveryId { item: 3, attempt: 4 },
        },
        CommitCondition::Document { path: "d".parse().expect("a valid path"), revision: Revision(5) },
        CommitCondition::Etag(0),
    ];
    commit_command(conditions, vec![post()])
}

/// Encodes a protobuf field that holds a message.
fn field(number: u32, message: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut encoded);
    encode_varint(message.len() as u64, &mut encoded);
    encoded.extend_from_slice(message);
    encoded
}

/// Decodes a log entry with one commit, whose `CommitOperation` has the encoded `fields`.
fn decode_commit(fields: &[u8]) -> Result<(), DecodeBatchError> {
    let (schema, host_origin) = (vec![0x08, 0x08], field(1, &[]));
    decode_batch([schema, field(3, &[host_origin, field(COMMIT, fields)].concat())].concat().into()).map(drop)
}

fn is_malformed<T>(result: &Result<T, DecodeBatchError>) -> bool {
    matches!(result, Err(DecodeBatchError::Malformed(_)))
}

#[test]
fn encoding_of_a_commit_is_stable() {
    let entry = concat!(
        "08081001",                             // schema, time
        "1a490a00c20244080710ac021a01d1",       // commit: room, digest
        "22070a050a016b1001",                   // condition on an entry
        "220712050a01701002",                   // condition on a prefix
        "22091a070a017110031804",               // condition on a delivery
        "220722050a01641005",                   // condition on a document
        "22022800",                             // condition on the etag
        "2a10b2010d080710ac021a03616461220103", // write: post a message
    );
    assert_eq!(hex(&encode_batch(STAMP, &[commit_with_every_condition()])), entry);
    assert_eq!(decode_batch(bytes_from_hex(entry)), Ok((STAMP, vec![commit_with_every_condition()])));
}

#[test]
fn encoded_commit_decodes_correctly_with_the_generated_protobuf_types() {
    let generated = |command| wire::Batch::decode(encode_batch(STAMP, &[command])).expect("a batch").commands.remove(0);
    let Some(wire::command::Operation::Commit(commit)) = generated(commit_with_every_condition()).operation else {
        panic!("not a commit");
    };
    assert_eq!((commit.slot, commit.room, &commit.digest[..]), (7, 300, &[0xd1][..]));
    let expected = [
        Kind::Entry(wire::RequiredRevision { name: "k".into(), revision: 1 }),
        Kind::Unchanged(wire::UnchangedPrefix { prefix: "p".into(), since_revision: 2 }),
        Kind::Delivery(wire::CurrentDelivery { queue: "q".into(), item: 3, attempt: 4 }),
        Kind::Document(wire::RequiredRevision { name: "d".into(), revision: 5 }),
        Kind::Etag(0),
    ];
    assert_eq!(commit.conditions, expected.map(|kind| wire::CommitCondition { kind: Some(kind) }));
    let alone = generated(Command { origin: Origin::Host, operation: post() });
    assert_eq!(commit.writes, [wire::Command { origin: None, ..alone }]);
}

proptest! {
    #[test]
    fn commit_fails_to_decode_if_it_contains_an_operation_that_commits_do_not_allow(write in operation_other_than_commit()) {
        let (is_allowed, commands) = (Commit::allows(&write), vec![commit_command(Vec::new(), vec![post(), write])]);
        let decoded = decode_batch(encode_batch(STAMP, &commands));
        if is_allowed {
            prop_assert_eq!(decoded, Ok((STAMP, commands)));
        } else {
            prop_assert!(is_malformed(&decoded), "{:?}", decoded);
        }
    }
}

/// The test nests commits up to 10,000 deep. A decoder that decoded the inner commits before refusing them would
/// overflow its stack at that depth.
#[test]
fn commit_inside_a_commit_is_refused_at_any_depth() {
    let mut fields = field(WRITE, &bytes_from_hex(POST));
    assert_eq!(decode_commit(&fields), Ok(()));
    for depth in 1..=10_000 {
        fields = field(WRITE, &field(COMMIT, &fields));
        assert!(is_malformed(&decode_commit(&fields)), "depth {depth}");
    }
}

#[test]
fn write_in_a_commit_is_malformed_unless_it_has_exactly_one_operation_and_no_origin_field() {
    for write in [String::new(), format!("{POST}{POST}"), format!("0a00{POST}"), format!("{POST}0a00")] {
        assert!(is_malformed(&decode_commit(&field(WRITE, &bytes_from_hex(&write)))), "{write}");
    }
}

/// Decoding must fail. A replica that ignored an unknown condition or field could apply a commit that newer replicas
/// refuse.
#[test]
fn commit_fails_to_decode_if_a_field_or_a_condition_or_a_write_is_unknown() {
    let unknown = |message, field| Err(DecodeBatchError::UnknownField { message, field });
    assert_eq!(decode_commit(&field(6, &[])), unknown("CommitOperation", 6));
    assert_eq!(decode_commit(&field(CONDITION, &field(15, &[]))), unknown("CommitCondition", 15));
    assert_eq!(decode_commit(&field(WRITE, &field(2047, &[]))), unknown("Command", 2047));

    let condition = |text| decode_commit(&field(CONDITION, &bytes_from_hex(text)));
    assert_eq!(condition(""), Err(DecodeBatchError::Missing { message: "CommitCondition", field: "kind" }));
    // Each of the next three conditions is on the entry "k". The first is valid. The second has the unknown field 3.
    // The third is invalid because it sets both an entry and an etag.
    assert_eq!(condition("0a030a016b"), Ok(()));
    assert!(is_malformed(&condition("0a050a016b1801")));
    assert!(condition("0a030a016b2801").is_err());
}
