//! Invalid requests to `StateService` with one mistake each, used both as calls and as session frames. None of the
//! requests needs or creates a key-value entry. Requests that are invalid only in a certain state of the room are in
//! [`crate::bad_input::scenarios`].

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_proto::methods::Framed;
use conclave_proto::v1::entry_condition::Kind as Condition;
use conclave_proto::v1::{
    AddToEntryRequest, DeleteEntryRequest, DescribeStateRequest, EntryCondition, ErrorReason as Reason,
    GetEntryRequest, ListEntriesRequest, ListEntryChangesRequest, PutEntryRequest, StateLimits, UnchangedPrefix,
    UpdateStateLimitsRequest, WatchEntriesRequest,
};
use conclave_types::limits::{MAX_ENTRY_BYTES, MAX_LABEL_KEY_BYTES, MAX_LABEL_VALUE_BYTES, MAX_LABELS};
use prost_types::Duration;
use tonic::Code;

use super::from_frame::unary;
use super::queues::Mistake;
use super::{Call, bytes, call};
use crate::bad_input::expected::{Expected, ahead, invalid, invalid_name_error, refused, too_large};
use crate::bad_input::place::{DOCUMENT, ROOM};

pub const WATCH_ENTRIES: &str = "StateService/WatchEntries";
pub const MAX_KEY_BYTES: usize = 512;
pub const DAY_SECONDS: i64 = 24 * 60 * 60;

const FUTURE_REVISION: u64 = 1 << 40;

/// An invalid watch request with its name and expected error. The error is the same for a `WatchEntries` stream and for
/// a subscription in a session.
pub type WatchMistake = (&'static str, WatchEntriesRequest, Expected);

pub fn table() -> Vec<Call> {
    let no_room = || refused(Code::NotFound, Reason::RoomNotFound);
    let long_id = PutEntryRequest { request_id: "i".repeat(65), ..put(ROOM, "key", "") };
    let only_as_calls = [
        mistake("put in an unknown room", put("rooms/nowhere", "key", ""), no_room()),
        mistake("list the entries of an unknown room", list("rooms/nowhere", ""), no_room()),
        mistake("a put with a request id of 65 bytes", long_id, too_large("request_id", 64, 65)),
    ];
    let mut all: Vec<Call> = mistakes().into_iter().chain(only_as_calls).map(unary_call_for_invalid_request).collect();
    all.extend(
        invalid_watch_requests().into_iter().map(|(name, watch, expected)| call(name, WATCH_ENTRIES, watch, expected)),
    );
    all.push(call("watch the entries of an unknown room", WATCH_ENTRIES, watch("rooms/nowhere", "", ""), no_room()));
    all
}

pub fn mistakes() -> Vec<Mistake> {
    [keys(), contents(), invalid_ttl_cases(), conditions(), reads(), limits()].concat()
}

pub fn invalid_watch_requests() -> Vec<WatchMistake> {
    let after = |after_revision| WatchEntriesRequest { after_revision, ..watch(ROOM, "", "") };
    let long = "k".repeat(MAX_KEY_BYTES + 1);
    vec![
        ("watch entries from a future revision", after(FUTURE_REVISION), ahead(FUTURE_REVISION)),
        ("watch entries from the highest revision", after(u64::MAX), ahead(u64::MAX)),
        ("watch both a prefix and a key", watch(ROOM, "game/", "game/phase"), invalid("key")),
        ("watch a key with a control character", watch(ROOM, "", "a\nb"), invalid_name_error("key")),
        ("watch a key of 513 bytes", watch(ROOM, "", &long), invalid_name_error("key")),
        ("watch a prefix with a control character", watch(ROOM, "a\nb", ""), invalid_name_error("prefix")),
        ("watch a prefix of 513 bytes", watch(ROOM, &long, ""), invalid_name_error("prefix")),
    ]
}

fn keys() -> Vec<Mistake> {
    let bad_keys = [
        ("an empty key", String::new()),
        ("a key with a newline", "a\nb".to_owned()),
        ("a key with a zero byte", "a\0b".to_owned()),
        ("a key with a control character beyond ASCII", "a\u{85}b".to_owned()),
        ("a key of 513 bytes", "k".repeat(MAX_KEY_BYTES + 1)),
        ("a key of 257 two-byte characters", "ä".repeat(MAX_KEY_BYTES / 2 + 1)),
    ];
    let mut all = Vec::new();
    for (name, key) in bad_keys {
        let bodies = [
            put(ROOM, &key, "").into_body(),
            add(ROOM, &key, 1).into_body(),
            delete(ROOM, &key).into_body(),
            get(ROOM, &key).into_body(),
        ];
        all.extend(bodies.map(|body| (name, body, invalid_name_error("key"))));
    }
    let get_named = |name: &str| GetEntryRequest { name: name.into(), ..Default::default() };
    all.extend([
        mistake("get an entry whose name has no key", get_named("rooms/here/state"), invalid_name_error("resource")),
        mistake("get a document as an entry", get_named(DOCUMENT), invalid_name_error("resource")),
        mistake(
            "list entries with an entry as parent",
            list("rooms/here/state/game", ""),
            invalid_name_error("resource"),
        ),
    ]);
    all
}

fn contents() -> Vec<Mistake> {
    let with_headers = |count: usize, key_bytes: usize, value_bytes: usize| {
        let headers = (0..count).map(|number| (format!("{number:0key_bytes$}"), "v".repeat(value_bytes))).collect();
        PutEntryRequest { headers, ..put(ROOM, "key", "") }
    };
    let unnamed_header = PutEntryRequest { headers: BTreeMap::from([Default::default()]), ..put(ROOM, "key", "") };
    let large = put(ROOM, "key", vec![0; MAX_ENTRY_BYTES + 1]);
    let (key, value) = (MAX_LABEL_KEY_BYTES, MAX_LABEL_VALUE_BYTES);
    vec![
        mistake("a value over 256 KiB", large, too_large("value", MAX_ENTRY_BYTES, MAX_ENTRY_BYTES + 1)),
        mistake("an entry with 65 headers", with_headers(65, 3, 1), too_large("headers", MAX_LABELS, 65)),
        mistake("an entry's header without a key", unnamed_header, invalid("headers")),
        mistake("an entry's header with a long key", with_headers(1, key + 1, 1), too_large("headers", key, key + 1)),
        mistake(
            "an entry's header with a long value",
            with_headers(1, 1, value + 1),
            too_large("headers", value, value + 1),
        ),
        mistake(
            "an entry's headers over 16 KiB",
            with_headers(5, 1, value),
            too_large("headers", 16 << 10, 5 * (value + 1)),
        ),
    ]
}

fn invalid_ttl_cases() -> Vec<Mistake> {
    let rows = [
        ("a time to live of zero", 0, 0),
        ("a negative time to live", -1, 0),
        ("a time to live of minus one nanosecond", 0, -1),
        ("a time to live just over 366 days", 366 * DAY_SECONDS, 1),
        ("a time to live of a century", 36_525 * DAY_SECONDS, 0),
        ("the longest duration as a time to live", i64::MAX, 0),
    ];
    let put_and_add = |(name, seconds, nanos)| {
        let ttl = Some(Duration { seconds, nanos });
        [
            mistake(name, PutEntryRequest { ttl, ..put(ROOM, "key", "") }, invalid("ttl")),
            mistake(name, AddToEntryRequest { ttl, ..add(ROOM, "key", 1) }, invalid("ttl")),
        ]
    };
    rows.into_iter().flat_map(put_and_add).collect()
}

fn conditions() -> Vec<Mistake> {
    let failed = refused(Code::Aborted, Reason::ConditionFailed).with("field", "condition").with("revision", 0);
    let rows = [
        ("an empty condition", EntryCondition { kind: None }, invalid("condition")),
        ("a condition on an absent entry's revision", EntryCondition { kind: Some(Condition::Revision(7)) }, failed),
        ("a condition's prefix with a newline", unchanged("a\nb", 1), invalid_name_error("condition.unchanged.prefix")),
        (
            "a condition since a future revision",
            unchanged("game/", FUTURE_REVISION),
            invalid("condition.unchanged.since_revision"),
        ),
    ];
    let mut all = Vec::new();
    for (name, condition, expected) in rows {
        let condition = Some(condition);
        let bodies = [
            PutEntryRequest { condition: condition.clone(), ..put(ROOM, "key", "") }.into_body(),
            AddToEntryRequest { condition: condition.clone(), ..add(ROOM, "key", 1) }.into_body(),
            DeleteEntryRequest { condition, ..delete(ROOM, "key") }.into_body(),
        ];
        all.extend(bodies.map(|body| (name, body, expected.clone())));
    }
    all
}

fn reads() -> Vec<Mistake> {
    let (entries, changes) = (|| list(ROOM, ""), || history(ROOM, "", ""));
    let entries_page = |token: &str| ListEntriesRequest { page_token: token.into(), ..entries() };
    let changes_page = |token: &str| ListEntryChangesRequest { page_token: token.into(), ..changes() };
    let future = ListEntryChangesRequest { after_revision: FUTURE_REVISION, ..changes() };
    let not_found = refused(Code::NotFound, Reason::EntryNotFound).telling("revision");
    let (consistency, page_size) = (99, 1_001);
    vec![
        mistake("get an absent entry", get(ROOM, "key"), not_found),
        mistake("list a prefix with a newline", list(ROOM, "a\nb"), invalid_name_error("prefix")),
        mistake("list a prefix of 513 bytes", list(ROOM, &"k".repeat(MAX_KEY_BYTES + 1)), invalid_name_error("prefix")),
        mistake("a page of 1,001 entries", ListEntriesRequest { page_size, ..entries() }, invalid("page_size")),
        mistake("an invented page token of entries", entries_page("yesterday"), invalid("page_token")),
        mistake("a page token of changes for entries", entries_page("7"), invalid("page_token")),
        mistake("a page token of entries that is cut off", entries_page("7.false."), invalid("page_token")),
        mistake("the history of both a prefix and a key", history(ROOM, "game/", "game/phase"), invalid("key")),
        mistake("the history of a key with a newline", history(ROOM, "", "a\nb"), invalid_name_error("key")),
        mistake("the history of a prefix with a newline", history(ROOM, "a\nb", ""), invalid_name_error("prefix")),
        mistake("the history after a future revision", future, ahead(FUTURE_REVISION)),
        mistake("a page of 1,001 changes", ListEntryChangesRequest { page_size, ..changes() }, invalid("page_size")),
        mistake("an invented page token of changes", changes_page("yesterday"), invalid("page_token")),
        mistake("a page token of entries for changes", changes_page("7.false.key"), invalid("page_token")),
        mistake(
            "get an entry with an unknown consistency",
            GetEntryRequest { consistency, ..get(ROOM, "key") },
            invalid("consistency"),
        ),
        mistake(
            "list entries with an unknown consistency",
            ListEntriesRequest { consistency, ..entries() },
            invalid("consistency"),
        ),
        mistake(
            "describe the state with an unknown consistency",
            DescribeStateRequest { parent: ROOM.into(), consistency },
            invalid("consistency"),
        ),
    ]
}

fn limits() -> Vec<Mistake> {
    let none = StateLimits::default();
    let (under_one_mib, over_16_gib) = ((1 << 20) - 1, (16 << 30) + 1);
    let rows = [
        ("a limit over 10,000,000 entries", StateLimits { max_entries: 10_000_001, ..none }, "limits.max_entries"),
        ("a limit under 1 MiB of entries", StateLimits { max_bytes: under_one_mib, ..none }, "limits.max_bytes"),
        ("a limit over 16 GiB of entries", StateLimits { max_bytes: over_16_gib, ..none }, "limits.max_bytes"),
        ("a limit over 100,000 changes", StateLimits { max_changes: 100_001, ..none }, "limits.max_changes"),
        (
            "a limit under 1 MiB of changes",
            StateLimits { max_change_bytes: under_one_mib, ..none },
            "limits.max_change_bytes",
        ),
        (
            "a limit over 16 GiB of changes",
            StateLimits { max_change_bytes: over_16_gib, ..none },
            "limits.max_change_bytes",
        ),
    ];
    let mut all =
        Vec::from(rows.map(|(name, limits, field)| mistake(name, update_limits(ROOM, limits), invalid(field))));
    let without_limits = UpdateStateLimitsRequest { parent: ROOM.into(), ..Default::default() };
    all.push(mistake("an update of the state's limits without limits", without_limits, invalid("limits")));
    all
}

pub fn mistake(name: &'static str, request: impl Framed, expected: Expected) -> Mistake {
    (name, request.into_body(), expected)
}

pub fn unary_call_for_invalid_request((name, body, expected): Mistake) -> Call {
    let (method, request) = unary(body);
    bytes(name, method, vec![request], expected)
}

pub fn put(room: &str, key: &str, value: impl Into<Bytes>) -> PutEntryRequest {
    PutEntryRequest { name: entry_name(room, key), value: value.into(), ..Default::default() }
}

pub fn add(room: &str, key: &str, delta: i64) -> AddToEntryRequest {
    AddToEntryRequest { name: entry_name(room, key), delta, ..Default::default() }
}

pub fn delete(room: &str, key: &str) -> DeleteEntryRequest {
    DeleteEntryRequest { name: entry_name(room, key), ..Default::default() }
}

pub fn get(room: &str, key: &str) -> GetEntryRequest {
    GetEntryRequest { name: entry_name(room, key), ..Default::default() }
}

pub fn list(room: &str, prefix: &str) -> ListEntriesRequest {
    ListEntriesRequest { parent: room.into(), prefix: prefix.into(), ..Default::default() }
}

pub fn history(room: &str, prefix: &str, key: &str) -> ListEntryChangesRequest {
    ListEntryChangesRequest { parent: room.into(), prefix: prefix.into(), key: key.into(), ..Default::default() }
}

pub fn watch(room: &str, prefix: &str, key: &str) -> WatchEntriesRequest {
    WatchEntriesRequest { parent: room.into(), prefix: prefix.into(), key: key.into(), ..Default::default() }
}

pub fn update_limits(room: &str, limits: StateLimits) -> UpdateStateLimitsRequest {
    UpdateStateLimitsRequest { parent: room.into(), limits: Some(limits), ..Default::default() }
}

pub fn unchanged(prefix: &str, since_revision: u64) -> EntryCondition {
    EntryCondition { kind: Some(Condition::Unchanged(UnchangedPrefix { prefix: prefix.into(), since_revision })) }
}

fn entry_name(room: &str, key: &str) -> String {
    format!("{room}/state/{key}")
}
