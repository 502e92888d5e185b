//! Tests each unary method of `StateService` as a call and as a session frame, and the state after a restart.

use std::collections::BTreeMap;

use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::entry_change::Kind::{Deleted, Written};
use conclave_proto::v1::{self, ErrorReason};

use super::requests::{add, delete, describe, get, history, list, put, request_progress, update_limits, watch};
use super::watcher::Watcher;
use super::{
    UnaryStateRequest, assert_refused, keys_of, kinds_and_keys_of, read, send_frame, set_max_stored_changes,
    start_host_with_lab_room, wait_for_latest_feature_level, write,
};
use crate::calls::{Caller, Stream};

enum Transport {
    Calls(Box<Caller>),
    Frames { session: Box<Stream>, last_sequence: u64 },
}

impl Transport {
    async fn send<R: UnaryStateRequest>(&mut self, request: R) -> R::Response {
        match self {
            Transport::Calls(caller) => request.send(caller).await.unwrap(),
            Transport::Frames { session, last_sequence } => {
                *last_sequence += 1;
                send_frame(session, *last_sequence, request).await
            }
        }
    }
}

#[tokio::test]
async fn every_unary_state_method_works_outside_a_session() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut transport = Transport::Calls(Box::new(ada));
    let revision = write_entries_and_check_replies(&mut transport).await;
    check_read_and_limit_methods(&mut transport, revision).await;
}

#[tokio::test]
async fn every_unary_method_works_as_a_session_frame() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut transport = Transport::Frames { session: Box::new(ada.begin("lab").await.unwrap()), last_sequence: 0 };
    let revision = write_entries_and_check_replies(&mut transport).await;
    check_read_and_limit_methods(&mut transport, revision).await;
}

/// Makes five changes that leave only the entry `visits`. Returns the revision of the last change.
async fn write_entries_and_check_replies(transport: &mut Transport) -> u64 {
    let headers = BTreeMap::from([("set-by".to_owned(), "admin".to_owned())]);
    let request = v1::PutEntryRequest { headers: headers.clone(), return_previous: true, ..put("phase", "lobby") };
    let created = transport.send(request).await;
    assert_eq!(created.previous, None);
    let lobby = transport.send(get("phase")).await.entry.unwrap();
    assert_eq!((&*lobby.key, &*lobby.value, &lobby.headers, &*lobby.writer), ("phase", &b"lobby"[..], &headers, "ada"));
    assert_eq!((lobby.revision, lobby.create_revision, lobby.version), (created.revision, created.revision, 1));
    assert!(lobby.update_time.is_some() && lobby.expire_time.is_none(), "{lobby:?}");

    let replaced = transport.send(v1::PutEntryRequest { return_previous: true, ..put("phase", "play") }).await;
    assert_eq!((replaced.revision, replaced.previous), (created.revision + 1, Some(lobby)));
    let play = transport.send(get("phase")).await.entry.unwrap();
    assert_eq!((play.revision, play.create_revision, play.version), (replaced.revision, created.revision, 2));
    assert!(play.value == "play" && play.headers.is_empty(), "{play:?}");

    assert_eq!(transport.send(add("visits", 5)).await.sum, 5);
    let added = transport.send(v1::AddToEntryRequest { return_previous: true, ..add("visits", -7) }).await;
    assert_eq!((added.sum, added.previous.unwrap().value), (-2, "5".into()));

    let deleted = transport.send(v1::DeleteEntryRequest { return_previous: true, ..delete("phase") }).await;
    assert_eq!((deleted.deleted, deleted.revision, deleted.previous), (true, added.revision + 1, Some(play)));
    let absent = transport.send(delete("phase")).await;
    assert_eq!((absent.deleted, absent.revision), (false, deleted.revision));
    deleted.revision
}

async fn check_read_and_limit_methods(transport: &mut Transport, revision: u64) {
    let page = transport.send(list("")).await;
    assert_eq!((keys_of(&page.entries), page.revision), (vec!["visits"], revision));
    assert_eq!(page.entries[0].value, "-2");
    let changes = transport.send(history("phase")).await.events;
    assert_eq!(kinds_and_keys_of(&changes), [(Written, "phase"), (Written, "phase"), (Deleted, "phase")]);
    assert_eq!(transport.send(request_progress()).await.revision, revision);

    let updated = transport.send(update_limits(v1::StateLimits { max_entries: 7, ..Default::default() })).await;
    let limits =
        v1::StateLimits { max_entries: 7, max_bytes: 1 << 30, max_changes: 10_000, max_change_bytes: 256 << 20 };
    let described = transport.send(describe()).await;
    let expected = v1::DescribeStateResponse {
        entry_count: 1,
        size_bytes: ("visits".len() + "-2".len()) as u64,
        change_count: 5,
        kept_after_revision: 0,
        limits: Some(limits),
        limits_etag: described.limits_etag.clone(),
        revision: updated.revision,
    };
    assert_eq!(described, expected);
}

#[tokio::test]
async fn entry_created_again_has_version_one_and_a_higher_revision() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    write(&ada, "phase", "lobby").await;
    let deleted = delete("phase").send(&ada).await.unwrap().revision;
    assert_refused(get("phase").send(&ada).await, ErrorReason::EntryNotFound, "revision", deleted);
    write(&ada, "phase", "play").await;
    let entry = read(&ada, "phase").await.unwrap();
    assert_eq!((entry.version, entry.create_revision, entry.revision), (1, deleted + 1, deleted + 1));
}

#[tokio::test]
async fn state_entries_with_their_history_and_limits_and_request_ids_survive_a_power_failure() {
    let (mut cluster, ada) = start_host_with_lab_room().await;
    set_max_stored_changes(&ada, 3).await;
    write(&ada, "phase", "lobby").await;
    let lock = v1::PutEntryRequest { ttl: Some(duration_of_ms(3_600_000)), ..put("lock", vec![7; 4_096]) };
    let locked = lock.send(&ada).await.unwrap().revision;
    let once = v1::AddToEntryRequest { request_id: "once".into(), ..add("visits", 1) };
    let added = once.clone().send(&ada).await.unwrap();
    delete("phase").send(&ada).await.unwrap();
    let entries = list("").send(&ada).await.unwrap();
    let changes = history("").send(&ada).await.unwrap();
    let description = describe().send(&ada).await.unwrap();

    let (_, term) = cluster.leader("lab").await;
    cluster.kill(0).await;
    cluster.start_host(0).await;
    cluster.wait_for_next_leader("lab", term).await;
    cluster.active(0).await;
    wait_for_latest_feature_level(&cluster, 0).await;

    let (ada, listed) = cluster.retry_on_current_leader("lab", "ada", async |ada| list("").send(ada).await).await;
    assert_eq!(listed.unwrap(), entries);
    assert_eq!(once.send(&ada).await.unwrap(), added);
    assert_eq!(history("").send(&ada).await.unwrap(), changes);
    assert_eq!(describe().send(&ada).await.unwrap(), description);
    let mut watcher = Watcher::open(&ada, watch("", locked)).await.unwrap();
    assert_eq!(watcher.events(2).await, changes.events[1..]);
}
