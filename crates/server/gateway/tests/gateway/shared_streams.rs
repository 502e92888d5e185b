//! Tests how watchers change between their own streams and a shared one.

use conclave_proto::events::EventBatch;
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::v1::follow_messages_response::Body;
use conclave_proto::v1::{ErrorReason, Event, FollowMessagesRequest, FollowMessagesResponse, Gap};
use tonic::Streaming;

use crate::scripted::Call;
use crate::streams::{Fixture, end, live, next};

type Watcher = Streaming<FollowMessagesResponse>;

fn batch(revisions: &[u64]) -> FollowMessagesResponse {
    let events: Vec<_> = revisions.iter().map(|&revision| Event { revision, ..Default::default() }).collect();
    let body = Some(Body::EventBatch(EventBatch::of(&events)));
    FollowMessagesResponse { revision: revisions[revisions.len() - 1], body }
}

/// Returns two watchers that are live at 5 and at `second`, with their streams on the host. The first is shared.
async fn pair(fixture: &mut Fixture, second: u64) -> ([Watcher; 2], [Call; 2]) {
    let mut open = async || (fixture.follow(0).await, fixture.hosts[0].call().await);
    let mut opened = [open().await, open().await];
    for ((watcher, call), revision) in opened.iter_mut().zip([5, second]) {
        call.send(&live(revision)).await;
        assert_eq!(next(watcher).await, live(revision));
    }
    let [(ann, shared), (bob, own)] = opened;
    ([ann, bob], [shared, own])
}

#[tokio::test]
async fn watcher_ahead_of_the_shared_stream_gets_no_event_twice_and_outlasts_its_founder() {
    let mut fixture = Fixture::set().await;
    let ([mut ann, mut bob], [mut shared, mut own]) = pair(&mut fixture, 7).await;
    own.left().await;
    for revisions in [&[6][..], &[7, 8]] {
        shared.send(&batch(revisions)).await;
        assert_eq!(next(&mut ann).await, batch(revisions));
    }
    assert_eq!(next(&mut bob).await, batch(&[8]));
    drop(ann);
    shared.send(&batch(&[9])).await;
    assert_eq!(next(&mut bob).await, batch(&[9]));
    drop(bob);
    shared.left().await;
}

#[tokio::test]
async fn watcher_behind_the_shared_stream_joins_only_after_catching_up() {
    let mut fixture = Fixture::set().await;
    let ([mut ann, mut bob], [mut shared, mut own]) = pair(&mut fixture, 3).await;
    shared.send(&batch(&[6, 7])).await;
    assert_eq!(next(&mut ann).await, batch(&[6, 7]));
    own.send(&batch(&[4, 5, 6])).await;
    assert_eq!([next(&mut bob).await, next(&mut bob).await], [batch(&[4, 5, 6]), batch(&[7])]);
    own.left().await;
}

#[tokio::test]
async fn each_watcher_resumes_at_its_own_revision_after_a_gap_without_a_second_live() {
    let mut fixture = Fixture::set().await;
    let (mut watchers, [mut shared, _own]) = pair(&mut fixture, 7).await;
    shared.send(&FollowMessagesResponse { revision: 6, body: Some(Body::Gap(Gap::default())) }).await;
    let mut calls = [fixture.hosts[0].call().await, fixture.hosts[0].call().await];
    let mut cursors = Vec::new();
    for call in &mut calls {
        cursors.push(call.read::<FollowMessagesRequest>().await.after_revision);
        call.send_bytes([live(7), batch(&[8])].map(|element| crate::scripted::framed(&element)).concat().into()).await;
    }
    cursors.sort_unstable();
    assert_eq!(cursors, [5, 7]);
    for watcher in &mut watchers {
        assert_eq!(next(watcher).await, batch(&[8]));
    }
}

#[tokio::test]
async fn sharing_watchers_move_to_the_next_leader() {
    let mut fixture = Fixture::set().await;
    let (_watchers, [mut shared, _own]) = pair(&mut fixture, 5).await;
    shared.send(&batch(&[6])).await;
    shared.follow(&fixture.hosts[1]).await;
    for call in &mut [fixture.hosts[1].call().await, fixture.hosts[1].call().await] {
        assert_eq!(call.read::<FollowMessagesRequest>().await.after_revision, 6);
    }
}

#[tokio::test]
async fn end_of_a_room_does_not_reach_a_watcher_of_its_successor() {
    let mut fixture = Fixture::set().await;
    let ([mut ann, _bob], [mut shared, _own]) = pair(&mut fixture, 900).await;
    shared.end(ApiError::new(ErrorReason::RoomNotFound, "deleted").into()).await;
    assert_eq!(reason_of(&end(&mut ann).await), Some(ErrorReason::RoomNotFound));
    assert_eq!(fixture.hosts[0].call().await.read::<FollowMessagesRequest>().await.after_revision, 900);
}
