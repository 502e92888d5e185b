//! Invalid session frames for queues, with one mistake each.

use conclave_auth::Rights;
use conclave_proto::v1::client_frame::Body;
use conclave_proto::v1::{ErrorReason as Reason, Subscribe};
use tonic::Code;

use super::live::subscribe_frame;
use super::{Case, answers, ends, frame};
use crate::bad_input::calls::queues::{NOTHING, gated, mistakes, move_items, nack, out_of_range_durations};
use crate::bad_input::calls::scopes::without;
use crate::bad_input::expected::{invalid, invalid_name_error, needs, other_room_error, refused};
use crate::bad_input::place::{Fixture, QUEUE};

const THERE: &str = "rooms/elsewhere/queues/jobs";

/// Returns test cases that send invalid queue requests as session frames. Each request must get the same error as it
/// does in a unary call.
pub fn requests(place: &Fixture) -> Vec<Case> {
    let mistakes = mistakes().into_iter();
    let mut all: Vec<Case> =
        mistakes.map(|(name, body, expected)| answers(place, name, frame(1, body), expected)).collect();
    let nacked = || Body::NackDeliveries(nack(THERE, &[(1, 1)]));
    all.extend([
        answers(place, "a move to another room", frame(1, move_items(QUEUE, THERE)), other_room_error()),
        answers(place, "a move out of another room", frame(1, move_items(THERE, QUEUE)), other_room_error()),
        answers(place, "nack in another room", frame(1, nacked()), other_room_error()),
        ends(place, "nack without a sequence", vec![frame(0, nacked())], invalid("sequence")),
    ]);
    all
}

/// Returns invalid subscriptions to queues, which must be refused without any delivery.
pub fn subscriptions(place: &Fixture) -> Vec<Case> {
    let case = |name, subscribe, expected| answers(place, name, subscribe_frame(1, subscribe), expected);
    let to = |resource: &str| Subscribe { resource: resource.into(), ..Default::default() };
    let missing = Subscribe { create: Some(false), ..to(NOTHING) };
    let no_queue = refused(Code::NotFound, Reason::QueueNotFound);
    let mut all = vec![
        case("a subscription to a missing queue", missing, no_queue),
        case("a subscription to a queue without a name", to("rooms/here/queues/"), invalid_name_error("queue")),
        case("a subscription to a part of a queue", to("rooms/here/queues/jobs/items"), invalid_name_error("queue")),
        case("a subscription to another room's queue", to(THERE), other_room_error()),
        case("a window of 1,001", Subscribe { window: 1_001, ..to(QUEUE) }, invalid("window")),
        case("the widest window", Subscribe { window: u32::MAX, ..to(QUEUE) }, invalid("window")),
        case(
            "a consumer with a slash",
            Subscribe { consumer: "a/b".into(), ..to(QUEUE) },
            invalid_name_error("consumer"),
        ),
        case(
            "a consumer of 129 bytes",
            Subscribe { consumer: "c".repeat(129), ..to(QUEUE) },
            invalid_name_error("consumer"),
        ),
    ];
    all.extend(
        out_of_range_durations(12 * 60 * 60)
            .map(|(name, lease)| case(name, Subscribe { lease: Some(lease), ..to(QUEUE) }, invalid("lease"))),
    );
    all
}

/// Returns test cases that each send a frame with a token that has every permission except the one that the frame
/// needs.
pub fn scopes(place: &Fixture) -> Vec<Case> {
    let lacking = |scope: &'static str, name, frame| {
        let rights: Rights = without(scope);
        let client = place.with("guest", rights).expect("a token is made");
        answers(place, name, frame, needs(scope)).by(client)
    };
    let gated = gated().into_iter();
    let mut all: Vec<Case> = gated.map(|(name, scope, body)| lacking(scope, name, frame(1, body))).collect();
    let consume = subscribe_frame(1, Subscribe { resource: QUEUE.into(), ..Default::default() });
    all.extend([
        lacking("queues.receive", "consume without the scope", consume),
        lacking("queues.send", "a move to where one may not send", frame(1, move_items(QUEUE, NOTHING))),
    ]);
    all
}
