//! Tests that a repeated commit takes effect once, and gets its first result.

use conclave_proto::v1::{self, ErrorReason};

use super::requests::{ack, add, commit_if, entry_at, post, push, put, send};
use super::{JOBS, NOTES, assert_commit_failed_at_field};
use crate::calls::{Caller, refusal};
use crate::cluster::THREE_HOSTS;
use crate::documents::{TEXT, replica};
use crate::state::{read, send_frame, start_cluster_with_lab_room, start_host_with_lab_room, write};

/// Yjs client id of the document updates in the test's commits. A room uses client ids to detect updates from a copy of
/// a deleted document. It ignores ids below 1,000, so this id must be at least 1,000.
const WORKER: u64 = 7_000;

/// Returns a commit that can succeed only once: it requires the entry `name` to be absent, and it acks a queue
/// delivery. The commit creates an entry and a document, both called `name`.
async fn build_commit_that_succeeds_once(ada: &Caller, name: &str) -> v1::CommitRequest {
    let (entry, document) = (format!("state/{name}"), format!("documents/{name}"));
    let writes = [
        ack(JOBS, &[ada.send_and_receive_one_item().await]),
        add(&entry, 1),
        send("queues/next", &["job"]),
        post("", "finished"),
        push(&document, replica(WORKER).insert(TEXT, 0, "report").unwrap()),
    ];
    commit_if([entry_at(&entry, 0)], writes)
}

fn with_request_id(request_id: &str, request: v1::CommitRequest) -> v1::CommitRequest {
    v1::CommitRequest { request_id: request_id.into(), ..request }
}

#[tokio::test]
async fn retried_commit_gets_its_first_result_as_call_or_frame_even_after_a_leader_change() {
    let (mut cluster, ada) = start_cluster_with_lab_room(THREE_HOSTS).await;
    let call = with_request_id("once", build_commit_that_succeeds_once(&ada, "by-call").await);
    let frame = build_commit_that_succeeds_once(&ada, "by-frame").await;
    let mut session = ada.begin("lab").await.unwrap();
    let first = (ada.commit(call.clone()).await.unwrap(), send_frame(&mut session, 1, frame.clone()).await);
    let mut session = ada.resume("lab", session.token(), 1).await.unwrap();
    assert_eq!((ada.commit(call.clone()).await.unwrap(), send_frame(&mut session, 1, frame.clone()).await), first);

    let (leader, term) = cluster.leader("lab").await;
    cluster.kill(leader).await;
    cluster.wait_for_next_leader("lab", term).await;
    let resume = async |ada: &Caller| ada.resume("lab", session.token(), 1).await;
    let (ada, resumed) = cluster.retry_on_current_leader("lab", "ada", resume).await;
    assert_eq!((ada.commit(call).await.unwrap(), send_frame(&mut resumed.unwrap(), 1, frame).await), first);
    assert_eq!(ada.room_revision().await, first.1.revision, "a retry changed the room");
}

#[tokio::test]
async fn repeated_call_gets_its_first_result_although_its_document_was_deleted() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let request = with_request_id("once", build_commit_that_succeeds_once(&ada, "notes").await);
    let first = ada.commit(request.clone()).await.unwrap();
    ada.delete_document(NOTES).await.unwrap();

    assert_eq!(ada.commit(request.clone()).await.unwrap(), first);
    assert_eq!(refusal(ada.describe(NOTES).await), ErrorReason::DocumentNotFound);
    // A new commit with the same update is refused, because the update would bring back the deleted document.
    let only_update = v1::CommitRequest { conditions: Vec::new(), writes: request.writes[4..].to_vec(), ..request };
    let result = ada.commit(with_request_id("another", only_update)).await;
    assert_commit_failed_at_field(result, ErrorReason::DocumentNotFound, "writes[0].push_update");
}

#[tokio::test]
async fn resent_commit_gets_its_original_result_even_after_its_document_was_deleted() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let request = build_commit_that_succeeds_once(&ada, "notes").await;
    let mut session = ada.begin("lab").await.unwrap();
    let first = send_frame(&mut session, 1, request.clone()).await;
    ada.delete_document(NOTES).await.unwrap();

    let mut resumed = ada.resume("lab", session.token(), 1).await.unwrap();
    assert_eq!(send_frame(&mut resumed, 1, request).await, first);
    assert_eq!(refusal(ada.describe(NOTES).await), ErrorReason::DocumentNotFound);
}

#[tokio::test]
async fn retry_of_a_refused_commit_is_refused_although_its_condition_now_holds() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let next = write(&ada, "lock", "bob").await + 1;
    let request = with_request_id("once", commit_if([entry_at("state/lock", next)], [put("state/result", "42")]));
    let first = assert_commit_failed_at_field(
        ada.commit(request.clone()).await,
        ErrorReason::ConditionFailed,
        "conditions[0].entry",
    );
    assert_eq!(write(&ada, "lock", "ada").await, next);

    let again =
        assert_commit_failed_at_field(ada.commit(request).await, ErrorReason::ConditionFailed, "conditions[0].entry");
    assert_eq!((&again["revision"], again.get("value")), (&first["revision"], None));
    assert_eq!(read(&ada, "result").await, None);
}
