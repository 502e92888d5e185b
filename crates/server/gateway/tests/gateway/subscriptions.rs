//! Tests that a session's subscriptions and participant are restored on the next leader.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_gateway::GatewayOptions;
use conclave_proto::events::EventBatch;
use conclave_proto::status::{ApiError, to_session_frame_status};
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::server_frame::Body as Said;
use conclave_proto::v1::{
    AttachParticipantRequest, ClientFrame, Credit, DetachParticipantRequest, DetachParticipantResponse, ErrorReason,
    Event, Live, ServerFrame, Subscribe, Subscribed, Unsubscribe, Welcome,
};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use crate::cluster::send;
use crate::front::Front;
use crate::scripted::{Call, ScriptedHost, framed};
use crate::{hello, next};

/// Test fixture: a session attached to the first of three hosts.
struct Fixture {
    hosts: [ScriptedHost; 3],
    call: Call,
    frames: mpsc::Sender<ClientFrame>,
    stream: Streaming<ServerFrame>,
    _front: Front,
}

impl Fixture {
    async fn set() -> Fixture {
        let mut hosts = [ScriptedHost::start().await, ScriptedHost::start().await, ScriptedHost::start().await];
        let addresses = hosts.iter().map(|host| host.address.clone()).collect();
        let front = Front::start(addresses, GatewayOptions::default()).await;
        let (frames, mut stream) = front.stream(hello()).await;
        let call = welcome(&mut hosts[0]).await;
        next(&mut stream).await;
        Fixture { hosts, call, frames, stream, _front: front }
    }

    async fn ask(&mut self, sequence: u64, subscription: u64, asked: Asked) {
        let frame = asking(sequence, subscription, asked);
        self.frames.send(frame.clone()).await.unwrap();
        assert_eq!(self.read().await, frame);
    }

    /// Makes the client send the request `asked`, and then makes the fake host reply with `answer`.
    async fn exchange(&mut self, sequence: u64, subscription: u64, asked: Asked, answer: Said) {
        self.ask(sequence, subscription, asked).await;
        self.say(ServerFrame { reply_to: sequence, subscription, revision: 0, body: Some(answer) }).await;
    }

    async fn subscribe(&mut self, sequence: u64, subscription: u64, asked: Subscribe) {
        self.exchange(sequence, subscription, Asked::Subscribe(asked), Said::Subscribed(Subscribed {})).await;
    }

    /// Sends a frame from the host and asserts that the client receives it.
    async fn say(&mut self, frame: ServerFrame) {
        self.call.send(&frame).await;
        assert_eq!(next(&mut self.stream).await, frame);
    }

    /// Reads the next frame that the host receives.
    async fn read(&mut self) -> ClientFrame {
        self.call.read().await
    }

    /// Moves the leadership to host `number` and waits for the session to reattach.
    async fn fail_over_to_host(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        self.call.follow(host).await;
        self.call = welcome(host).await;
        next(&mut self.stream).await;
    }
}

pub async fn welcome(host: &mut ScriptedHost) -> Call {
    let mut call = host.call().await;
    let frame: ClientFrame = call.read().await;
    assert!(matches!(frame.body, Some(Asked::Hello(_))), "{frame:?}");
    let welcome = Welcome { resume_token: Bytes::from_static(b"token"), ..Default::default() };
    call.send(&ServerFrame { body: Some(Said::Welcome(welcome)), ..Default::default() }).await;
    call
}

fn asking(sequence: u64, subscription: u64, asked: Asked) -> ClientFrame {
    ClientFrame { sequence, subscription, acknowledged: 0, body: Some(asked) }
}

fn messages_subscription(after_revision: u64) -> Subscribe {
    Subscribe { resource: "rooms/lab/messages".to_owned(), after_revision, ..Default::default() }
}

fn document_subscription(after_revision: u64) -> Subscribe {
    Subscribe {
        resource: "rooms/lab/documents/notes".to_owned(),
        after_revision,
        state_vector: Bytes::from_static(&[1, 2, 3]),
        create: (after_revision > 0).then_some(false),
        ..Default::default()
    }
}

fn queue_subscription(after_revision: u64, credit: u32) -> Subscribe {
    let (resource, consumer) = ("rooms/lab/queues/jobs".to_owned(), "worker".to_owned());
    Subscribe { resource, consumer, after_revision, window: 2, credit, ..Default::default() }
}

fn credit(events: u32) -> Asked {
    Asked::Credit(Credit { events })
}

fn participant(role: &str) -> AttachParticipantRequest {
    let attributes = BTreeMap::from([("colour".to_owned(), "green".to_owned())]);
    AttachParticipantRequest { parent: "rooms/lab".to_owned(), role: role.to_owned(), attributes, ..Default::default() }
}

fn events(subscription: u64, revision: u64) -> ServerFrame {
    let event = Event { revision, participant: "bob".to_owned(), ..Default::default() };
    let body = Some(Said::EventBatch(EventBatch::of(&[event])));
    ServerFrame { reply_to: 0, revision, subscription, body }
}

fn live(subscription: u64, revision: u64) -> ServerFrame {
    let live = Live { revision, ..Default::default() };
    ServerFrame { reply_to: 0, revision, subscription, body: Some(Said::Live(live)) }
}

fn failed(reply_to: u64, subscription: u64, reason: ErrorReason) -> ServerFrame {
    let status = to_session_frame_status(&Status::from(ApiError::new(reason, "no")));
    ServerFrame { reply_to, revision: 0, subscription, body: Some(Said::Status(status)) }
}

#[tokio::test]
async fn subscriptions_are_resent_before_unanswered_frames_after_failover() {
    let mut fixture = Fixture::set().await;
    let attached = || Said::AttachParticipant(Box::default());
    fixture.exchange(1, 0, Asked::AttachParticipant(participant("guest")), attached()).await;
    fixture.subscribe(2, 1, messages_subscription(0)).await;
    fixture.subscribe(3, 2, document_subscription(4)).await;
    fixture.subscribe(4, 3, messages_subscription(5)).await;
    fixture.exchange(5, 0, Asked::AttachParticipant(participant("editor")), attached()).await;
    fixture.say(live(1, 6)).await;
    fixture.say(events(1, 8)).await;
    fixture.say(ServerFrame { revision: 0, ..events(1, 0) }).await;
    fixture.ask(0, 3, Asked::Unsubscribe(Unsubscribe {})).await;
    fixture.say(events(3, 9)).await;
    fixture.ask(7, 0, Asked::SendItems(send("owed"))).await;
    fixture.ask(8, 4, Asked::Subscribe(messages_subscription(2))).await;
    fixture.ask(9, 0, Asked::AttachParticipant(participant("owner"))).await;
    // A partly received frame of events does not count as delivered.
    let cut_short = framed(&events(2, 20));
    fixture.call.send_bytes(cut_short.slice(..cut_short.len() - 1)).await;

    fixture.fail_over_to_host(1).await;
    assert_eq!(fixture.read().await, asking(0, 0, Asked::AttachParticipant(participant("editor"))));
    assert_eq!(fixture.read().await, asking(0, 1, Asked::Subscribe(messages_subscription(8))));
    assert_eq!(fixture.read().await, asking(0, 2, Asked::Subscribe(document_subscription(4))));
    assert_eq!(fixture.read().await, asking(7, 0, Asked::SendItems(send("owed"))));
    assert_eq!(fixture.read().await, asking(8, 4, Asked::Subscribe(messages_subscription(2))));
    assert_eq!(fixture.read().await, asking(9, 0, Asked::AttachParticipant(participant("owner"))), "the newest wins");
    // Send a new request, and check that the host reads it next. This shows that the gateway resent no other frames and
    // is reading from the client again.
    fixture.frames.send(asking(10, 0, Asked::SendItems(send("next")))).await.unwrap();
    assert_eq!(fixture.read().await.sequence, 10);
}

#[tokio::test]
async fn failover_resends_unanswered_subscribe_together_with_the_unsubscribe_that_followed() {
    let mut fixture = Fixture::set().await;
    fixture.ask(1, 1, Asked::Subscribe(messages_subscription(0))).await;
    fixture.ask(0, 1, Asked::Unsubscribe(Unsubscribe {})).await;
    fixture.ask(2, 1, Asked::Subscribe(document_subscription(0))).await;
    fixture.fail_over_to_host(1).await;
    assert_eq!(fixture.read().await, asking(1, 1, Asked::Subscribe(messages_subscription(0))));
    assert_eq!(fixture.read().await, asking(0, 1, Asked::Unsubscribe(Unsubscribe {})));
    assert_eq!(fixture.read().await, asking(2, 1, Asked::Subscribe(document_subscription(0))));
    for (sequence, revision) in [(1, 5), (2, 6)] {
        let body = Some(Said::Subscribed(Subscribed {}));
        fixture.say(ServerFrame { reply_to: sequence, subscription: 1, revision: 0, body }).await;
        fixture.say(events(1, revision)).await;
    }
    fixture.fail_over_to_host(2).await;
    assert_eq!(fixture.read().await, asking(0, 1, Asked::Subscribe(document_subscription(6))));
}

#[tokio::test]
async fn subscription_that_the_client_resumed_is_resent_to_the_next_leader() {
    let mut fixture = Fixture::set().await;
    fixture.ask(0, 0, Asked::AttachParticipant(participant("guest"))).await;
    fixture.ask(0, 1, Asked::Subscribe(document_subscription(4))).await;
    fixture.say(live(1, 6)).await;
    fixture.fail_over_to_host(1).await;
    assert_eq!(fixture.read().await, asking(0, 0, Asked::AttachParticipant(participant("guest"))));
    assert_eq!(fixture.read().await, asking(0, 1, Asked::Subscribe(document_subscription(6))));
}

#[tokio::test]
async fn subscription_survives_repeated_failovers() {
    let mut fixture = Fixture::set().await;
    fixture.subscribe(1, 1, document_subscription(0)).await;
    for (change, host) in [1, 2, 0, 1].into_iter().enumerate() {
        let revision = 10 * (change as u64 + 1);
        fixture.say(events(1, revision)).await;
        fixture.fail_over_to_host(host).await;
        assert_eq!(fixture.read().await, asking(0, 1, Asked::Subscribe(document_subscription(revision))));
        fixture.say(live(1, revision)).await;
    }
}

#[tokio::test]
async fn flow_control_credit_of_a_subscription_survives_repeated_failovers() {
    let mut fixture = Fixture::set().await;
    fixture.subscribe(1, 1, queue_subscription(0, 0)).await;
    fixture.subscribe(2, 2, queue_subscription(0, 4)).await;
    fixture.ask(0, 1, credit(5)).await;
    fixture.ask(0, 1, credit(2)).await;
    fixture.ask(0, 2, credit(1)).await;
    // Grant flow-control credit to an unknown subscription and to subscription number 0. The gateway forwards both
    // frames, and a real host would ignore them.
    fixture.ask(0, 3, credit(9)).await;
    fixture.ask(0, 0, credit(9)).await;
    fixture.say(events(1, 8)).await;
    fixture.fail_over_to_host(1).await;
    assert_eq!(fixture.read().await, asking(0, 1, Asked::Subscribe(queue_subscription(8, 7))));
    assert_eq!(fixture.read().await, asking(0, 2, Asked::Subscribe(queue_subscription(0, 5))));
    // Grant more flow-control credit before the new host has sent anything for these subscriptions. After a second
    // failover, the gateway must pass this credit on to the third host.
    fixture.ask(0, 1, credit(3)).await;
    fixture.ask(0, 2, credit(u32::MAX)).await;
    fixture.fail_over_to_host(2).await;
    assert_eq!(fixture.read().await, asking(0, 1, Asked::Subscribe(queue_subscription(8, 10))));
    assert_eq!(fixture.read().await, asking(0, 2, Asked::Subscribe(queue_subscription(0, u32::MAX))));
    // Unsubscribe and subscribe again under the same subscription number. After the failover, the gateway must send the
    // new host only the flow-control credit granted to the new subscription, not that of the old one.
    fixture.ask(0, 1, Asked::Unsubscribe(Unsubscribe {})).await;
    fixture.subscribe(3, 1, queue_subscription(0, 0)).await;
    fixture.ask(0, 1, credit(1)).await;
    fixture.fail_over_to_host(0).await;
    assert_eq!(fixture.read().await, asking(0, 1, Asked::Subscribe(queue_subscription(0, 1))));
}

#[tokio::test]
async fn failover_resends_unanswered_subscribe_and_then_its_flow_control_credit() {
    let mut fixture = Fixture::set().await;
    fixture.ask(1, 1, Asked::Subscribe(queue_subscription(0, 0))).await;
    fixture.ask(0, 1, credit(5)).await;
    fixture.ask(0, 1, credit(2)).await;
    fixture.fail_over_to_host(1).await;
    assert_eq!(fixture.read().await, asking(1, 1, Asked::Subscribe(queue_subscription(0, 0))));
    assert_eq!(fixture.read().await, asking(0, 1, credit(7)));
    let body = Some(Said::Subscribed(Subscribed {}));
    fixture.say(ServerFrame { reply_to: 1, subscription: 1, revision: 0, body }).await;
    fixture.fail_over_to_host(2).await;
    assert_eq!(fixture.read().await, asking(0, 1, Asked::Subscribe(queue_subscription(0, 7))));
    fixture.frames.send(asking(2, 0, Asked::SendItems(send("next")))).await.unwrap();
    assert_eq!(fixture.read().await.sequence, 2, "and no credit twice");
}

#[tokio::test]
async fn ended_or_failed_subscriptions_are_not_restored_after_failover() {
    let mut fixture = Fixture::set().await;
    fixture.subscribe(1, 1, document_subscription(0)).await;
    fixture.subscribe(2, 2, messages_subscription(0)).await;
    fixture.ask(3, 3, Asked::Subscribe(document_subscription(0))).await;
    fixture.say(failed(3, 3, ErrorReason::DocumentNotFound)).await;
    let attached = Said::AttachParticipant(Box::default());
    fixture.exchange(4, 0, Asked::AttachParticipant(participant("guest")), attached).await;
    // The first subscription's document is deleted.
    fixture.say(failed(0, 1, ErrorReason::DocumentNotFound)).await;
    fixture.ask(5, 0, Asked::DetachParticipant(DetachParticipantRequest::default())).await;
    fixture.fail_over_to_host(1).await;
    assert_eq!(fixture.read().await, asking(0, 2, Asked::Subscribe(messages_subscription(0))));
    assert_eq!(fixture.read().await.sequence, 5, "the reply to it did not come");
    let detached = Some(Said::DetachParticipant(DetachParticipantResponse {}));
    fixture.say(ServerFrame { reply_to: 5, body: detached, ..Default::default() }).await;
    // The new host rejects the second subscription.
    fixture.say(failed(0, 2, ErrorReason::CursorAhead)).await;
    fixture.fail_over_to_host(2).await;
    fixture.frames.send(asking(6, 0, Asked::SendItems(send("next")))).await.unwrap();
    assert_eq!(fixture.read().await.sequence, 6);
}

#[tokio::test]
async fn refused_reattach_of_a_participant_after_failover_is_told_to_the_client_and_not_retried() {
    let mut fixture = Fixture::set().await;
    let attached = Said::AttachParticipant(Box::default());
    fixture.exchange(1, 0, Asked::AttachParticipant(participant("guest")), attached).await;
    fixture.fail_over_to_host(1).await;
    assert_eq!(fixture.read().await, asking(0, 0, Asked::AttachParticipant(participant("guest"))));
    fixture.say(failed(0, 0, ErrorReason::ParticipantNameHeld)).await;
    fixture.fail_over_to_host(2).await;
    fixture.frames.send(asking(2, 0, Asked::SendItems(send("next")))).await.unwrap();
    assert_eq!(fixture.read().await.sequence, 2);
}

/// Size of a large Subscribe request. The gateway keeps a session's Subscribe requests to resend them after a failover,
/// up to twice this size in total.
const LARGE_BYTES: usize = 512 << 10;

#[tokio::test]
async fn subscription_too_large_for_the_gateway_to_keep_ends_with_an_error_on_failover() {
    let mut fixture = Fixture::set().await;
    let large = |subscription: u64| {
        let state_vector = Bytes::from(vec![subscription as u8; LARGE_BYTES]);
        Subscribe { state_vector, ..document_subscription(0) }
    };
    for number in 1..=3 {
        fixture.subscribe(number, number, large(number)).await;
        fixture.say(events(number, 7)).await;
    }
    fixture.fail_over_to_host(1).await;
    let resumed = fixture.read().await;
    let expected = Subscribe { after_revision: 7, create: Some(false), ..large(1) };
    assert!(resumed == asking(0, 1, Asked::Subscribe(expected)), "the first had room");
    for number in 2..=3 {
        let frame = next(&mut fixture.stream).await;
        let Some(Said::Status(status)) = &frame.body else { panic!("{frame:?}") };
        assert_eq!(
            (frame.reply_to, frame.subscription, status.code),
            (0, number, tonic::Code::ResourceExhausted as i32)
        );
    }
    fixture.frames.send(asking(4, 0, Asked::SendItems(send("next")))).await.unwrap();
    assert_eq!(fixture.read().await.sequence, 4);
}
