//! Tests commits with document updates, which the leader checks before it proposes the commit.

use bytes::Bytes;
use conclave_proto::methods::Framed;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::limits::MAX_DOCUMENT_BYTES;

use super::requests::{binary_update, commit, commit_if, entry_at, push, put};
use super::{NOTES, assert_commit_failed_at_field};
use crate::calls::{Caller, Stream};
use crate::documents::{TEXT, replica};
use crate::state::{read, requests, start_host_with_lab_room};

/// Returns one update for each letter of "abc", all from the same Yjs client.
fn three_keystrokes() -> [Bytes; 3] {
    let mut editor = replica(1);
    [(0, "a"), (1, "b"), (2, "c")].map(|(at, letter)| editor.insert(TEXT, at, letter).unwrap())
}

fn push_frame(update: Bytes) -> v1::client_frame::Body {
    v1::PushUpdateRequest { name: NOTES.into(), update, ..Default::default() }.into_body()
}

/// Opens a session and sends two frames without waiting for a reply. The first puts an entry. The second is a commit
/// that pushes `updates`, on condition that this entry has been written. The put is not yet applied when the leader
/// checks the updates, so the condition does not hold at that time.
async fn send_put_and_dependent_commit(ada: &Caller, updates: impl IntoIterator<Item = Bytes>) -> Stream {
    let session = ada.begin("lab").await.unwrap();
    let condition = entry_at("state/lock", ada.room_revision().await + 1);
    session.ask(1, requests::put("lock", "ada").into_body());
    session.ask(2, commit_if([condition], updates.into_iter().map(|update| push(NOTES, update))).into_body());
    session
}

/// Asserts that the session's frames with these sequence numbers succeed.
async fn assert_frames_succeed(session: &mut Stream, sequences: std::ops::RangeInclusive<u64>) {
    for sequence in sequences {
        let reply = session.reply(sequence).await;
        assert!(!matches!(reply, Body::Status(_)), "frame {sequence} was answered with {reply:?}");
    }
}

#[tokio::test]
async fn commit_applies_its_document_update_if_its_condition_needs_a_put_still_in_flight() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let [first, second, third] = three_keystrokes();
    ada.push(NOTES, first).await.unwrap();
    let mut session = send_put_and_dependent_commit(&ada, [second]).await;
    assert_frames_succeed(&mut session, 1..=2).await;
    ada.push(NOTES, third).await.unwrap();
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "abc");
}

#[tokio::test]
async fn update_is_accepted_while_its_predecessor_is_in_an_unapplied_conditional_commit() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let [first, second, third] = three_keystrokes();
    ada.push(NOTES, first).await.unwrap();
    let mut session = send_put_and_dependent_commit(&ada, [second]).await;
    session.ask(3, push_frame(third));
    assert_frames_succeed(&mut session, 1..=3).await;
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "abc");
}

#[tokio::test]
async fn update_that_depends_on_a_lost_and_resent_commit_is_accepted() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let [first, second, third] = three_keystrokes();
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, push_frame(first));
    assert_frames_succeed(&mut session, 1..=1).await;

    let mut resumed = ada.resume("lab", session.token(), 3).await.unwrap();
    resumed.ask(2, commit([push(NOTES, second)]).into_body());
    resumed.ask(3, push_frame(third));
    assert_frames_succeed(&mut resumed, 2..=3).await;
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "abc");
}

#[tokio::test]
async fn editor_can_push_the_updates_of_its_refused_commit_again_without_resyncing() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let [first, second, third] = three_keystrokes();
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, push_frame(first));
    let refused_writes = [push(NOTES, second.clone()), push(NOTES, third.clone())];
    session.ask(2, commit_if([entry_at("state/absent", 1)], refused_writes).into_body());
    session.ask(3, push_frame(second));
    session.ask(4, push_frame(third));

    assert_frames_succeed(&mut session, 1..=1).await;
    assert_eq!(session.refused(2).await, ErrorReason::ConditionFailed);
    assert_frames_succeed(&mut session, 3..=4).await;
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "abc");
}

#[tokio::test]
async fn update_with_a_missing_dependency_undoes_the_earlier_writes_of_its_commit() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let [first, second, third] = three_keystrokes();
    let writes = [put("state/result", "42"), push(NOTES, first.clone()), push(NOTES, third.clone())];
    assert_commit_failed_at_field(ada.commit(commit(writes)).await, ErrorReason::NeedSync, "writes[2].push_update");
    assert_eq!(read(&ada, "result").await, None);

    ada.commit(commit([first, second, third].map(|update| push(NOTES, update)))).await.unwrap();
    assert_eq!(ada.read_document(NOTES).await.text(TEXT), "abc");
}

#[tokio::test]
async fn commits_cannot_grow_a_document_beyond_its_size_limit() {
    const FREE_BYTES: usize = 300 << 10;
    const PUSHES: u64 = 16;
    let (_cluster, ada) = start_host_with_lab_room().await;
    let bytes_per_push = (MAX_DOCUMENT_BYTES - FREE_BYTES as u64) / PUSHES;
    for client in 1..=PUSHES {
        ada.push(NOTES, binary_update(client, bytes_per_push as usize)).await.unwrap();
    }
    let too_large = binary_update(100, FREE_BYTES * 4 / 3);
    // Each of these updates fits alone, but they do not fit together.
    let pair = [101, 102].map(|client| binary_update(client, FREE_BYTES * 2 / 3));

    let result = ada.commit(commit([put("state/result", "42"), push(NOTES, too_large.clone())])).await;
    assert_commit_failed_at_field(result, ErrorReason::DocumentTooLarge, "writes[1].push_update");
    let result = ada.commit(commit(pair.clone().map(|update| push(NOTES, update)))).await;
    assert_commit_failed_at_field(result, ErrorReason::DocumentTooLarge, "writes[1].push_update");
    for updates in [vec![too_large], pair.to_vec()] {
        assert_eq!(resent_commit_error_reason(&ada, updates.clone()).await, ErrorReason::DocumentTooLarge);
        let mut session = send_put_and_dependent_commit(&ada, updates).await;
        assert_frames_succeed(&mut session, 1..=1).await;
        assert_eq!(session.refused(2).await, ErrorReason::DocumentTooLarge);
    }
    let [fitting, _] = pair;
    ada.commit(commit([push(NOTES, fitting)])).await.unwrap();
}

/// Resumes a session and sends a commit that the host treats as resent, because of its sequence number. The host never
/// saw a first attempt. Returns the reason with which the host refuses the commit.
async fn resent_commit_error_reason(ada: &Caller, updates: Vec<Bytes>) -> ErrorReason {
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, requests::put("lock", "ada").into_body());
    assert_frames_succeed(&mut session, 1..=1).await;
    let mut resumed = ada.resume("lab", session.token(), 2).await.unwrap();
    resumed.ask(2, commit(updates.into_iter().map(|update| push(NOTES, update))).into_body());
    resumed.refused(2).await
}
