//! Sends a stream's responses as server-sent events.
//!
//! Each response is one event, so a client that resumes never sees half a commit. The gateway's stream already has
//! keep-alives and backpressure, survives a change of leader, and ends with the caller's credential.

use bytes::Bytes;
use conclave_edge::web;
use futures::stream;
use http::Response;
use prost_reflect::DynamicMessage;
use tonic::body::Body;

use crate::call::Responses;
use crate::json::write::{self, Values};
use crate::problem::Problem;
use crate::request::Query;
use crate::routes::Route;

/// The last event of a stream that is complete. Without it, a client could not tell the end from a lost connection.
const END: &[u8] = b"event: end\ndata: {}\n\n";

pub fn stream(route: &'static Route, query: &Query, responses: Responses) -> Response<Body> {
    let Query { values, ends_when_live, .. } = *query;
    let events = stream::unfold(Some(responses), move |responses| async move {
        let mut responses = responses?;
        let (event, rest) = match responses.next().await {
            Ok(Some(response)) if ends_when_live && response.has_field_by_name("live") => {
                ([&response_event(route, &response, values), END].concat(), None)
            }
            Ok(Some(response)) => (response_event(route, &response, values), Some(responses)),
            Ok(None) => (END.to_vec(), None),
            Err(problem) => (problem_event(&problem).into(), None),
        };
        Some((Bytes::from(event), rest))
    });
    web::event_stream(events)
}

/// Returns a stream whose only event is a problem.
pub fn failed_stream(problem: &Problem) -> Response<Body> {
    web::event_stream(stream::iter([problem_event(problem)]))
}

fn problem_event(problem: &Problem) -> Bytes {
    web::event(None, Some("problem"), &problem.to_json().to_string())
}

fn response_event(route: &Route, response: &DynamicMessage, values: Values) -> Vec<u8> {
    let mut event = match response.get_field_by_name("revision").and_then(|revision| revision.as_u64()) {
        // Revision 0 marks a response after which the stream cannot resume, such as the first part of a snapshot.
        Some(revision @ 1..) if route.can_resume() => format!("id: {revision}\n").into_bytes(),
        _ => Vec::new(),
    };
    event.extend_from_slice(b"data: ");
    write::append(&mut event, response, values);
    event.extend_from_slice(b"\n\n");
    // The event may wait long for its client, and only its length counts in the gateway's memory.
    event.shrink_to_fit();
    event
}
