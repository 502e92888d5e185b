//! Requests to `StateService` that the token does not allow, used both as calls and as session frames.

use conclave_auth::{AccessibleRooms, GrantedPath, PathRights, Rights};
use conclave_proto::v1::{DescribeStateRequest, GetEntryRequest, PutEntryRequest, RequestProgressRequest, StateLimits};

use super::queues::Mistake;
use super::scopes::{everything, without};
use super::state::{
    WATCH_ENTRIES, WatchMistake, add, as_call, delete, get, history, list, mistake, put, unchanged, update_limits,
    watch,
};
use super::{As, Call, call};
use crate::expected::{Expected, needs};
use crate::place::{Fixture, ROOM};

pub fn table(place: &Fixture) -> Vec<Call> {
    let bearer = |rights| {
        let token = place.token("guest", AccessibleRooms::All, rights).expect("a token is made");
        As::Authorization(format!("Bearer {token}"))
    };
    let calls = denied_requests().into_iter().map(|(rights, mistake)| as_call(mistake).by(bearer(rights)));
    let watches = denied_watches()
        .into_iter()
        .map(|(rights, (name, watch, expected))| call(name, WATCH_ENTRIES, watch, expected).by(bearer(rights)));
    calls.chain(watches).collect()
}

/// Returns unary requests, each with permissions that do not allow it.
pub fn denied_requests() -> Vec<(Rights, Mistake)> {
    let describe = DescribeStateRequest { parent: ROOM.into(), ..Default::default() };
    let without_scope = [
        mistake("put without the scope", put(ROOM, "key", ""), needs_write()),
        mistake("add without the scope", add(ROOM, "key", 1), needs_write()),
        mistake("delete an entry without the scope", delete(ROOM, "key"), needs_write()),
        mistake("get an entry without the scope", get(ROOM, "key"), needs_read("name")),
        mistake("list entries without the scope", list(ROOM, ""), needs_read("prefix")),
        mistake("list changes without the scope", history(ROOM, "", ""), needs_read("prefix")),
        mistake("request progress without the scope", RequestProgressRequest { parent: ROOM.into() }, needs("state")),
        mistake("describe the state without the scope", describe, needs("state")),
    ];
    let for_update = GetEntryRequest { for_update: true, ..get(ROOM, "config/size") };
    let conditional = PutEntryRequest { condition: Some(unchanged("secrets/", 1)), ..put(ROOM, "locks/a", "") };
    let outside_scope = [
        mistake("put a read-only key", put(ROOM, "config/size", ""), needs_write()),
        mistake("get a read-only key for update", for_update, needs_write()),
        mistake("put a key outside the scope", put(ROOM, "secrets/a", ""), needs_write()),
        mistake("get a key outside the scope", get(ROOM, "secrets/a"), needs_read("name")),
        mistake("list a prefix outside the scope", list(ROOM, "secrets/"), needs_read("prefix")),
        mistake("list a prefix wider than the scope", list(ROOM, "config"), needs_read("prefix")),
        mistake("the history of a prefix outside the scope", history(ROOM, "secrets/", ""), needs_read("prefix")),
        mistake("the history of a key outside the scope", history(ROOM, "", "secrets/a"), needs_read("key")),
        mistake("a condition on a prefix outside the scope", conditional, needs_read("condition.unchanged.prefix")),
    ];
    let update = update_limits(ROOM, StateLimits::default());
    let mut all = Vec::from(without_scope.map(|mistake| (without("state"), mistake)));
    all.extend(outside_scope.map(|mistake| (rights_for_two_prefixes(), mistake)));
    all.push((
        without("rooms.write"),
        mistake("update the state's limits without the scope", update, needs("rooms.write")),
    ));
    all
}

/// Returns watch requests, each paired with permissions under which the request must be denied.
pub fn denied_watches() -> Vec<(Rights, WatchMistake)> {
    let outside_scope = [
        ("watch a prefix outside the scope", watch(ROOM, "secrets/", ""), needs_read("prefix")),
        ("watch all keys with a scope for some", watch(ROOM, "", ""), needs_read("prefix")),
        ("watch a key outside the scope", watch(ROOM, "", "secrets/a"), needs_read("key")),
    ];
    let mut all = Vec::from(outside_scope.map(|mistake| (rights_for_two_prefixes(), mistake)));
    all.push((without("state"), ("watch entries without the scope", watch(ROOM, "", ""), needs_read("prefix"))));
    all
}

/// Returns every permission, but `state` only to read under `config/` and to write under `locks/`.
fn rights_for_two_prefixes() -> Rights {
    let granted = |path: &str, read_only| GrantedPath { pattern: path.into(), read_only };
    Rights { state: PathRights::Paths(vec![granted("config/*", true), granted("locks/*", false)]), ..everything() }
}

fn needs_read(field: &str) -> Expected {
    needs("state").with("field", field)
}

fn needs_write() -> Expected {
    needs("state, not read-only").with("field", "name")
}
