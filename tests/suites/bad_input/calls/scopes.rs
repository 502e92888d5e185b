//! Calls each method with tokens that lack the needed permission (scope). There are three kinds of such tokens: one has
//! no permissions, one has all except the needed one, and one has permissions only for other paths.

use bytes::Bytes;
use conclave_auth::{
    AccessibleRooms, GrantedPath, MessagingRights, PathRights, QueueRights, Queues, Rights, RoomRights, ToolCallRights,
};
use conclave_proto::v1::{OpenDocumentRequest, PushUpdateRequest, Topic};

use super::commits::{COMMIT, commit};
use super::documents::{
    DELETE_DOCUMENT, DESCRIBE, LIST_DOCUMENTS, OPEN, PUSH, RENAME, SEND_AWARENESS, awareness, delete, describe, list,
    open, push, rename,
};
use super::messages::{
    FOLLOW, POST, RECEIVE_EPHEMERAL, SEND_EPHEMERAL, WATCH, ephemeral, follow, listen, message, post, watch,
};
use super::participants::{self, ATTACH, DETACH, LIST_PARTICIPANTS, WATCH_PARTICIPANTS};
use super::queues::{
    CONSUME, call_expecting_missing_scope, consume, gated as gated_queues, move_items_call_without_send_permission,
};
use super::state::{self, WATCH_ENTRIES};
use super::{As, Call, call};
use crate::bad_input::expected::{document_not_found_error, needs};
use crate::bad_input::place::{DOCUMENT, Fixture, QUEUE, ROOM};
use crate::bad_input::updates;

const READ_ONLY: &str = "sync, not read-only";

/// Returns every permission, granted individually instead of through `admin`.
pub fn everything() -> Rights {
    Rights {
        purge: true,
        usage: false,
        admin: false,
        rooms: RoomRights { read: true, write: true, list: true },
        queues: QueueRights {
            submit: Queues::None,
            signal: Queues::None,
            list_only: Queues::None,
            send: Queues::All,
            receive: Queues::All,
            read: Queues::None,
            list: true,
        },
        messaging: MessagingRights { broadcast: true, list: true, send: true, read: true },
        sync: PathRights::All,
        state: PathRights::All,
        files: PathRights::All,
        streams: PathRights::All,
        manage: PathRights::All,
        sql: PathRights::All,
        tables: PathRights::All,
        memory: PathRights::All,
        models: PathRights::All,
        calls: ToolCallRights { call: PathRights::All, serve: true },
        secrets: PathRights::All,
        keys: true,
        mesh: true,
        mesh_watch: true,
    }
}

/// Returns every permission except `scope`.
pub fn without(scope: &str) -> Rights {
    let mut rights = everything();
    match scope {
        "sync" => rights.sync = PathRights::None,
        "state" => rights.state = PathRights::None,
        "rooms.write" => rights.rooms.write = false,
        "messaging.broadcast" => rights.messaging.broadcast = false,
        "messaging.list" => rights.messaging.list = false,
        "messaging.send" => rights.messaging.send = false,
        "messaging.read" => rights.messaging.read = false,
        "queues.list" => rights.queues.list = false,
        "queues.send" => rights.queues.send = Queues::None,
        "queues.receive" => rights.queues.receive = Queues::None,
        "queues.read" => (rights.queues.read, rights.queues.receive) = (Queues::None, Queues::None),
        other => panic!("{other} is no scope of this table"),
    }
    rights
}

/// Returns permissions for only a few document paths, some editable and some read-only.
pub fn rights_for_a_few_paths() -> Rights {
    let granted = |path: &str, read_only| GrantedPath { pattern: path.into(), read_only };
    let paths = vec![granted("drafts/*", false), granted("plan", false), granted("notes/*", true)];
    Rights { sync: PathRights::Paths(paths), ..Default::default() }
}

pub fn matrix(place: &Fixture) -> Vec<Call> {
    let bearer =
        |rights| format!("Bearer {}", place.token("guest", AccessibleRooms::All, rights).expect("a token is made"));
    let nothing = bearer(Rights::default());
    gated()
        .into_iter()
        .flat_map(|(scope, make)| {
            let all_else = bearer(without(scope));
            [nothing.clone(), all_else].map(|bearer| make().by(As::Authorization(bearer)))
        })
        .collect()
}

type Make = Box<dyn Fn() -> Call>;

/// Returns calls that must fail because the caller lacks a permission (scope). Each call is paired with the name of
/// that scope.
fn gated() -> Vec<(&'static str, Make)> {
    fn row<M: prost::Message + Clone + 'static>(
        scope: &'static str,
        name: &'static str,
        method: &'static str,
        request: M,
    ) -> (&'static str, Make) {
        (scope, Box::new(move || call(name, method, request.clone(), needs(scope))))
    }
    let topic = |topic: Topic| watch(ROOM, 0, &[topic.into()]);
    vec![
        row("sync", "open without the scope", OPEN, open(DOCUMENT)),
        row("sync", "describe without the scope", DESCRIBE, describe(DOCUMENT)),
        row("sync", "awareness without the scope", SEND_AWARENESS, awareness(DOCUMENT, Bytes::new())),
        row("messaging.broadcast", "post without the scope", POST, post(ROOM, message("bad"))),
        row("messaging.read", "follow without the scope", FOLLOW, follow(ROOM, 0)),
        row("messaging.read", "listen without the scope", RECEIVE_EPHEMERAL, listen(ROOM, "")),
        row("messaging.broadcast", "send to all without the scope", SEND_EPHEMERAL, ephemeral(ROOM, message("x"), &[])),
        row("messaging.send", "send to one without the scope", SEND_EPHEMERAL, ephemeral(ROOM, message("x"), &["a"])),
        row("messaging.list", "list participants without the scope", LIST_PARTICIPANTS, participants::list(ROOM)),
        row("messaging.list", "watch participants without the scope", WATCH_PARTICIPANTS, participants::watch(ROOM)),
        row("sync", "watch documents without the scope", WATCH, topic(Topic::Documents)),
        row("messaging.read", "watch messages without the scope", WATCH, topic(Topic::Messages)),
        row("queues.list", "watch queues without the scope", WATCH, topic(Topic::Queues)),
        row("messaging.list", "watch who is there without the scope", WATCH, topic(Topic::Participants)),
        row("state", "watch the topic of state without the scope", WATCH, topic(Topic::State)),
    ]
}

/// Returns calls of each queue method that must be refused. Each token either lacks the method's permission (scope), or
/// has permissions only for a different queue.
pub fn queues(place: &Fixture) -> Vec<Call> {
    let bearer =
        |rights| format!("Bearer {}", place.token("guest", AccessibleRooms::All, rights).expect("a token is made"));
    let others = || Queues::Only(["other".parse().expect("a queue")].into());
    let of_another_queue = Rights {
        queues: QueueRights {
            submit: Queues::None,
            signal: Queues::None,
            list_only: Queues::None,
            send: others(),
            receive: others(),
            read: others(),
            list: false,
        },
        ..everything()
    };
    let tokens = [bearer(Rights::default()), bearer(of_another_queue)];
    let consuming = || call("consume without the scope", CONSUME, consume(QUEUE), needs("queues.receive"));
    let mut all: Vec<Call> = Vec::new();
    for row in gated_queues() {
        let lacking = bearer(without(row.1));
        let calls = tokens.iter().cloned().chain([lacking]);
        all.extend(calls.map(|bearer| call_expecting_missing_scope(row.clone()).by(As::Authorization(bearer))));
    }
    let lacking = bearer(without("queues.receive"));
    all.extend(tokens.into_iter().chain([lacking]).map(|bearer| consuming().by(As::Authorization(bearer))));
    all.push(move_items_call_without_send_permission().by(As::Authorization(bearer(without("queues.send")))));
    all
}

/// Returns calls that push to, rename or delete a document with a token that has no write access to the document.
pub fn edits(place: &Fixture) -> Vec<Call> {
    let bearer =
        |rights| format!("Bearer {}", place.token("guest", AccessibleRooms::All, rights).expect("a token is made"));
    let tokens = [bearer(Rights::default()), bearer(without("sync"))];
    tokens
        .into_iter()
        .flat_map(|bearer| {
            [
                call("push without the scope", PUSH, push(DOCUMENT, updates::letter(9)), needs(READ_ONLY)),
                call("rename without the scope", RENAME, rename(DOCUMENT, &at("new")), needs(READ_ONLY)),
                call("delete without the scope", DELETE_DOCUMENT, delete(DOCUMENT), needs(READ_ONLY)),
            ]
            .map(|call| call.by(As::Authorization(bearer.clone())))
        })
        .collect()
}

pub fn paths(place: &Fixture) -> Vec<Call> {
    let token = place.token("guest", AccessibleRooms::All, rights_for_a_few_paths()).expect("a token is made");
    let bearer = format!("Bearer {token}");
    let letter = || updates::letter(9);
    let no_edit = || needs(READ_ONLY);
    let missing = OpenDocumentRequest { create: Some(true), ..open(&at("notes/new")) };
    [
        call("a push to a path that is read-only", PUSH, push(&at("notes/a"), letter()), no_edit()),
        call("a push to a path of no grant", PUSH, push(&at("letters/a"), letter()), no_edit()),
        call("a push to a path that begins like one granted", PUSH, push(&at("plans"), letter()), no_edit()),
        call("a push to a prefix without its slash", PUSH, push(&at("drafts"), letter()), no_edit()),
        call("a push to a granted path in other letters", PUSH, push(&at("Drafts/a"), letter()), no_edit()),
        call("an open path of no grant", OPEN, open(&at("letters/a")), needs("sync")),
        call("a description of a path of no grant", DESCRIBE, describe(&at("letters/a")), needs("sync")),
        call("awareness at a path of no grant", SEND_AWARENESS, awareness(&at("plan/b"), Bytes::new()), needs("sync")),
        call("a renaming of a path that is read-only", RENAME, rename(&at("notes/a"), &at("drafts/a")), no_edit()),
        call("a renaming to a path that is read-only", RENAME, rename(&at("drafts/a"), &at("notes/a")), no_edit()),
        call("a renaming to a path of no grant", RENAME, rename(&at("drafts/a"), &at("letters/a")), no_edit()),
        call("a deletion of a path that is read-only", DELETE_DOCUMENT, delete(&at("notes/a")), no_edit()),
        // The token has only read access to this path. `OpenDocument` must therefore not create the missing document.
        call("opening makes nothing that is read-only", OPEN, missing, document_not_found_error()),
    ]
    .map(|call| call.by(As::Authorization(bearer.clone())))
    .into()
}

/// Returns calls with an admin token that is valid only for another room.
pub fn strangers(place: &Fixture) -> Vec<Call> {
    let elsewhere = AccessibleRooms::One("elsewhere".parse().expect("a room"));
    let token = place.token("guest", elsewhere, Rights::admin()).expect("a token is made");
    let bearer = format!("Bearer {token}");
    let this_room = || needs("a grant for this room");
    let pushed = PushUpdateRequest { create: Some(false), ..push(DOCUMENT, updates::letter(9)) };
    let attach = participants::attach("guest");
    let detach = participants::detach("rooms/here/participants/guest", "");
    [
        call("open with a token of another room", OPEN, open(DOCUMENT), this_room()),
        call("push with a token of another room", PUSH, pushed, this_room()),
        call("describe with a token of another room", DESCRIBE, describe(DOCUMENT), this_room()),
        call("list documents with a token of another room", LIST_DOCUMENTS, list(ROOM, 0, ""), this_room()),
        call("rename with a token of another room", RENAME, rename(DOCUMENT, &at("new")), this_room()),
        call("delete with a token of another room", DELETE_DOCUMENT, delete(DOCUMENT), this_room()),
        call("awareness with a token of another room", SEND_AWARENESS, awareness(DOCUMENT, Bytes::new()), this_room()),
        call("post with a token of another room", POST, post(ROOM, message("bad")), this_room()),
        call("follow with a token of another room", FOLLOW, follow(ROOM, 0), this_room()),
        call("send with a token of another room", SEND_EPHEMERAL, ephemeral(ROOM, message("x"), &[]), this_room()),
        call("listen with a token of another room", RECEIVE_EPHEMERAL, listen(ROOM, ""), this_room()),
        call("watch with a token of another room", WATCH, watch(ROOM, 0, &[]), this_room()),
        call("attach with a token of another room", ATTACH, attach, this_room()),
        call("detach with a token of another room", DETACH, detach, this_room()),
        call("list who is in another room", LIST_PARTICIPANTS, participants::list(ROOM), this_room()),
        call("watch who is in another room", WATCH_PARTICIPANTS, participants::watch(ROOM), this_room()),
        state::unary_call_for_invalid_request(state::mistake(
            "put with a token of another room",
            state::put(ROOM, "key", ""),
            this_room(),
        )),
        call("commit with a token of another room", COMMIT, commit(ROOM, [], []), this_room()),
        call("watch entries with a token of another room", WATCH_ENTRIES, state::watch(ROOM, "", ""), this_room()),
    ]
    .map(|call| call.by(As::Authorization(bearer.clone())))
    .into()
}

fn at(path: &str) -> String {
    format!("{ROOM}/documents/{path}")
}
