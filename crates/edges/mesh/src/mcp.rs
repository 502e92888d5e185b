//! Serves `/mcp`: the Streamable HTTP transport of the Model Context Protocol. Supports all protocol versions, and
//! stores no session state.
//!
//! A gateway holds many thousands of waiting calls, so each call must use little memory. A request therefore has two
//! phases. The first phase reads, checks and authenticates the request, and then frees its headers, body and JSON.
//! Keeping even one header value or the URI would keep the connection's whole read buffer allocated. The second phase
//! holds only the running call, which the connection's own task polls.

mod events;
mod headers;
mod message;
mod methods;
mod version;

use std::sync::Arc;

use futures::FutureExt;
use futures::future::{self, BoxFuture};
use http::header::ALLOW;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use serde_json::{Value, json};
use tokio::time::Instant;

use self::events::RunningCall;
use self::headers::SessionId;
pub(crate) use self::headers::call_id;
use self::message::{Fault, Message};
use self::methods::{Answer, Context};
use self::version::Protocol;
use crate::error::Error;
use crate::session::Session;
use crate::shared::Shared;
use crate::web::{self, Body};

/// Maximum number of messages in one JSON-RPC batch.
const MAX_BATCH_MESSAGES: usize = 32;

/// Answers one HTTP request for the path `/mcp`.
pub(crate) async fn handle(shared: Arc<Shared>, request: Request<Body>) -> Response<Body> {
    let arrival = Instant::now();
    // Box the future of `begin`, so that its memory is freed before the possibly long wait for the call's response.
    let outcome = Box::pin(begin(shared, request)).await;
    let call = match outcome {
        Ok(Outcome::Running { call, may_stream: true }) => return call.respond(arrival).await,
        Ok(Outcome::Running { call, may_stream: false }) => call,
        Ok(Outcome::Finished(response)) => return response,
        Err(error) => return web::error(&error),
    };
    web::json(StatusCode::OK, &call.response.await)
}

/// Result of reading, checking and authenticating a request: a finished response, or a call that is still running.
enum Outcome {
    Finished(Response<Body>),
    Running { call: RunningCall, may_stream: bool },
}

impl Outcome {
    fn empty(status: StatusCode) -> Outcome {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = status;
        Outcome::Finished(response)
    }

    fn refused(fault: &Fault, id: &Value) -> Outcome {
        Outcome::Finished(web::json(fault.status, &fault.response(id)))
    }
}

async fn begin(shared: Arc<Shared>, request: Request<Body>) -> Result<Outcome, Error> {
    let (request, body) = request.into_parts();
    web::check_origin(&request)?;
    if request.method != Method::POST && request.method != Method::DELETE {
        return Ok(Outcome::Finished(method_not_allowed()));
    }
    let key = web::bearer(&request.headers)?;
    if request.method == Method::DELETE {
        let session_id = SessionId::read(&request.headers)?;
        let session = Session::open(shared, headers::opening(&request, key, session_id.as_ref(), None)?).await?;
        session.close().await?;
        return Ok(Outcome::empty(StatusCode::NO_CONTENT));
    }
    let parsed = message::parse_json(&web::read_body(body).await?);
    match parsed {
        Ok(Value::Array(batch)) => start_handling_batch(shared, &request, key, batch).await,
        Ok(single) => start_handling_single_message(shared, &request, key, single).await,
        Err(fault) => Ok(Outcome::refused(&fault, &Value::Null)),
    }
}

async fn start_handling_single_message(
    shared: Arc<Shared>,
    request: &Parts,
    key: String,
    json: Value,
) -> Result<Outcome, Error> {
    let id = message::id_for_error_response(&json);
    let (message, protocol) = match check(request, json) {
        Ok(checked) => checked,
        Err(fault) => return Ok(Outcome::refused(&fault, &id)),
    };
    let session_id = match protocol {
        _ if message.is_initialize() => Some(SessionId::new(message.client_name())),
        Protocol::Handshake => SessionId::read(&request.headers)?,
        Protocol::PerRequest => None,
    };
    let new_session_id = session_id.as_ref().filter(|_| message.is_initialize()).and_then(SessionId::to_header);
    let opening = headers::opening(request, key, session_id.as_ref(), message.client_name())?;
    let context = Context { protocol, has_session_id: session_id.is_some(), call_id: headers::call_id(request)? };
    let session = Session::open(shared, opening).await?;
    Ok(match methods::dispatch(&session, context, message).await? {
        Answer::Accepted => Outcome::empty(StatusCode::ACCEPTED),
        Answer::Ready(status, json) => {
            let mut response = web::json(status, &json);
            if let Some(value) = new_session_id {
                response.headers_mut().insert(headers::SESSION_ID, value);
            }
            Outcome::Finished(response)
        }
        Answer::Running(call) => {
            Outcome::Running { call, may_stream: headers::accepts_server_sent_events(&request.headers) }
        }
    })
}

/// Starts handling all messages of a JSON-RPC batch. MCP version 2025-03-26 requires support for batches. The messages
/// run concurrently and are answered together.
async fn start_handling_batch(
    shared: Arc<Shared>,
    request: &Parts,
    key: String,
    batch: Vec<Value>,
) -> Result<Outcome, Error> {
    if let Err(fault) = check_batch(request, &batch) {
        return Ok(Outcome::refused(&fault, &Value::Null));
    }
    let session_id = SessionId::read(&request.headers)?;
    let session = Session::open(shared, headers::opening(request, key, session_id.as_ref(), None)?).await?;
    let mut responses = Vec::new();
    for json in batch {
        responses.extend(start_handling_batched_message(&session, request, json).await);
    }
    if responses.is_empty() {
        return Ok(Outcome::empty(StatusCode::ACCEPTED));
    }
    let call = RunningCall { response: future::join_all(responses).map(Value::Array).boxed(), progress: None };
    Ok(Outcome::Running { call, may_stream: headers::accepts_server_sent_events(&request.headers) })
}

/// Starts handling one message of a JSON-RPC batch. Returns a future for the response, or `None` if the message gets no
/// response.
async fn start_handling_batched_message(
    session: &Session,
    request: &Parts,
    json: Value,
) -> Option<BoxFuture<'static, Value>> {
    let id = message::id_for_error_response(&json);
    let response = match check(request, json) {
        Err(fault) => fault.response(&id),
        Ok((message, _)) if message.is_initialize() => {
            Fault::invalid_request("initialize must be sent alone, not in a batch").response(&id)
        }
        Ok((message, protocol)) => {
            let context = Context { protocol, has_session_id: false, call_id: None };
            match methods::dispatch(session, context, message).await {
                Ok(Answer::Accepted) => return None,
                Ok(Answer::Running(call)) => return Some(call.response),
                Ok(Answer::Ready(_, response)) => response,
                Err(_) if id.is_null() => return None,
                Err(error) => Fault::failed(&error).response(&id),
            }
        }
    };
    Some(future::ready(response).boxed())
}

fn check(request: &Parts, json: Value) -> Result<(Message, Protocol), Fault> {
    let message = Message::parse(json)?;
    let protocol = version::check(&request.headers, &message)?;
    Ok((message, protocol))
}

fn check_batch(request: &Parts, batch: &[Value]) -> Result<(), Fault> {
    if batch.is_empty() || batch.len() > MAX_BATCH_MESSAGES {
        return Err(Fault::invalid_request(format!("a batch must have 1 to {MAX_BATCH_MESSAGES} messages")));
    }
    if request.headers.contains_key(headers::CALL) {
        return Err(Fault::invalid_request("the header Conclave-Call names one call; send a batch without it"));
    }
    match version::protocol_from_header(&request.headers)? {
        Protocol::Handshake => Ok(()),
        Protocol::PerRequest => Err(Fault::invalid_request("this version has no batches; send each message alone")),
    }
}

fn method_not_allowed() -> Response<Body> {
    let body = json!({"error": "method_not_allowed", "message": "this is an MCP endpoint; send requests with POST"});
    let mut response = web::json(StatusCode::METHOD_NOT_ALLOWED, &body);
    response.headers_mut().insert(ALLOW, HeaderValue::from_static("POST, DELETE"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn request(uri: &str, headers: &[(&str, &str)]) -> Parts {
        let builder = headers.iter().fold(Request::post(uri), |builder, (name, value)| builder.header(*name, *value));
        builder.body(()).unwrap().into_parts().0
    }

    #[test]
    fn batch_is_refused_if_it_is_empty_is_too_large_uses_the_newest_mcp_or_has_a_call_id() {
        let accepts =
            |headers: &[(&str, &str)], size| check_batch(&request("/mcp", headers), &vec![Value::Null; size]).is_ok();
        assert!(accepts(&[], 1));
        assert!(accepts(&[("mcp-protocol-version", "2025-03-26")], MAX_BATCH_MESSAGES));
        assert!(!accepts(&[], 0));
        assert!(!accepts(&[], MAX_BATCH_MESSAGES + 1));
        assert!(!accepts(&[("mcp-protocol-version", "2026-07-28")], 1));
        assert!(!accepts(&[("conclave-call", "c")], 1));
    }
}
