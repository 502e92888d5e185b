//! Tests which requests the gateway resends after a failover, and how much memory their copies use.

use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::{AttachParticipantRequest, DetachParticipantRequest, Subscribe, Unsubscribe};

use super::*;
use crate::frames::PREFIX_BYTES;

const SUBSCRIBED: Option<Body<'static>> = Some(Body { field: body::SUBSCRIBED, message: &[] });
const ATTACHED: Option<Body<'static>> = Some(Body { field: body::ATTACH_PARTICIPANT, message: &[] });
const FAILED: Option<Body<'static>> = Some(Body { field: body::STATUS, message: &[] });

fn active_requests() -> ActiveRequests {
    ActiveRequests::new(&Footprint::default())
}

fn subscribe(resource: &str, after_revision: u64) -> Asked {
    Asked::Subscribe(Subscribe { resource: resource.to_owned(), after_revision, ..Default::default() })
}

fn attach(role: &str) -> Asked {
    Asked::AttachParticipant(AttachParticipantRequest { role: role.to_owned(), ..Default::default() })
}

fn send(active_requests: &mut ActiveRequests, sequence: u64, subscription: u64, asked: Asked) -> Vec<u8> {
    let frame = ClientFrame { sequence, subscription, body: Some(asked), ..Default::default() }.encode_to_vec();
    active_requests.sent(&ClientEnvelope::peek(&frame).unwrap(), sequence > 0, &frame);
    frame
}

fn unsubscribe(active_requests: &mut ActiveRequests, subscription: u64) -> Option<u64> {
    let body = Some(Asked::Unsubscribe(Unsubscribe {}));
    let frame = ClientFrame { subscription, body, ..Default::default() }.encode_to_vec();
    active_requests.sent(&ClientEnvelope::peek(&frame).unwrap(), false, &frame)
}

fn begin(active_requests: &mut ActiveRequests, sequence: u64, subscription: u64, asked: Asked) {
    let reply = if subscription > 0 { SUBSCRIBED } else { ATTACHED };
    let frame = send(active_requests, sequence, subscription, asked);
    active_requests.answered(sequence, reply, &frame);
}

fn resumed(active_requests: &mut ActiveRequests) -> Vec<ClientFrame> {
    let Resumed { participant, subscriptions, .. } = active_requests.resume();
    participant
        .into_iter()
        .chain(subscriptions)
        .map(|frame| ClientFrame::decode(&frame[PREFIX_BYTES..]).unwrap())
        .collect()
}

fn unnumbered(subscription: u64, asked: Asked) -> ClientFrame {
    ClientFrame { subscription, body: Some(asked), ..Default::default() }
}

#[test]
fn subscriptions_resume_after_their_last_delivered_revision() {
    let mut active_requests = active_requests();
    begin(&mut active_requests, 1, 9, subscribe("nine", 4));
    begin(&mut active_requests, 2, 3, subscribe("three", 4));
    begin(&mut active_requests, 3, 0, attach("guest"));
    active_requests.reached(3, 7);
    active_requests.reached(3, 8);
    active_requests.reached(5, 11);
    let expected =
        [unnumbered(0, attach("guest")), unnumbered(3, subscribe("three", 8)), unnumbered(9, subscribe("nine", 4))];
    assert_eq!(resumed(&mut active_requests), expected);
    assert_eq!(resumed(&mut active_requests), expected, "every time");
}

#[test]
fn resumed_document_subscription_does_not_recreate_the_document() {
    let document = |after_revision, create| {
        let resource = "rooms/lab/documents/notes".to_owned();
        Asked::Subscribe(Subscribe { resource, after_revision, create, ..Default::default() })
    };
    let mut active_requests = active_requests();
    begin(&mut active_requests, 1, 1, document(0, None));
    assert_eq!(resumed(&mut active_requests), [unnumbered(1, document(0, None))], "nothing came of it");
    active_requests.reached(1, 300);
    assert_eq!(resumed(&mut active_requests), [unnumbered(1, document(300, Some(false)))]);
}

#[test]
fn only_successful_requests_are_resent_to_a_new_host() {
    let mut active_requests = active_requests();
    let frame = send(&mut active_requests, 1, 1, subscribe("one", 0));
    assert!(resumed(&mut active_requests).is_empty(), "the ledger has it until it is answered");
    active_requests.answered(1, FAILED, &frame);
    assert!(resumed(&mut active_requests).is_empty());
    begin(&mut active_requests, 2, 0, attach("first"));
    let frame = send(&mut active_requests, 3, 0, attach("second"));
    active_requests.answered(3, FAILED, &frame);
    assert_eq!(resumed(&mut active_requests), [unnumbered(0, attach("first"))], "the one before stands");
    begin(&mut active_requests, 4, 0, attach("third"));
    assert_eq!(resumed(&mut active_requests), [unnumbered(0, attach("third"))], "the newest stands");
    assert!(active_requests.asked.is_empty());
}

#[test]
fn request_cancelled_before_its_reply_is_not_resent_to_a_new_host() {
    let mut active_requests = active_requests();
    let begun = send(&mut active_requests, 1, 1, subscribe("one", 0));
    assert_eq!(unsubscribe(&mut active_requests, 1), Some(1), "to be sent again behind it");
    active_requests.answered(1, SUBSCRIBED, &begun);
    let attached = send(&mut active_requests, 3, 0, attach("guest"));
    send(&mut active_requests, 4, 0, Asked::DetachParticipant(DetachParticipantRequest::default()));
    active_requests.answered(3, ATTACHED, &attached);
    assert!(resumed(&mut active_requests).is_empty());
    // Subscribe again with the same subscription number.
    begin(&mut active_requests, 5, 1, subscribe("one", 0));
    assert_eq!(unsubscribe(&mut active_requests, 1), None, "it was answered");
    let begun = send(&mut active_requests, 6, 1, subscribe("one", 0));
    active_requests.reached(1, 20);
    active_requests.answered(6, SUBSCRIBED, &begun);
    assert_eq!(
        resumed(&mut active_requests),
        [unnumbered(1, subscribe("one", 0))],
        "without the cursor of the one before"
    );
}

#[test]
fn repeated_flow_control_credits_are_summed_without_using_more_memory() {
    let mut active_requests = active_requests();
    let credit = |events| Asked::Credit(Credit { events });
    let with = |credit| {
        let resource = "rooms/lab/queues/jobs".to_owned();
        Asked::Subscribe(Subscribe { resource, window: 1, credit, ..Default::default() })
    };
    begin(&mut active_requests, 1, 1, with(0));
    send(&mut active_requests, 0, 1, credit(5));
    let kept = active_requests.charge.bytes();
    for _ in 0..20 {
        send(&mut active_requests, 0, 1, credit(1));
    }
    send(&mut active_requests, 0, 2, credit(9));
    assert_eq!(active_requests.charge.bytes(), kept);
    assert_eq!(resumed(&mut active_requests), [unnumbered(1, with(25))]);
    // Grant flow-control credit while the Subscribe is still unanswered. A failover before the reply must resend
    // the credit as a separate frame. A failover after the reply must send the credit inside the Subscribe frame.
    let asked = send(&mut active_requests, 2, 2, with(0));
    send(&mut active_requests, 0, 2, credit(3));
    send(&mut active_requests, 0, 2, credit(4));
    let given: Vec<_> = active_requests
        .resume()
        .credit
        .iter()
        .map(|frame| ClientFrame::decode(&frame[PREFIX_BYTES..]).unwrap())
        .collect();
    assert_eq!(given, [unnumbered(2, credit(7))]);
    active_requests.answered(2, SUBSCRIBED, &asked);
    assert_eq!(resumed(&mut active_requests), [unnumbered(1, with(25)), unnumbered(2, with(7))]);
    assert_eq!(active_requests.resume().credit, Vec::<Bytes>::new());
    unsubscribe(&mut active_requests, 1);
    unsubscribe(&mut active_requests, 2);
    assert_eq!(active_requests.charge.bytes(), 0);
}

#[test]
fn request_without_a_sequence_number_gets_no_reply_but_is_resent_on_failover() {
    let mut active_requests = active_requests();
    send(&mut active_requests, 0, 1, subscribe("one", 4));
    send(&mut active_requests, 0, 0, attach("guest"));
    assert_eq!(resumed(&mut active_requests), [unnumbered(0, attach("guest")), unnumbered(1, subscribe("one", 4))]);
    active_requests.subscription_ended(1);
    assert_eq!(resumed(&mut active_requests), [unnumbered(0, attach("guest"))], "the host did not take it");
}

#[test]
fn ending_a_request_returns_its_bytes_to_the_memory_budget() {
    let mut active_requests = active_requests();
    for round in 0..3 {
        begin(&mut active_requests, 3 * round + 1, 1, subscribe("one", 0));
        begin(&mut active_requests, 3 * round + 2, 2, subscribe("two", 0));
        begin(&mut active_requests, 3 * round + 3, 0, attach("guest"));
    }
    let kept = active_requests.charge.bytes();
    assert!((1..100).contains(&kept), "{kept}: the newest of each");
    active_requests.subscription_ended(1);
    active_requests.subscription_ended(1);
    active_requests.forget_attached_participant();
    assert!((1..kept).contains(&active_requests.charge.bytes()));
    active_requests.subscription_ended(2);
    assert_eq!(active_requests.charge.bytes(), 0);
}

#[test]
fn failover_sends_one_error_for_each_request_too_large_to_be_stored_for_resending() {
    let memory = conclave_budget::Memory::new(8 << 10);
    let mut active_requests = ActiveRequests::new(&Footprint::new(&memory, None));
    begin(&mut active_requests, 1, 1, subscribe("one", 0));
    begin(&mut active_requests, 2, 2, subscribe(&"two".repeat(4_000), 0));
    begin(&mut active_requests, 3, 0, attach(&"guest".repeat(4_000)));
    let resumed = active_requests.resume();
    assert_eq!(resumed.subscriptions.len(), 1);
    let told: Vec<_> = resumed.ended.iter().map(|frame| ServerFrame::decode(&frame[PREFIX_BYTES..]).unwrap()).collect();
    assert_eq!(told.iter().map(|frame| (frame.reply_to, frame.subscription)).collect::<Vec<_>>(), [(0, 0), (0, 2)]);
    assert!(told.iter().all(|frame| matches!(frame.body, Some(server_frame::Body::Status(_)))));
    assert_eq!(active_requests.resume().ended, Vec::<Bytes>::new());
}
