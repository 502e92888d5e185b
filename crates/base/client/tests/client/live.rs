//! Tests subscriptions, participants and event streams against a scripted gateway.

mod script;

use std::time::Duration;

use conclave_client::{Client, Session, Subscription, UpdateKind};
use conclave_proto::status::{ApiError, to_session_frame_status};
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{self, ClientFrame, ErrorReason, Subscribe};
use futures::FutureExt;
use script::{Attachment, Gateway, batch};
use tonic::{Code, Status};

/// Timeout for any condition that a test waits for.
const PATIENCE: Duration = Duration::from_secs(20);
/// Duration of the participant's lease. The session renews the lease by pinging, and pings more often for a shorter
/// lease. The lease is short so that the tests need not wait long for a ping.
const LEASE: Duration = Duration::from_millis(60);
/// Capacity of a subscription's buffer.
const BUFFERED: u64 = 64;

async fn await_with_timeout<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, work).await.expect("it ends in time")
}

async fn open(gateway: &mut Gateway) -> (Session, Attachment) {
    let client = Client::connect(&gateway.address, "token").await.expect("a connection");
    let (session, attachment) =
        tokio::join!(await_with_timeout(Session::open(&client, "rooms/lab")), gateway.welcome());
    (session.expect("a session"), attachment)
}

/// Subscribes to a resource, and makes the fake gateway confirm the subscription.
async fn subscribe(session: &Session, attachment: &mut Attachment, resource: &str) -> Subscription {
    let request = Subscribe { resource: resource.to_owned(), ..Default::default() };
    let answered = async {
        let asked = attachment.next().await;
        attachment.say(asked.sequence, asked.subscription, Body::Subscribed(v1::Subscribed {})).await;
    };
    let (subscription, ()) = tokio::join!(await_with_timeout(session.subscribe(request)), answered);
    subscription.expect("a subscription")
}

/// Sends an `AttachParticipant` request on the session, and makes the fake gateway answer it with success.
async fn attach(session: &Session, attachment: &mut Attachment, role: &str) {
    let request = v1::AttachParticipantRequest { role: role.to_owned(), ..Default::default() };
    let reply = session.attach_participant(request);
    let lease = Some(LEASE.try_into().expect("a duration"));
    let participant = Some(v1::Participant { name: "rooms/lab/participants/ann".to_owned(), ..Default::default() });
    let asked = attachment.next().await;
    let response = v1::AttachParticipantResponse { participant, lease };
    attachment.say(asked.sequence, 0, Body::AttachParticipant(Box::new(response))).await;
    await_with_timeout(reply).await.expect("attached");
}

async fn revision(subscription: &mut Subscription) -> u64 {
    let update = await_with_timeout(subscription.next()).await.expect("an update").expect("no error");
    let UpdateKind::Events(batch) = update.kind else { panic!("{:?}", update.kind) };
    assert_eq!(batch.events().expect("events")[0].revision, update.revision);
    update.revision
}

fn post() -> v1::PostMessageRequest {
    v1::PostMessageRequest { parent: "rooms/lab".to_owned(), ..Default::default() }
}

fn status(reason: ErrorReason) -> Body {
    Body::Status(to_session_frame_status(&ApiError::new(reason, "as the test wants it").into()))
}

#[tokio::test]
async fn reconnect_restores_participant_and_subscriptions_before_resending_unanswered_frames() {
    let mut gateway = Gateway::start().await;
    let (session, mut first) = open(&mut gateway).await;
    attach(&session, &mut first, "user").await;
    attach(&session, &mut first, "agent").await;
    let mut log = subscribe(&session, &mut first, "rooms/lab/messages").await;
    let mut document = subscribe(&session, &mut first, "rooms/lab/documents/a").await;
    for told in [5, 9] {
        first.tell(1, told).await;
        assert_eq!(revision(&mut log).await, told);
    }
    first.tell(2, 7).await;
    assert_eq!(revision(&mut document).await, 7);
    let owed = session.post_message(post());
    assert_eq!(first.next().await.sequence, 5);
    first.end().await;

    let mut second = gateway.welcome().await;
    let later = session.post_message(post());
    let attached = second.next().await;
    let Some(Asked::AttachParticipant(request)) = attached.body else { panic!("{attached:?}") };
    assert_eq!((attached.sequence, request.role.as_str()), (0, "agent"));
    for (number, after_revision, create) in [(1, 9, None), (2, 7, Some(false))] {
        let ClientFrame { sequence, subscription, body, .. } = second.next().await;
        let Some(Asked::Subscribe(request)) = body else { panic!("{body:?}") };
        assert_eq!((sequence, subscription), (0, number));
        assert_eq!((request.after_revision, request.create), (after_revision, create));
    }
    let repeated = second.next().await;
    assert_eq!((repeated.sequence, repeated.body), (5, Some(Asked::PostMessage(post()))));
    assert_eq!(second.next().await.sequence, 6, "what is new comes last");

    second.tell(1, 12).await;
    assert_eq!(revision(&mut log).await, 12);
    assert_eq!((log.cursor(), document.cursor()), (12, 7));
    for sequence in [5, 6] {
        second.say(sequence, 0, Body::PostMessage(v1::PostMessageResponse { revision: sequence, lane: 1 })).await;
    }
    assert_eq!(
        (await_with_timeout(owed).await.unwrap().revision, await_with_timeout(later).await.unwrap().revision),
        (5, 6)
    );
    assert_eq!(session.resumes(), 1);
}

#[tokio::test]
async fn delivery_limit_increase_is_sent_immediately_and_again_after_a_reconnect() {
    let mut gateway = Gateway::start().await;
    let (session, mut first) = open(&mut gateway).await;
    let jobs = subscribe(&session, &mut first, "rooms/lab/queues/jobs").await;
    for events in [5, 2] {
        jobs.credit(events);
        let frame = first.next().await;
        assert_eq!((frame.sequence, frame.subscription), (0, 1));
        assert_eq!(frame.body, Some(Asked::Credit(v1::Credit { events })));
    }
    first.end().await;
    let mut second = gateway.welcome().await;
    let Some(Asked::Subscribe(request)) = second.next().await.body else { panic!("no subscription") };
    assert_eq!((request.resource.as_str(), request.credit), ("rooms/lab/queues/jobs", 7));
    jobs.credit(1);
    assert_eq!(second.next().await.body, Some(Asked::Credit(v1::Credit { events: 1 })));
    second.end().await;
    let mut third = gateway.welcome().await;
    let Some(Asked::Subscribe(request)) = third.next().await.body else { panic!("no subscription") };
    assert_eq!(request.credit, 8);
}

#[tokio::test]
async fn client_resets_the_old_stream_on_reconnect_and_ends_the_stream_cleanly_on_close() {
    let mut gateway = Gateway::start().await;
    let (session, mut first) = open(&mut gateway).await;
    // The gateway ends its half of the stream while the client's half is still open.
    first.close().await;
    let mut second = gateway.welcome().await;
    assert!(!first.ended().await, "the session goes on");
    let served = async {
        assert!(second.ended().await);
        drop(second);
    };
    tokio::join!(await_with_timeout(session.close()), served);
}

#[tokio::test]
async fn full_subscription_buffer_blocks_replies_but_the_session_keeps_pinging() {
    let mut gateway = Gateway::start().await;
    let (session, mut attachment) = open(&mut gateway).await;
    attach(&session, &mut attachment, "user").await;
    let mut log = subscribe(&session, &mut attachment, "rooms/lab/messages").await;
    let mut reply = session.post_message(post());
    let asked = attachment.next().await;
    for told in 1..=BUFFERED + 1 {
        attachment.tell(1, told).await;
    }
    attachment.say(asked.sequence, 0, Body::PostMessage(v1::PostMessageResponse::default())).await;
    for _ in 0..3 {
        let ping = tokio::time::timeout(PATIENCE / 4, attachment.ping());
        ping.await.expect("a participant needs signs of life");
    }
    assert!((&mut reply).now_or_never().is_none(), "the reply stands behind events that nobody takes");
    for told in 1..=BUFFERED + 1 {
        assert_eq!(revision(&mut log).await, told);
    }
    await_with_timeout(reply).await.expect("now it is read");
}

#[tokio::test]
async fn unread_subscription_does_not_block_closing_the_session() {
    let mut gateway = Gateway::start().await;
    let (session, mut attachment) = open(&mut gateway).await;
    let mut log = subscribe(&session, &mut attachment, "rooms/lab/messages").await;
    let reply = session.post_message(post());
    let asked = attachment.next().await;
    for told in 1..=2 * BUFFERED {
        attachment.tell(1, told).await;
    }
    attachment.say(asked.sequence, 0, Body::PostMessage(v1::PostMessageResponse::default())).await;
    let served = async {
        // A closing client must acknowledge the last reply before it ends its half of the stream.
        assert_eq!(attachment.next().await.acknowledged, asked.sequence);
        drop(attachment);
    };
    tokio::join!(await_with_timeout(session.close()), served);
    await_with_timeout(reply).await.expect("answered");
    let mut taken = 0;
    while let Some(update) = await_with_timeout(log.next()).await {
        update.expect("no error");
        taken += 1;
    }
    assert!(taken <= 2 * BUFFERED);
}

#[tokio::test]
async fn dropped_subscription_is_unsubscribed_and_not_resumed() {
    let mut gateway = Gateway::start().await;
    let (session, mut first) = open(&mut gateway).await;
    let log = subscribe(&session, &mut first, "rooms/lab/messages").await;
    let _room = subscribe(&session, &mut first, "rooms/lab").await;
    drop(log);
    let frame = first.next().await;
    assert_eq!((frame.sequence, frame.subscription), (0, 1));
    assert!(matches!(frame.body, Some(Asked::Unsubscribe(_))), "{frame:?}");
    first.end().await;
    let mut second = gateway.welcome().await;
    let frame = second.next().await;
    assert_eq!(frame.subscription, 2, "{frame:?}");
}

#[tokio::test]
async fn subscribe_call_that_was_cancelled_sends_unsubscribe_once_its_reply_arrives() {
    let mut gateway = Gateway::start().await;
    let (session, mut attachment) = open(&mut gateway).await;
    let request = Subscribe { resource: "rooms/lab".to_owned(), ..Default::default() };
    assert!(session.subscribe(request).now_or_never().is_none());
    let asked = attachment.next().await;
    attachment.say(asked.sequence, asked.subscription, Body::Subscribed(v1::Subscribed {})).await;
    let ended = attachment.next().await;
    assert_eq!((ended.sequence, ended.subscription), (0, asked.subscription));
    assert!(matches!(ended.body, Some(Asked::Unsubscribe(_))), "{ended:?}");
}

#[tokio::test]
async fn subscription_fails_when_rejected_or_when_its_resource_is_deleted() {
    let mut gateway = Gateway::start().await;
    let (session, mut attachment) = open(&mut gateway).await;
    let refusal = async {
        let asked = attachment.next().await;
        attachment.say(asked.sequence, asked.subscription, status(ErrorReason::CursorAhead)).await;
    };
    let (refused, ()) = tokio::join!(await_with_timeout(session.subscribe(Subscribe::default())), refusal);
    assert_eq!(refused.expect_err("refused").reason, Some(ErrorReason::CursorAhead));

    let mut document = subscribe(&session, &mut attachment, "rooms/lab/documents/a").await;
    attachment.tell(2, 4).await;
    attachment.say(0, 2, status(ErrorReason::DocumentNotFound)).await;
    attachment.tell(2, 5).await;
    assert_eq!(revision(&mut document).await, 4);
    let gone = await_with_timeout(document.next()).await.expect("a reason").expect_err("the end");
    assert_eq!(gone.reason, Some(ErrorReason::DocumentNotFound));
    assert!(document.next().await.is_none());
}

#[tokio::test]
async fn permanent_session_error_is_passed_to_its_subscriptions() {
    let mut gateway = Gateway::start().await;
    let (session, mut attachment) = open(&mut gateway).await;
    let mut log = subscribe(&session, &mut attachment, "rooms/lab/messages").await;
    attachment.end_with(ApiError::new(ErrorReason::RoomNotFound, "the room was deleted").into()).await;
    let over = await_with_timeout(log.next()).await.expect("a reason").expect_err("the end");
    assert_eq!(over.reason, Some(ErrorReason::RoomNotFound));
    assert_eq!(await_with_timeout(session.detached()).await, over);
}

#[tokio::test]
async fn failure_to_rejoin_the_room_after_a_reconnect_is_reported_and_not_retried() {
    let mut gateway = Gateway::start().await;
    let (session, mut first) = open(&mut gateway).await;
    attach(&session, &mut first, "user").await;
    first.end().await;
    let mut second = gateway.welcome().await;
    assert!(matches!(second.next().await.body, Some(Asked::AttachParticipant(_))));
    second.say(0, 0, status(ErrorReason::ParticipantNameHeld)).await;
    assert_eq!(await_with_timeout(session.detached()).await.reason, Some(ErrorReason::ParticipantNameHeld));
    second.end().await;
    let mut third = gateway.welcome().await;
    let reply = session.post_message(post());
    assert!(matches!(third.next().await.body, Some(Asked::PostMessage(_))), "it is not tried for ever");
    drop(reply);
}

fn element(revision: u64) -> Result<v1::FollowMessagesResponse, Status> {
    let body = Some(v1::follow_messages_response::Body::EventBatch(batch(revision)));
    Ok(v1::FollowMessagesResponse { revision, body })
}

#[tokio::test]
async fn reconnecting_stream_resumes_after_the_last_revision_received() {
    let mut gateway = Gateway::start().await;
    let client = Client::connect(&gateway.address, "token").await.expect("a connection");
    let request = v1::FollowMessagesRequest { parent: "rooms/lab".to_owned(), after_revision: 2 };
    let (stream, first) = tokio::join!(await_with_timeout(client.follow_messages(request)), gateway.follow());
    let mut stream = stream.expect("a stream").reconnecting(PATIENCE);
    assert_eq!(first.request.after_revision, 2);
    first.elements.send(element(5)).await.expect("read");
    // Send an empty batch, as an idle server does to keep the stream alive. The client must skip this batch.
    let empty_batch = Some(v1::follow_messages_response::Body::EventBatch(Default::default()));
    first.elements.send(Ok(v1::FollowMessagesResponse { revision: 5, body: empty_batch })).await.expect("read");
    // Send a response whose body the client does not recognize. The client must not resume from this response's
    // revision, 8.
    first.elements.send(Ok(v1::FollowMessagesResponse { revision: 8, body: None })).await.expect("read");
    first.elements.send(Err(ApiError::draining().into())).await.expect("read");
    let told = await_with_timeout(stream.next()).await.expect("an update").expect("no error");
    assert_eq!((told.revision, stream.cursor()), (5, 5));

    let (told, second) = tokio::join!(await_with_timeout(stream.next()), async {
        let second = gateway.follow().await;
        second.elements.send(element(6)).await.expect("read");
        second
    });
    assert_eq!((second.request.after_revision, second.request.parent.as_str()), (5, "rooms/lab"));
    assert_eq!(told.expect("an update").expect("no error").revision, 6);

    second.elements.send(Err(ApiError::new(ErrorReason::CursorAhead, "refused").into())).await.expect("read");
    let refused = await_with_timeout(stream.next()).await.expect("a reason").expect_err("refused for good");
    assert_eq!(refused.reason, Some(ErrorReason::CursorAhead));
    assert!(stream.next().await.is_none());
}

#[tokio::test]
async fn stream_without_reconnect_returns_the_error_and_ends() {
    let mut gateway = Gateway::start().await;
    let client = Client::connect(&gateway.address, "token").await.expect("a connection");
    let request = v1::FollowMessagesRequest::default();
    let (stream, follow) = tokio::join!(await_with_timeout(client.follow_messages(request)), gateway.follow());
    let mut stream = stream.expect("a stream");
    follow.elements.send(Err(ApiError::draining().into())).await.expect("read");
    assert_eq!(await_with_timeout(stream.next()).await.expect("a reason").expect_err("lost").code, Code::Unavailable);
    assert!(stream.next().await.is_none());
}
