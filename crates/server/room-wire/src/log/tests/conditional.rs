//! The bytes of an operation with a condition.

use conclave_proto::internal::v1 as wire;
use conclave_room::operation::{Conditional, DeleteQueue};
use conclave_room::{Command, Etag, Operation, Origin};
use conclave_types::{RoomNumber, RoomUid, Slot, Timestamp};
use prost::Message;

use super::hex;
use crate::log::{DecodeBatchError, decode_batch, encode_batch};

fn conditional(operation: Operation) -> Operation {
    Conditional { etag: Etag(5), operation: Box::new(operation) }.into()
}

fn deletion() -> Operation {
    DeleteQueue { room: RoomUid { slot: Slot(7), number: RoomNumber(3) }, queue: "q".parse().unwrap() }.into()
}

#[test]
fn conditional_operation_has_stable_bytes_and_round_trips() {
    let commands = [Command { origin: Origin::Host, operation: conditional(deletion()) }];
    let entry = encode_batch(Timestamp(1), &commands);
    assert_eq!(hex(&entry), "080710011a130a00a20b0e0805120a8a0207080710031a0171");
    assert_eq!(wire::Batch::decode(entry.clone()).unwrap().encode_to_vec(), entry);
    assert_eq!(decode_batch(entry).unwrap().1, commands);
}

#[test]
fn condition_inside_a_condition_fails_to_decode() {
    let commands = [Command { origin: Origin::Host, operation: conditional(conditional(deletion())) }];
    let decoded = decode_batch(encode_batch(Timestamp(1), &commands));
    assert!(matches!(decoded, Err(DecodeBatchError::Malformed(_))), "{decoded:?}");
}
