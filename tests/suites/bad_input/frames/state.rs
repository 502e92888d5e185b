//! Invalid session frames for key-value state, with one mistake each.

use conclave_proto::methods::Framed;
use conclave_proto::v1::{Subscribe, WatchEntriesRequest};

use super::live::subscribe_frame;
use super::{Case, answers, ends, frame};
use crate::bad_input::calls::queues::Mistake;
use crate::bad_input::calls::state::{WatchMistake, invalid_watch_requests, list, mistake, mistakes, put, watch};
use crate::bad_input::calls::state_scopes::{denied_requests, watch_requests_lacking_permission};
use crate::bad_input::expected::{invalid, invalid_name_error, other_room_error};
use crate::bad_input::place::{Fixture, OTHER_ROOM, ROOM};

/// Returns the invalid requests as frames. They must get the same errors as the unary calls.
pub fn requests(place: &Fixture) -> Vec<Case> {
    let only_as_frames = [
        mistake("put in another room", put(OTHER_ROOM, "key", ""), other_room_error()),
        mistake("list the entries of another room", list(OTHER_ROOM, ""), other_room_error()),
    ];
    let mut all: Vec<Case> =
        mistakes().into_iter().chain(only_as_frames).map(|row| invalid_request_as_frame_case(place, row)).collect();
    let unnumbered = frame(0, put(ROOM, "key", "").into_body());
    all.push(ends(place, "put without a sequence", vec![unnumbered], invalid("sequence")));
    all
}

/// Returns the invalid `WatchEntries` requests, each converted to a session's `Subscribe` frame. Each frame must get
/// the same error as the streaming call.
pub fn subscriptions(place: &Fixture) -> Vec<Case> {
    let other_room = ("watch the entries of another room", watch(OTHER_ROOM, "", ""), other_room_error());
    let watches = invalid_watch_requests().into_iter().chain([other_room]);
    let mut all: Vec<Case> = watches.map(|row| invalid_watch_as_subscription_case(place, row)).collect();
    let entry = subscribe_frame(1, Subscribe { resource: format!("{ROOM}/state/key"), ..Default::default() });
    all.push(answers(place, "a subscription to the name of an entry", entry, invalid_name_error("resource")));
    all
}

/// Returns test cases whose frames and subscriptions need a permission that the session's token lacks.
pub fn scopes(place: &Fixture) -> Vec<Case> {
    let guest = |rights| place.with("guest", rights).expect("a token is made");
    let requests =
        denied_requests().into_iter().map(|(rights, row)| invalid_request_as_frame_case(place, row).by(guest(rights)));
    let watches = watch_requests_lacking_permission()
        .into_iter()
        .map(|(rights, row)| invalid_watch_as_subscription_case(place, row).by(guest(rights)));
    requests.chain(watches).collect()
}

fn invalid_request_as_frame_case(place: &Fixture, (name, body, expected): Mistake) -> Case {
    answers(place, name, frame(1, body), expected)
}

fn invalid_watch_as_subscription_case(place: &Fixture, (name, watch, expected): WatchMistake) -> Case {
    let WatchEntriesRequest { parent, after_revision, prefix, key, progress } = watch;
    let resource = format!("{parent}/state");
    let subscribe = Subscribe { resource, after_revision, prefix, key, progress, ..Default::default() };
    answers(place, name, subscribe_frame(1, subscribe), expected)
}
