//! Tests the changes, cursors and progress events that a watcher of entries gets.

use conclave_proto::methods::Framed;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::entry_change::Kind::{Deleted, Written};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{self, ErrorReason};
use futures::stream::{self, StreamExt};

use super::requests::{add, delete, history, put, put_if, request_progress, unchanged, watch};
use super::watcher::Watcher;
use super::{
    LAB, UnaryStateRequest, kinds_and_keys_of, revisions_of, start_host_with_lab_room, write, write_value_to_each_key,
};
use crate::calls::{Stream, refusal};

#[tokio::test]
async fn watch_from_a_revision_gets_the_stored_and_then_the_live_changes_of_its_prefix() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let stored = write_value_to_each_key(&ada, ["tasks/a", "tasks/b", "phase"], "open").await;
    let mut watcher = Watcher::open(&ada, watch("tasks/", stored[0])).await.unwrap();
    let mut events = watcher.events(1).await;
    assert_eq!(watcher.live().await, stored[2]);

    write(&ada, "phase", "play").await;
    add("tasks/count", 1).send(&ada).await.unwrap();
    let deleted = delete("tasks/a").send(&ada).await.unwrap().revision;
    events.extend(watcher.events(2).await);
    assert_eq!(kinds_and_keys_of(&events), [(Written, "tasks/b"), (Written, "tasks/count"), (Deleted, "tasks/a")]);
    assert_eq!(watcher.cursor, deleted);
    assert_eq!(events, history("tasks/").send(&ada).await.unwrap().events[1..], "live and stored events differ");
}

#[tokio::test]
async fn watchers_cursor_advances_even_if_only_keys_outside_its_prefix_change() {
    // A watcher's cursor is the revision that it would resume from. Once the cursor is 1,024 revisions behind the room,
    // the host sends the watcher a newer one.
    const OTHER_WRITES: u64 = 1_024;
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut watcher = Watcher::open_live(&ada, watch("quiet/", 0)).await;
    let start = watcher.cursor;
    stream::iter(0..OTHER_WRITES).map(|_| write(&ada, "busy", "value")).buffer_unordered(64).count().await;
    assert_eq!(watcher.batch().await, []);
    assert_eq!(watcher.cursor, start + OTHER_WRITES);
}

#[tokio::test]
async fn progress_event_reaches_only_the_watchers_that_asked_for_progress_events() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut asking = Watcher::open_live(&ada, v1::WatchEntriesRequest { progress: true, ..watch("quiet/", 0) }).await;
    let mut not_asking = Watcher::open_live(&ada, watch("quiet/", 0)).await;
    let revision = write(&ada, "busy", "value").await;
    assert_eq!(request_progress().send(&ada).await.unwrap().revision, revision);
    let progress = v1::Event { revision, kind: Some(Kind::Progress(v1::Progress {})), ..Default::default() };
    assert_eq!(asking.batch().await, [progress]);
    assert_eq!(asking.cursor, revision);

    write(&ada, "quiet/key", "value").await;
    for watcher in [&mut asking, &mut not_asking] {
        assert_eq!(kinds_and_keys_of(&watcher.batch().await), [(Written, "quiet/key")]);
    }
}

#[tokio::test]
async fn watch_ends_when_its_room_is_deleted() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    write(&ada, "phase", "lobby").await;
    let mut watcher = Watcher::open_live(&ada, watch("", 0)).await;
    ada.delete_room("lab").await.unwrap();
    assert_eq!(refusal(watcher.next().await), ErrorReason::RoomNotFound);

    ada.create_room("lab").await.unwrap();
    assert_eq!(Watcher::open(&ada, watch("", 0)).await.unwrap().snapshot().await.1, []);
}

#[tokio::test]
async fn revision_of_a_deleted_room_gets_a_snapshot_or_an_error_in_its_successor() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let old = write(&ada, "stock/a", "1").await;
    ada.delete_room("lab").await.unwrap();
    ada.create_room("lab").await.unwrap();
    let new = write(&ada, "phase", "lobby").await;
    assert!(new > old);

    let mut watcher = Watcher::open(&ada, watch("stock/", old)).await.unwrap();
    assert_eq!(watcher.gap().await.to_revision, new);
    assert_eq!(watcher.snapshot().await, (new, vec![]));
    assert_eq!(refusal(put_if("order", "1", unchanged("stock/", old)).send(&ada).await), ErrorReason::RevisionTooOld);
    let changes = v1::ListEntryChangesRequest { after_revision: old, ..history("") };
    assert_eq!(refusal(changes.send(&ada).await), ErrorReason::CursorAhead);
    let mut session = ada.begin("lab").await.unwrap();
    for (sequence, child) in (1..).zip(["", "/messages", "/documents/notes"]) {
        let subscribe = v1::Subscribe { resource: format!("{LAB}{child}"), after_revision: old, ..Default::default() };
        session.send_subscription_frame(sequence, 1, Asked::Subscribe(subscribe));
        assert_eq!(session.refused(sequence).await, ErrorReason::CursorAhead, "{child}");
    }
    let mut from_the_start = Watcher::watch_room_topics(&ada, &[v1::Topic::State], 0).await;
    assert_eq!(kinds_and_keys_of(&from_the_start.batch().await), [(Written, "phase")]);
}

#[tokio::test]
async fn session_gets_a_change_or_progress_event_before_the_reply_to_the_request_that_caused_it() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut session = ada.begin("lab").await.unwrap();
    let subscribe = v1::Subscribe {
        resource: format!("{LAB}/state"),
        prefix: "tasks/".into(),
        progress: true,
        ..Default::default()
    };
    session.send_subscription_frame(1, 1, Asked::Subscribe(subscribe));
    assert!(matches!(session.reply(1).await, Body::Subscribed(_)));
    assert!(matches!(next_events(&mut session).await[0].kind, Some(Kind::EntrySnapshot(_))));
    assert!(matches!(session.reply(0).await, Body::Live(_)));

    session.ask(2, put("tasks/a", "open").into_body());
    let events = next_events(&mut session).await;
    assert_eq!(kinds_and_keys_of(&events), [(Written, "tasks/a")]);
    let response = v1::PutEntryRequest::response_of(session.reply(2).await).unwrap();
    assert_eq!(revisions_of(&events), [response.revision]);

    let revision = write(&ada, "phase", "play").await;
    session.ask(3, request_progress().into_body());
    let events = next_events(&mut session).await;
    assert_eq!((revisions_of(&events), &events[0].kind), (vec![revision], &Some(Kind::Progress(v1::Progress {}))));
    assert!(matches!(session.reply(3).await, Body::RequestProgress(_)));
}

/// Returns the events of the session's next frame, which must be a batch.
async fn next_events(session: &mut Stream) -> Vec<v1::Event> {
    match session.reply(0).await {
        Body::EventBatch(batch) => batch.events().unwrap(),
        other => panic!("expected events, got {other:?}"),
    }
}
