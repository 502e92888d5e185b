//! Defines requests to `StateService` that must be refused because the token lacks the permission. Each is sent both as
//! a call and as a session frame.

use conclave_auth::{AccessibleRooms, GrantedPath, PathRights, Rights};
use conclave_proto::v1::{DescribeStateRequest, GetEntryRequest, PutEntryRequest, RequestProgressRequest, StateLimits};

use super::queues::Mistake;
use super::scopes::{everything, without};
use super::state::{
    WATCH_ENTRIES, WatchMistake, add, delete, get, history, list, mistake, put, unary_call_for_invalid_request,
    unchanged, update_limits, watch,
};
use super::{As, Call, call};
use crate::bad_input::expected::{Expected, needs};
use crate::bad_input::place::{Fixture, ROOM};

pub fn table(place: &Fixture) -> Vec<Call> {
    let bearer = |rights| {
        let token = place.token("guest", AccessibleRooms::All, rights).expect("a token is made");
        As::Authorization(format!("Bearer {token}"))
    };
    let calls = denied_requests()
        .into_iter()
        .map(|(rights, mistake)| unary_call_for_invalid_request(mistake).by(bearer(rights)));
    let watches = watch_requests_lacking_permission()
        .into_iter()
        .map(|(rights, (name, watch, expected))| call(name, WATCH_ENTRIES, watch, expected).by(bearer(rights)));
    calls.chain(watches).collect()
}

/// Returns unary requests, each with permissions that do not allow it.
pub fn denied_requests() -> Vec<(Rights, Mistake)> {
    let describe = DescribeStateRequest { parent: ROOM.into(), ..Default::default() };
    let without_scope = [
        mistake("put without the scope", put(ROOM, "key", ""), missing_write_scope_error()),
        mistake("add without the scope", add(ROOM, "key", 1), missing_write_scope_error()),
        mistake("delete an entry without the scope", delete(ROOM, "key"), missing_write_scope_error()),
        mistake("get an entry without the scope", get(ROOM, "key"), missing_read_scope_error("name")),
        mistake("list entries without the scope", list(ROOM, ""), missing_read_scope_error("prefix")),
        mistake("list changes without the scope", history(ROOM, "", ""), missing_read_scope_error("prefix")),
        mistake("request progress without the scope", RequestProgressRequest { parent: ROOM.into() }, needs("state")),
        mistake("describe the state without the scope", describe, needs("state")),
    ];
    let for_update = GetEntryRequest { for_update: true, ..get(ROOM, "config/size") };
    let conditional = PutEntryRequest { condition: Some(unchanged("secrets/", 1)), ..put(ROOM, "locks/a", "") };
    let outside_scope = [
        mistake("put a read-only key", put(ROOM, "config/size", ""), missing_write_scope_error()),
        mistake("get a read-only key for update", for_update, missing_write_scope_error()),
        mistake("put a key outside the scope", put(ROOM, "secrets/a", ""), missing_write_scope_error()),
        mistake("get a key outside the scope", get(ROOM, "secrets/a"), missing_read_scope_error("name")),
        mistake("list a prefix outside the scope", list(ROOM, "secrets/"), missing_read_scope_error("prefix")),
        mistake("list a prefix wider than the scope", list(ROOM, "config"), missing_read_scope_error("prefix")),
        mistake(
            "the history of a prefix outside the scope",
            history(ROOM, "secrets/", ""),
            missing_read_scope_error("prefix"),
        ),
        mistake(
            "the history of a key outside the scope",
            history(ROOM, "", "secrets/a"),
            missing_read_scope_error("key"),
        ),
        mistake(
            "a condition on a prefix outside the scope",
            conditional,
            missing_read_scope_error("condition.unchanged.prefix"),
        ),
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
pub fn watch_requests_lacking_permission() -> Vec<(Rights, WatchMistake)> {
    let outside_scope = [
        ("watch a prefix outside the scope", watch(ROOM, "secrets/", ""), missing_read_scope_error("prefix")),
        ("watch all keys with a scope for some", watch(ROOM, "", ""), missing_read_scope_error("prefix")),
        ("watch a key outside the scope", watch(ROOM, "", "secrets/a"), missing_read_scope_error("key")),
    ];
    let mut all = Vec::from(outside_scope.map(|mistake| (rights_for_two_prefixes(), mistake)));
    all.push((
        without("state"),
        ("watch entries without the scope", watch(ROOM, "", ""), missing_read_scope_error("prefix")),
    ));
    all
}

/// Returns all permissions, except that `state` is limited to reading keys under `config/`, and to reading and writing
/// keys under `locks/`.
fn rights_for_two_prefixes() -> Rights {
    let granted = |path: &str, read_only| GrantedPath { pattern: path.into(), read_only };
    Rights { state: PathRights::Paths(vec![granted("config/*", true), granted("locks/*", false)]), ..everything() }
}

fn missing_read_scope_error(field: &str) -> Expected {
    needs("state").with("field", field)
}

fn missing_write_scope_error() -> Expected {
    needs("state, not read-only").with("field", "name")
}
