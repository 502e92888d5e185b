//! Tests that each condition and each write of a commit needs its own scope.

use conclave_auth::{Claims, GrantedPath, PathRights, Queues, Rights};
use conclave_proto::v1::{self, ErrorReason};

use super::requests::{
    ack, add, commit, commit_if, delete, document_at, entry_at, etag, in_flight, nack, post, push, put, send, unchanged,
};
use super::{JOBS, NOTES, assert_commit_failed_at_field};
use crate::calls::Caller;
use crate::cluster::Cluster;
use crate::documents::blocks::append;
use crate::documents::{TEXT, replica};
use crate::state::start_host_with_lab_room;

/// All scopes that a commit can require. Each is spelled as a missing-scope error reports it in its metadata field
/// `needs`.
const SCOPES: [&str; 8] = [
    "rooms.read",
    "queues.send",
    "queues.receive",
    "messaging.broadcast",
    "state",
    "state, not read-only",
    "sync",
    "sync, not read-only",
];

/// Returns a caller that has these scopes. The caller may also write the entry `own`, because a commit needs at least
/// one write.
fn caller_with_scopes<'a>(cluster: &Cluster, ada: &Caller, scopes: impl IntoIterator<Item = &'a str>) -> Caller {
    let granted = |pattern: &str, read_only| GrantedPath { pattern: pattern.into(), read_only };
    let (mut rights, mut keys, mut paths) = (Rights::default(), vec![granted("own", false)], Vec::new());
    for scope in scopes {
        match scope {
            "rooms.read" => rights.rooms.read = true,
            "queues.send" => rights.queues.send = Queues::All,
            "queues.receive" => rights.queues.receive = Queues::All,
            "messaging.broadcast" => rights.messaging.broadcast = true,
            "state" => keys.push(granted("game/*", true)),
            "state, not read-only" => keys.push(granted("game/*", false)),
            "sync" => paths.push(granted("notes", true)),
            "sync, not read-only" => paths.push(granted("notes", false)),
            other => panic!("commits do not need the scope {other}"),
        }
    }
    (rights.state, rights.sync) = (PathRights::Paths(keys), PathRights::Paths(paths));
    ada.claiming(Claims { rights, ..cluster.claims("bob") })
}

/// Checks that the commit needs `scope`. A caller with all other scopes must get an error that names `field`, and a
/// caller with only `scope` must succeed.
async fn check_commit_needs_scope(
    cluster: &Cluster,
    ada: &Caller,
    request: v1::CommitRequest,
    scope: &str,
    field: &str,
) {
    // Leave out `scope`. If it is a read scope, also leave out the matching write scope, which allows reading too. The
    // name of that write scope starts with `scope`.
    let others = SCOPES.into_iter().filter(|other| !other.starts_with(scope));
    let before = ada.room_revision().await;
    let denied = caller_with_scopes(cluster, ada, others).commit(request.clone()).await;
    assert_eq!(assert_commit_failed_at_field(denied, ErrorReason::ScopeMissing, field)["needs"], scope);
    assert_eq!(ada.room_revision().await, before, "the commit was denied at {field}, but changed the room");
    caller_with_scopes(cluster, ada, [scope]).commit(request).await.expect(field);
}

#[tokio::test]
async fn each_kind_of_condition_needs_the_scope_to_read_its_resource() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let delivery = ada.send_and_receive_one_item().await;
    let room = ada.get_room("lab").await.unwrap();
    let rows = [
        (etag(&room.room.unwrap().etag), "rooms.read", "etag"),
        (entry_at("state/game/phase", 0), "state", "entry.name"),
        (unchanged("game/", room.revision), "state", "unchanged.prefix"),
        (in_flight(JOBS, delivery), "queues.receive", "delivery"),
        (document_at(NOTES, 0), "sync", "document"),
    ];
    for (condition, scope, field) in rows {
        let request = commit_if([condition], [put("state/own", "value")]);
        check_commit_needs_scope(&cluster, &ada, request, scope, &format!("conditions[0].{field}")).await;
    }
}

#[tokio::test]
async fn each_kind_of_write_in_a_commit_needs_the_same_scope_as_the_standalone_call() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let (done, failed) = (ada.send_and_receive_one_item().await, ada.send_and_receive_one_item().await);
    let rows = [
        (put("state/game/round", "1"), "state, not read-only", "put_entry.name"),
        (add("state/game/round", 1), "state, not read-only", "add_to_entry.name"),
        (delete("state/game/round"), "state, not read-only", "delete_entry.name"),
        (send(JOBS, &["next"]), "queues.send", "send_items"),
        (ack(JOBS, &[done]), "queues.receive", "ack_deliveries"),
        (nack(JOBS, &[failed]), "queues.receive", "nack_deliveries"),
        (post("", "hello"), "messaging.broadcast", "post_message"),
        (push(NOTES, replica(1).insert(TEXT, 0, "text").unwrap()), "sync, not read-only", "push_update"),
        (append(NOTES, "text"), "sync, not read-only", "edit_blocks"),
    ];
    for (write, scope, field) in rows {
        let request = commit([put("state/own", "value"), write]);
        check_commit_needs_scope(&cluster, &ada, request, scope, &format!("writes[1].{field}")).await;
    }
}
