//! Tests the effects and results of commits that succeed.

use std::time::Duration;

use conclave_proto::v1::{self, WriteResult};

use super::requests::{
    ack, add, commit, commit_if, delete, document_at, entry_at, etag, in_flight, nack, post, push, put, send, unchanged,
};
use super::{JOBS, LAB, LEASE, NOTES};
use crate::calls::{AckResult, Caller, bodies, receive_request};
use crate::documents::{TEXT, replica};
use crate::state::watcher::Watcher;
use crate::state::{read, send_frame, start_host_with_lab_room, write};

/// Runs a commit that has each kind of condition and each kind of write, and checks its results and effects. Each
/// resource name in the commit starts with `prefix`.
async fn check_commit_of_every_kind(
    ada: &Caller,
    prefix: &str,
    run: impl AsyncFnOnce(v1::CommitRequest) -> v1::CommitResponse,
) {
    let [lock, result, visits, jobs, next, notes] =
        ["state/lock", "state/result", "state/visits", "queues/jobs", "queues/next", "documents/notes"]
            .map(|name| format!("{prefix}{name}"));
    let (done, failed) = (ada.send_and_receive_one_item().await, ada.send_and_receive_one_item().await);
    let before = write(ada, "lock", "ada").await;
    let room = ada.get_room("lab").await.unwrap().room.unwrap();
    let conditions = [
        entry_at(&lock, before),
        unchanged("", before),
        in_flight(&jobs, done),
        document_at(&notes, 0),
        etag(&room.etag),
    ];
    let writes = [
        put(&result, "42"),
        add(&visits, -3),
        delete(&lock),
        send(&next, &["one", "two"]),
        ack(&jobs, &[done]),
        nack(&jobs, &[failed]),
        post(prefix.trim_end_matches('/'), "finished"),
        push(&notes, replica(1).insert(TEXT, 0, "report").unwrap()),
    ];

    let response = run(commit_if(conditions, writes)).await;

    let at = |offset: u64| WriteResult { revision: before + offset, ..Default::default() };
    let results = vec![
        at(1),
        WriteResult { sum: Some(-3), ..at(2) },
        WriteResult { deleted: Some(true), ..at(3) },
        WriteResult { first_item: Some(1), ..at(4) },
        at(5),
        at(6),
        at(7),
        at(8),
    ];
    assert_eq!(response, v1::CommitResponse { first_revision: before + 1, revision: before + 8, results });
    assert_eq!(read(ada, "result").await.unwrap().value, "42");
    assert_eq!(read(ada, "visits").await.unwrap().value, "-3");
    assert_eq!(read(ada, "lock").await, None);
    assert_eq!(ada.ack(JOBS, &[done, failed]).await.unwrap(), [AckResult::AlreadyAcked, AckResult::Stale]);
    let receive = receive_request("rooms/lab/queues/next", Duration::ZERO, LEASE);
    let sent = ada.receive(v1::ReceiveItemsRequest { max_items: 3, ..receive }).await.unwrap();
    assert_eq!(bodies(&sent), ["one", "two"]);
    let posted = Watcher::watch_room_topics(ada, &[v1::Topic::Messages], before).await.batch().await;
    assert_eq!((posted.len(), posted[0].revision, &*posted[0].participant), (1, before + 7, "ada"));
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "report");
}

#[tokio::test]
async fn unary_commit_with_full_resource_names_applies_every_kind_of_write() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    check_commit_of_every_kind(&ada, &format!("{LAB}/"), async |request| ada.commit(request).await.unwrap()).await;
}

#[tokio::test]
async fn commit_in_a_session_frame_applies_every_kind_of_write_with_room_relative_names() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut session = ada.begin("lab").await.unwrap();
    check_commit_of_every_kind(&ada, "", async |request| send_frame(&mut session, 1, request).await).await;
}

#[tokio::test]
async fn writes_to_one_key_apply_in_order_under_its_relative_and_its_full_name() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let (relative, full) = ("state/count", "rooms/lab/state/count");
    let writes = [put(relative, "40"), add(full, 2), delete(relative), add(full, 5)];
    let response = ada.commit(commit(writes)).await.unwrap();
    let sums: Vec<_> = response.results.iter().map(|result| result.sum).collect();
    assert_eq!(sums, [None, Some(42), None, Some(5)]);
    let entry = read(&ada, "count").await.unwrap();
    assert_eq!((entry.value, entry.revision), ("5".into(), response.revision));
}

#[tokio::test]
async fn commit_that_changes_nothing_takes_no_revision() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let revision = write(&ada, "phase", "lobby").await;
    let response = ada.commit(commit([delete("state/absent")])).await.unwrap();
    let results = vec![WriteResult { revision, deleted: Some(false), ..Default::default() }];
    assert_eq!(response, v1::CommitResponse { first_revision: 0, revision, results });
}
