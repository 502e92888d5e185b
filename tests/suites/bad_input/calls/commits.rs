//! Invalid commits with one mistake each. [`crate::bad_input::scenarios`] sends the [`mistakes`] as calls and as session frames,
//! and then checks that the room is unchanged.

use bytes::Bytes;
use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    AddToEntryRequest, CommitCondition, CommitRequest, CommitWrite, CurrentDelivery, DeleteEntryRequest, DeliveryId,
    DocumentRevision, EntryRevision, ErrorReason as Reason, PostMessageRequest, PushUpdateRequest, PutEntryRequest,
    SendItemsRequest, UnchangedPrefix,
};
use conclave_types::limits::{
    MAX_BATCH_ITEMS, MAX_COMMIT_BYTES, MAX_COMMIT_CONDITIONS, MAX_COMMIT_NACKS, MAX_COMMIT_RECORDS, MAX_COMMIT_WRITES,
    MAX_ENTRY_BYTES,
};
use prost::Message;
use tonic::Code;

use super::documents::push;
use super::messages::{message, post};
use super::queues::nack;
use super::state::{add, delete, put};
use super::{Call, ack, call, send};
use crate::bad_input::expected::{
    Expected, invalid, invalid_name_error, invalid_yjs_update, missing_dependencies_error, other_room_error, refused,
    too_large,
};
use crate::bad_input::place::{OTHER_ROOM, QUEUE, ROOM};
use crate::bad_input::updates;

pub const COMMIT: &str = "RoomService/Commit";
/// The room to which the invalid commits of [`mistakes`] are sent. No other case uses it.
pub const COMMIT_ROOM: &str = "rooms/commits";
/// A queue of [`COMMIT_ROOM`] that holds one item, which is never received.
pub const JOBS: &str = "queues/jobs";
const NOTES: &str = "documents/notes";

/// An invalid commit with its description and its error.
pub type CommitMistake = (&'static str, CommitRequest, Expected);

/// Returns commits that are invalid because of their `parent` or request id, and not because of a condition or write.
pub fn table() -> Vec<Call> {
    let in_room = |room| commit(room, [], [valid_write()]);
    let long_id = CommitRequest { request_id: "i".repeat(65), ..in_room(ROOM) };
    let no_room = refused(Code::NotFound, Reason::RoomNotFound);
    vec![
        call("a commit in an unknown room", COMMIT, in_room("rooms/nowhere"), no_room),
        call("a commit with a queue as parent", COMMIT, in_room(QUEUE), invalid_name_error("resource")),
        call("a commit with a request id of 65 bytes", COMMIT, long_id, too_large("request_id", 64, 65)),
    ]
}

pub fn mistakes() -> Vec<CommitMistake> {
    [limits(), conditions(), names(), commits_naming_another_room(), commits_with_forbidden_fields(), contents()]
        .concat()
}

fn limits() -> Vec<CommitMistake> {
    let of_writes = |writes: Vec<Write>| commit(COMMIT_ROOM, [], writes);
    let over = |field, limit, actual, index: usize| too_large(field, limit, actual).with("index", index);
    let (writes, conditions) = (MAX_COMMIT_WRITES, MAX_COMMIT_CONDITIONS);
    let many_conditions = commit(COMMIT_ROOM, vec![valid_condition(); conditions + 1], [valid_write()]);
    let large = of_writes(vec![Write::PutEntry(put(COMMIT_ROOM, "large", vec![0; MAX_COMMIT_BYTES / 3])); 3]);
    let bytes = large.writes.iter().map(Message::encoded_len).sum();
    let full_sends = vec![Write::SendItems(send(JOBS, MAX_BATCH_ITEMS)); MAX_COMMIT_RECORDS / MAX_BATCH_ITEMS];
    let too_many_records = |index| over("writes", MAX_COMMIT_RECORDS, MAX_COMMIT_RECORDS + 1, index);
    let nacks = |count| Write::NackDeliveries(nack(JOBS, &vec![(1, 1); count]));
    vec![
        ("no writes", commit(COMMIT_ROOM, [valid_condition()], []), invalid("writes")),
        ("129 writes", of_writes(vec![valid_write(); writes + 1]), over("writes", writes, writes + 1, writes)),
        ("129 conditions", many_conditions, over("conditions", conditions, conditions + 1, conditions)),
        ("over 512 KiB", large, over("writes", MAX_COMMIT_BYTES, bytes, 2)),
        ("1,024 items and a put", of_writes([full_sends.clone(), vec![valid_write()]].concat()), too_many_records(8)),
        ("a condition and 1,024 items", commit(COMMIT_ROOM, [valid_condition()], full_sends), too_many_records(7)),
        (
            "129 nacked deliveries",
            of_writes(vec![valid_write(), nacks(MAX_COMMIT_NACKS), nacks(1)]),
            over("writes", MAX_COMMIT_NACKS, MAX_COMMIT_NACKS + 1, 2),
        ),
    ]
}

fn conditions() -> Vec<CommitMistake> {
    let unknown = || refused(Code::InvalidArgument, Reason::DeliveryUnknown);
    let no_queue = refused(Code::NotFound, Reason::QueueNotFound);
    let without_id = Condition::Delivery(CurrentDelivery { parent: JOBS.into(), id: None });
    let future = Condition::Unchanged(UnchangedPrefix { prefix: String::new(), since_revision: 1 << 40 });
    let mut empty = commit(COMMIT_ROOM, [valid_condition()], [valid_write()]);
    empty.conditions.push(CommitCondition::default());
    vec![
        ("an empty condition", empty, invalid("conditions[1].kind").with("index", 1)),
        commit_with_invalid_condition(
            "a delivery of an item that was never sent",
            delivery(JOBS, 99),
            "delivery.id",
            |_| unknown(),
        ),
        commit_with_invalid_condition(
            "a delivery of an item that was never received",
            delivery(JOBS, 1),
            "delivery.id",
            |_| unknown(),
        ),
        commit_with_invalid_condition(
            "a delivery of an unknown queue",
            delivery("queues/nothing", 1),
            "delivery",
            |_| no_queue,
        ),
        commit_with_invalid_condition("a delivery without an id", without_id, "delivery.id", invalid),
        commit_with_invalid_condition(
            "a prefix unchanged since a future revision",
            future,
            "unchanged.since_revision",
            invalid,
        ),
        commit_with_invalid_condition("an empty etag", Condition::Etag(String::new()), "etag", invalid),
        commit_with_invalid_condition("a malformed etag", Condition::Etag("yesterday".into()), "etag", invalid),
    ]
}

fn names() -> Vec<CommitMistake> {
    let bad_name = invalid_name_error;
    let prefix = Condition::Unchanged(UnchangedPrefix { prefix: "a\nb".into(), since_revision: 1 });
    let update = Write::PushUpdate(push("documents/", updates::letter(9)));
    let to_queue = Write::PostMessage(post(JOBS, message("bad")));
    vec![
        commit_with_invalid_condition("a condition on a key without `state/`", entry("phase"), "entry.name", bad_name),
        commit_with_invalid_condition("a condition on a prefix with a newline", prefix, "unchanged.prefix", bad_name),
        commit_with_invalid_condition(
            "a condition on a delivery without a queue",
            delivery("", 1),
            "delivery.parent",
            bad_name,
        ),
        commit_with_invalid_condition(
            "a condition on a queue as a document",
            document(JOBS),
            "document.name",
            bad_name,
        ),
        bad_write("a put without a name", put_entry_write(""), "put_entry.name", bad_name),
        bad_write("a put to a key with a newline", put_entry_write("state/a\nb"), "put_entry.name", bad_name),
        bad_write("a put to a document", put_entry_write(NOTES), "put_entry.name", bad_name),
        bad_write(
            "a put in a room with a bad name",
            put_entry_write("rooms/Here/state/key"),
            "put_entry.name",
            bad_name,
        ),
        bad_write("a send to a bad name", Write::SendItems(send("queues/\n", 1)), "send_items.parent", bad_name),
        bad_write("a post to a queue", to_queue, "post_message.parent", bad_name),
        bad_write("an update of an empty path", update, "push_update.name", bad_name),
    ]
}

fn commits_naming_another_room() -> Vec<CommitMistake> {
    let other = |_: &str| other_room_error();
    let [key, jobs, notes] = ["state/key", JOBS, NOTES].map(|name| format!("{OTHER_ROOM}/{name}"));
    let posted = Write::PostMessage(post(OTHER_ROOM, message("bad")));
    let update = Write::PushUpdate(push(&notes, updates::letter(9)));
    vec![
        commit_with_invalid_condition("a condition on an entry of another room", entry(&key), "entry.name", other),
        commit_with_invalid_condition(
            "a condition on a delivery of another room",
            delivery(&jobs, 1),
            "delivery.parent",
            other,
        ),
        commit_with_invalid_condition(
            "a condition on a document of another room",
            document(&notes),
            "document.name",
            other,
        ),
        bad_write("a put in another room", put_entry_write(&key), "put_entry.name", other),
        bad_write("a send to another room", Write::SendItems(send(&jobs, 1)), "send_items.parent", other),
        bad_write("a post to another room", posted, "post_message.parent", other),
        bad_write("an update in another room", update, "push_update.name", other),
    ]
}

fn commits_with_forbidden_fields() -> Vec<CommitMistake> {
    let (room, id) = (COMMIT_ROOM, || "id".to_owned());
    let with_id = [
        (Write::PutEntry(PutEntryRequest { request_id: id(), ..put(room, "key", "") }), "put_entry"),
        (Write::SendItems(SendItemsRequest { request_id: id(), ..send(JOBS, 1) }), "send_items"),
        (Write::PostMessage(PostMessageRequest { request_id: id(), ..post("", message("bad")) }), "post_message"),
        (Write::PushUpdate(PushUpdateRequest { request_id: id(), ..push(NOTES, updates::letter(9)) }), "push_update"),
    ];
    let with_previous = [
        (Write::PutEntry(PutEntryRequest { return_previous: true, ..put(room, "key", "") }), "put_entry"),
        (Write::AddToEntry(AddToEntryRequest { return_previous: true, ..add(room, "key", 1) }), "add_to_entry"),
        (Write::DeleteEntry(DeleteEntryRequest { return_previous: true, ..delete(room, "key") }), "delete_entry"),
    ];
    let rows = |name, field: &str, writes: &[(Write, &str)]| -> Vec<CommitMistake> {
        writes.iter().map(|(write, kind)| bad_write(name, write.clone(), &format!("{kind}.{field}"), invalid)).collect()
    };
    let mut all = rows("a write with a request id", "request_id", &with_id);
    all.extend(rows("a write that asks for the previous entry", "return_previous", &with_previous));
    all
}

fn contents() -> Vec<CommitMistake> {
    let update = |update: Bytes| Write::PushUpdate(push(NOTES, update));
    let (garbage, orphan) = (update(vec![0xff; 40].into()), update(updates::orphan(9, 3)));
    let large = Write::PutEntry(put(COMMIT_ROOM, "key", vec![0; MAX_ENTRY_BYTES + 1]));
    let over_limit = |field: &str| too_large(field, MAX_ENTRY_BYTES, MAX_ENTRY_BYTES + 1);
    let never_sent = Write::AckDeliveries(ack(JOBS, &[(99, 1)]));
    let unknown = |_: &str| refused(Code::InvalidArgument, Reason::DeliveryUnknown);
    let add_to_text = Write::AddToEntry(add(COMMIT_ROOM, "first", 1));
    let no_integer = |_: &str| refused(Code::FailedPrecondition, Reason::NotAnInteger);
    let mut empty = commit(COMMIT_ROOM, [], [valid_write()]);
    empty.writes.push(CommitWrite::default());
    vec![
        ("an empty write", empty, invalid("writes[1].kind").with("index", 1)),
        bad_write("an update of random bytes", garbage, "push_update.update", invalid_yjs_update),
        bad_write("an update with a missing dependency", orphan, "push_update", |_| missing_dependencies_error()),
        bad_write("a value over 256 KiB", large, "put_entry.value", over_limit),
        bad_write("a send of no items", Write::SendItems(send(JOBS, 0)), "send_items.items", invalid),
        bad_write("an acknowledgement of an unknown delivery", never_sent, "ack_deliveries.deliveries[0]", unknown),
        bad_write("an add to the text that the first write put", add_to_text, "add_to_entry.name", no_integer),
    ]
}

pub fn commit(
    room: &str,
    conditions: impl IntoIterator<Item = Condition>,
    writes: impl IntoIterator<Item = Write>,
) -> CommitRequest {
    CommitRequest {
        parent: room.into(),
        conditions: conditions.into_iter().map(|kind| CommitCondition { kind: Some(kind) }).collect(),
        writes: writes.into_iter().map(|kind| CommitWrite { kind: Some(kind) }).collect(),
        request_id: String::new(),
    }
}

/// Builds a commit whose second condition is invalid. The callback `error` builds the expected error from the field's
/// full path, which is `conditions[1].` followed by `field`.
fn commit_with_invalid_condition(
    name: &'static str,
    condition: Condition,
    field: &str,
    error: impl FnOnce(&str) -> Expected,
) -> CommitMistake {
    let field = format!("conditions[1].{field}");
    let expected = error(&field).with("field", field).with("index", 1);
    (name, commit(COMMIT_ROOM, [valid_condition(), condition], [valid_write()]), expected)
}

/// Builds a commit whose second write is invalid. `error` gets the full path of the write's `field`.
fn bad_write(name: &'static str, write: Write, field: &str, error: impl FnOnce(&str) -> Expected) -> CommitMistake {
    let field = format!("writes[1].{field}");
    let expected = error(&field).with("field", field).with("index", 1);
    (name, commit(COMMIT_ROOM, [], [valid_write(), write]), expected)
}

fn valid_condition() -> Condition {
    entry("state/absent")
}

/// Returns a write that would change the room if the commit were applied.
pub fn valid_write() -> Write {
    put_entry_write("state/first")
}

pub fn put_entry_write(name: &str) -> Write {
    Write::PutEntry(PutEntryRequest { name: name.into(), value: "text".into(), ..Default::default() })
}

fn entry(name: &str) -> Condition {
    Condition::Entry(EntryRevision { name: name.into(), revision: 0 })
}

fn document(name: &str) -> Condition {
    Condition::Document(DocumentRevision { name: name.into(), revision: 0 })
}

fn delivery(queue: &str, item: u64) -> Condition {
    Condition::Delivery(CurrentDelivery { parent: queue.into(), id: Some(DeliveryId { item, attempt: 1 }) })
}
