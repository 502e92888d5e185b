//! Encodes a batch in one pass, directly from the state machine's types. Each payload is copied once, into the entry.

mod again;
mod commit;
mod queues;

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_room::operation::{
    AckDeliveries, AttachSession, Conditional, CreateRoom, DeleteRoom, ExtendLeases, LeaseItems, MergedSends,
    NackDeliveries, PostMessage, PushUpdate, SendItems, UpdateRoom,
};
use conclave_room::{Advance, Command, MessageRetention, Operation, Origin, Receiver, Stamp};
use conclave_types::{DeliveryId, ParticipantName, QueueName, RoomUid, UpdateClocks};
use prost::encoding::{encode_varint, encoded_len_varint};

use super::{rare, schema_of};
use again::PreviousCommands;

pub(super) fn batch(out: &mut Vec<u8>, stamp: Stamp, commands: &[Command]) {
    uint(out, 1, u64::from(schema_of(stamp.level)));
    uint(out, 2, stamp.time.0);
    let mut before = PreviousCommands::default();
    for command in commands {
        nested(out, 3, estimate_encoded_command_bytes(command), |out| {
            if !before.try_encode_origin_as_delta(out, &command.origin) {
                origin(out, &command.origin);
            }
            if !before.try_encode_in_short_form(out, &command.operation) {
                operation(out, &command.operation);
            }
        });
        before.note(command);
    }
}

/// Estimates the encoded size of a command. The estimate only affects how much memory is reserved, never the encoded
/// bytes.
pub(super) fn estimate_encoded_command_bytes(command: &Command) -> usize {
    const SMALL_FIELDS: usize = 24;
    SMALL_FIELDS + estimate_encoded_operation_bytes(&command.operation)
}

fn estimate_encoded_operation_bytes(operation: &Operation) -> usize {
    const SMALL_FIELDS: usize = 40;
    match operation {
        Operation::SendItems(SendItems { items, options, .. }) => {
            items.iter().map(|item| item.len() + 3).sum::<usize>() + options.len() * SMALL_FIELDS + SMALL_FIELDS
        }
        Operation::MergedSends(MergedSends { items, .. }) => {
            items.iter().map(|item| item.len() + 3).sum::<usize>() + SMALL_FIELDS
        }
        Operation::AckDeliveries(AckDeliveries { deliveries, .. })
        | Operation::NackDeliveries(NackDeliveries { deliveries, .. })
        | Operation::ExtendLeases(ExtendLeases { deliveries, .. }) => deliveries.len() * 8 + SMALL_FIELDS,
        Operation::PushUpdate(PushUpdate { path, clocks, update, .. }) => {
            path.as_bytes().len()
                + estimate_added_clocks_size(clocks)
                + estimate_required_clocks_size(clocks)
                + update.len()
                + SMALL_FIELDS
        }
        Operation::PostMessage(PostMessage { message, .. }) => message.len() + SMALL_FIELDS,
        _ => operation.payload_bytes() + SMALL_FIELDS,
    }
}

fn origin(out: &mut Vec<u8>, origin: &Origin) {
    match origin {
        Origin::Host => nested(out, 1, 0, |_| {}),
        Origin::Call { participant } => nested(out, 2, 0, |out| bytes(out, 1, participant.as_bytes())),
        Origin::Request { project, participant, request_id } => nested(out, 3, 0, |out| {
            bytes(out, 1, project.as_bytes());
            bytes(out, 2, participant.as_bytes());
            bytes(out, 3, request_id);
        }),
        Origin::Session(frame) => nested(out, 4, 0, |out| {
            room(out, frame.room);
            bytes(out, 3, &frame.session.0);
            uint(out, 4, frame.attachment.0);
            bytes(out, 5, frame.owner.as_bytes());
            uint(out, 6, frame.sequence.0);
            uint(out, 7, frame.acknowledged.0);
        }),
    }
}

fn operation(out: &mut Vec<u8>, operation: &Operation) {
    let expected = estimate_encoded_operation_bytes(operation);
    match operation {
        Operation::CreateRoom(CreateRoom { slot, project, room, metadata, annotations }) => {
            nested(out, 10, expected, |out| {
                uint(out, 1, u64::from(slot.0));
                bytes(out, 2, project.as_bytes());
                bytes(out, 3, room.as_bytes());
                labels(out, 4, metadata);
                labels(out, 5, annotations);
            })
        }
        Operation::UpdateRoom(UpdateRoom { room: uid, metadata, annotations, retention: kept, expected_etag }) => {
            nested(out, 11, expected, |out| {
                room(out, *uid);
                metadata.iter().for_each(|entries| labels(out, 3, entries));
                annotations.iter().for_each(|entries| labels(out, 4, entries));
                encode_optional_uint(out, 5, *expected_etag);
                kept.iter().for_each(|kept| retention(out, kept));
            });
        }
        Operation::DeleteRoom(DeleteRoom { room: uid, expected_etag, tokens_end, trash, ignores_lock }) => {
            nested(out, 12, expected, |out| {
                room(out, *uid);
                encode_optional_uint(out, 3, *expected_etag);
                encode_optional_uint(out, 4, tokens_end.map(|time| time.0));
                if let Some(terms) = trash {
                    prost::encoding::message::encode(5, &super::rare::trash::terms_to_message(terms), out);
                }
                flag(out, 6, *ignores_lock);
            })
        }
        Operation::AttachSession(AttachSession { room: uid, session, owner, presented, issued, unacknowledged }) => {
            nested(out, 13, expected, |out| {
                room(out, *uid);
                bytes(out, 3, &session.0);
                bytes(out, 4, owner.as_bytes());
                uint(out, 5, presented.0);
                uint(out, 6, issued.0);
                flag(out, 7, *unacknowledged);
            });
        }
        Operation::SendItems(SendItems { room: uid, queue, create, sender, items, options }) => {
            nested(out, 14, expected, |out| {
                send(out, *uid, queue, *create, sender, items);
                options.iter().for_each(|(index, options)| queues::item_options(out, *index, options));
            });
        }
        Operation::MergedSends(MergedSends { room, queue, create, sender, items }) => {
            nested(out, 34, expected, |out| send(out, *room, queue, *create, sender, items));
        }
        Operation::LeaseItems(LeaseItems {
            room: uid,
            queue,
            create,
            max_items,
            lease_ms,
            consumer,
            receiver: by,
            again,
            take,
            window,
        }) => {
            nested(out, 15, expected, |out| {
                room(out, *uid);
                bytes(out, 3, queue.as_bytes());
                flag(out, 4, *create);
                uint(out, 5, u64::from(*max_items));
                uint(out, 6, *lease_ms);
                bytes(out, 7, consumer.as_bytes());
                receiver(out, by);
                flag(out, 10, *again);
                flag(out, 11, *take);
                uint(out, 12, u64::from(*window));
            });
        }
        Operation::AckDeliveries(AckDeliveries { room: uid, queue, deliveries }) => nested(out, 16, expected, |out| {
            room(out, *uid);
            bytes(out, 3, queue.as_bytes());
            deliveries.iter().for_each(|delivery| acked(out, *delivery));
        }),
        Operation::NackDeliveries(_) | Operation::ExtendLeases(_) | Operation::ConfigureQueue(_) => {
            queues::operation(out, operation, expected)
        }
        Operation::PushUpdate(PushUpdate { room: uid, path, create, author, clocks: known, update }) => {
            nested(out, 19, expected, |out| {
                room(out, *uid);
                bytes(out, 3, path.as_bytes());
                flag(out, 4, *create);
                bytes(out, 5, author.as_bytes());
                clocks(out, 6, known);
                bytes(out, 9, update);
            });
        }
        Operation::PostMessage(PostMessage { room: uid, sender, message }) => nested(out, 22, expected, |out| {
            room(out, *uid);
            bytes(out, 3, sender.as_bytes());
            bytes(out, 4, message);
        }),
        Operation::Commit(commit) => nested(out, 40, expected, |out| commit::fields(out, commit)),
        Operation::Conditional(Conditional { etag, operation: then }) => nested(out, 180, expected, |out| {
            uint(out, 1, etag.0);
            nested(out, 2, expected, |out| self::operation(out, then));
        }),
        Operation::Advance(Advance { limit }) => nested(out, 17, 0, |out| uint(out, 1, u64::from(*limit))),
        rare::any_operation!() => rare::encode(out, operation),
    }
}

fn send(out: &mut Vec<u8>, to: RoomUid, queue: &QueueName, create: bool, sender: &ParticipantName, items: &[Bytes]) {
    room(out, to);
    bytes(out, 3, queue.as_bytes());
    flag(out, 4, create);
    bytes(out, 5, sender.as_bytes());
    items.iter().for_each(|item| element(out, 6, item));
}

fn room(out: &mut Vec<u8>, room: RoomUid) {
    uint(out, 1, u64::from(room.slot.0));
    uint(out, 2, room.number.0);
}

fn receiver(out: &mut Vec<u8>, receiver: &Receiver) {
    match receiver {
        Receiver::Unnamed => {}
        Receiver::Session { session, sequence } => nested(out, 8, 0, |out| {
            bytes(out, 1, &session.0);
            uint(out, 2, sequence.0);
        }),
        Receiver::Request { participant, request_id } => nested(out, 9, 0, |out| {
            bytes(out, 1, participant.as_bytes());
            bytes(out, 2, request_id);
        }),
        Receiver::Consumer { participant } => nested(out, 13, 0, |out| bytes(out, 1, participant.as_bytes())),
    }
}

fn acked(out: &mut Vec<u8>, delivery: DeliveryId) {
    nested(out, 4, 0, |out| {
        uint(out, 1, delivery.item);
        uint(out, 2, u64::from(delivery.attempt));
    });
}

fn retention(out: &mut Vec<u8>, retention: &MessageRetention) {
    nested(out, 6, 0, |out| {
        uint(out, 1, retention.max_messages);
        uint(out, 2, retention.max_bytes);
        encode_optional_uint(out, 3, retention.max_age_ms);
    });
}

/// Writes the Yjs clocks of an update as three consecutive protobuf fields, starting at number `field`. The fields are
/// the clocks that the update adds, the clocks that it depends on, and a flag for whether it deletes content. In
/// `PushUpdateOperation` these are fields 6 to 8.
fn clocks(out: &mut Vec<u8>, field: u32, clocks: &UpdateClocks) {
    if !clocks.added.is_empty() {
        nested(out, field, estimate_added_clocks_size(clocks), |out| {
            for added in &clocks.added {
                encode_varint(added.client.0, out);
                encode_varint(added.from, out);
                encode_varint(added.to - added.from, out);
            }
        });
    }
    if !clocks.required.is_empty() {
        nested(out, field + 1, estimate_required_clocks_size(clocks), |out| {
            for required in &clocks.required {
                encode_varint(required.client.0, out);
                encode_varint(required.clock, out);
            }
        });
    }
    flag(out, field + 2, clocks.deletes);
}

/// Estimates the encoded size of the clock ranges that a Yjs update adds to its document. Assumes 32-bit Yjs client ids
/// and small clock values.
fn estimate_added_clocks_size(clocks: &UpdateClocks) -> usize {
    clocks.added.len() * 9
}

fn estimate_required_clocks_size(clocks: &UpdateClocks) -> usize {
    clocks.required.len() * 8
}

fn labels(out: &mut Vec<u8>, field: u32, entries: &BTreeMap<String, String>) {
    nested(out, field, 0, |out| {
        for (key, value) in entries {
            nested(out, 1, 0, |out| {
                bytes(out, 1, key.as_bytes());
                bytes(out, 2, value.as_bytes());
            });
        }
    });
}

const VARINT: u32 = 0;
const LENGTH_DELIMITED: u32 = 2;

fn uint(out: &mut Vec<u8>, field: u32, value: u64) {
    if value != 0 {
        encode_optional_uint(out, field, Some(value));
    }
}

fn encode_optional_uint(out: &mut Vec<u8>, field: u32, value: Option<u64>) {
    if let Some(value) = value {
        encode_varint(u64::from(field << 3 | VARINT), out);
        encode_varint(value, out);
    }
}

fn flag(out: &mut Vec<u8>, field: u32, value: bool) {
    uint(out, field, u64::from(value));
}

fn bytes(out: &mut Vec<u8>, field: u32, value: &[u8]) {
    if !value.is_empty() {
        element(out, field, value);
    }
}

/// Writes one element of a repeated field, even if the element is empty.
fn element(out: &mut Vec<u8>, field: u32, value: &[u8]) {
    encode_varint(u64::from(field << 3 | LENGTH_DELIMITED), out);
    encode_varint(value.len() as u64, out);
    out.extend_from_slice(value);
}

/// Writes a nested protobuf message whose size is estimated as `expected`. Reserves space for the length prefix, writes
/// the content, and fills in the length. If the real length needs a prefix of a different size, moves the content by a
/// byte or two.
fn nested(out: &mut Vec<u8>, field: u32, expected: usize, content: impl FnOnce(&mut Vec<u8>)) {
    encode_varint(u64::from(field << 3 | LENGTH_DELIMITED), out);
    let kept = encoded_len_varint(expected as u64);
    let at = out.len();
    out.resize(at + kept, 0);
    content(out);
    let length = (out.len() - at - kept) as u64;
    let needed = encoded_len_varint(length);
    if needed != kept {
        let end = out.len();
        out.resize(end.max(end + needed - kept), 0);
        out.copy_within(at + kept..end, at + needed);
        out.truncate(end + needed - kept);
    }
    encode_varint(length, &mut &mut out[at..at + needed]);
}
