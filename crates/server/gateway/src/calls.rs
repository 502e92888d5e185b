//! Serves `CallTool` and `StreamTool` for clients without a session, and the watches of native services.
//!
//! The gateway is the calling end of such a call, so the call continues when the room's leader changes.

mod running;

use std::sync::Arc;
use std::time::Duration;

use conclave_budget::Held;
use conclave_calls::ToolCall;
use conclave_proto::methods::{Kind, Method};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{CallItem, CallToolRequest, CallToolResponse, StreamToolResponse};
use conclave_telemetry::trace;
use conclave_types::limits::{CALL_TIMEOUT_RANGE_MS, DEFAULT_CALL_TIMEOUT_MS, MAX_UNARY_BYTES};
use http::HeaderMap;
use prost::Message;
use tokio::sync::oneshot;
use tonic::body::Body;
use tonic::{Code, Status};

use crate::auth::Caller;
use crate::collect::{MAX_STREAM_REQUEST_BYTES, collect};
use crate::core::Core;
use crate::frames::{Run, framed};
use crate::output::ToClient;
use crate::reply::{PendingStream, Reply};
use crate::unary;
use crate::wire;
use running::RunningCall;

/// Pause between two states of a watch.
const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// Starts a call. Like a stream, it has its own task, so that slow tools do not use up the limit on unary calls.
pub fn open(core: &Arc<Core>, caller: Caller, method: &'static Method, headers: HeaderMap, body: Body) -> Reply {
    let _place = match core.places.streams.take(&caller) {
        Ok(place) => place,
        Err(error) => return wire::refused(&error.into()).into(),
    };
    let (parts, response_body) = ToClient::new(&caller);
    let (refuse, refused) = oneshot::channel();
    let client = Client { parts, refuse: Some(refuse), _place };
    match method.kind {
        Kind::ServiceWatch => core.streams.spawn(Box::pin(watch(core.clone(), caller, method, headers, body, client))),
        Kind::PoolStream => {
            core.streams.spawn(Box::pin(crate::worker_pools::consume(core.clone(), caller, headers, body, client)))
        }
        _ => core.streams.spawn(serve(core.clone(), caller, method, headers, body, client)),
    };
    Reply::Pending(PendingStream { refused, body: response_body })
}

/// The response to the client. Its headers are sent with the first message.
pub struct Client {
    pub parts: ToClient,
    refuse: Option<oneshot::Sender<Status>>,
    _place: Held,
}

impl Client {
    pub async fn send(&mut self, message: impl Message) -> Result<(), Status> {
        self.send_framed(framed(&message)).await
    }

    pub async fn send_framed(&mut self, message: bytes::Bytes) -> Result<(), Status> {
        self.refuse = None;
        self.parts.send(message).await.map_err(|_| client_gone())
    }

    pub async fn end(self, status: Status) {
        // Sending fails only if the client has disconnected.
        let _ = match self.refuse {
            Some(refuse) => refuse.send(status).is_ok(),
            None => self.parts.end(wire::trailers(&status)).await.is_ok(),
        };
    }
}

async fn serve(core: Arc<Core>, caller: Caller, method: &Method, headers: HeaderMap, body: Body, mut client: Client) {
    let span = trace::gateway_call_span(method.path, &headers);
    let began = core.clock.monotonic();
    let parts = client.parts.clone();
    let mut running = None;
    let work = async {
        // The request counts until the call ends, as its input may have to be sent again.
        let request = collect(body, MAX_UNARY_BYTES, &caller.footprint).await?;
        let (room, call, input) = parse_request(method, &request)?;
        let call = running.insert(RunningCall::start(&core, &caller, &headers, room, call, input)?);
        match method.kind {
            Kind::CallStream => send_all(call, &mut client, core.options.max_stream_idle).await,
            _ => send_last(call, &mut client).await,
        }
    };
    let finished = tokio::select! {
        biased;
        () = parts.closed() => Ok(Err(client_gone())),
        () = core.closing.cancelled() => Err(ApiError::draining()),
        error = caller.wait_for_end_of_access() => Err(error),
        result = work => Ok(result),
    };
    let status = match (finished, &mut running) {
        (Ok(result), _) => result.err().unwrap_or_else(|| Status::new(Code::Ok, "")),
        (Err(error), Some(call)) => call.interrupt(error),
        (Err(error), None) => error.into(),
    };
    trace::ended(&span, status.code() as i32);
    let took = core.clock.monotonic().saturating_sub(began);
    core.instruments.record_finished_call(method.path, status.code() as i32, took);
    if let Some(call) = running {
        core.leaving.spawn(call.close());
    }
    client.end(status).await;
}

/// Serves a method with `KIND_SERVICE_WATCH`. A slow client only gets fewer states.
async fn watch(core: Arc<Core>, caller: Caller, method: &Method, headers: HeaderMap, body: Body, mut client: Client) {
    let parts = client.parts.clone();
    let call = unary::Call::new(&core, &caller, method.path, &headers);
    let status = tokio::select! {
        biased;
        () = parts.closed() => client_gone(),
        () = core.closing.cancelled() => ApiError::draining().into(),
        error = caller.wait_for_end_of_access() => error.into(),
        Err(status) = send_states(&call, method, body, &mut client) => status,
    };
    crate::metering::note_failure(&*core.metering.account(&caller, ""), method.name, "", &status);
    client.end(status).await;
}

async fn send_states(call: &unary::Call<'_>, method: &Method, body: Body, client: &mut Client) -> Result<(), Status> {
    let request = collect(body, MAX_STREAM_REQUEST_BYTES, &call.caller.footprint).await?;
    if method.name == "WatchRooms" {
        return Box::pin(crate::list_rooms::watch::watch_rooms(call, request, client)).await;
    }
    loop {
        let state = crate::services::answer(call, method, request.clone()).await?;
        client.send_framed(state).await?;
        tokio::time::sleep(WATCH_PAUSE).await;
    }
}

async fn send_last(call: &mut RunningCall, client: &mut Client) -> Result<(), Status> {
    let mut output = None;
    while let Some(item) = call.next().await? {
        output = Some(item);
    }
    client.send(CallToolResponse { output }).await
}

async fn send_all(call: &mut RunningCall, client: &mut Client, max_idle: Duration) -> Result<(), Status> {
    loop {
        let output = match tokio::time::timeout(max_idle, call.next()).await {
            Ok(Ok(None)) => {
                client.refuse = None;
                return Ok(());
            }
            Ok(item) => item?,
            Err(_idle) => None,
        };
        tokio::select! {
            biased;
            sent = client.send(StreamToolResponse { output }) => sent?,
            never = call.keep_connected() => match never {},
        }
    }
}

/// Returns the room, the call and its input. The requests of both methods have the same fields.
fn parse_request(method: &Method, request: &Run) -> Result<(String, ToolCall, CallItem), Status> {
    let request = CallToolRequest::decode(request.single());
    let CallToolRequest { parent, toolkit, tool, provider, input, metadata, timeout, wait } =
        request.map_err(|_| unary::malformed("the request is not a call of a tool"))?;
    // A negative duration is refused like one that is too long.
    let duration = |duration: prost_types::Duration| Duration::try_from(duration).unwrap_or(Duration::MAX);
    let timeout = timeout.map(duration);
    let is_allowed =
        |time: Duration| u64::try_from(time.as_millis()).is_ok_and(|ms| CALL_TIMEOUT_RANGE_MS.contains(&ms));
    if !timeout.is_none_or(is_allowed) {
        return Err(ApiError::field_invalid("timeout", "must be 1 millisecond to 24 hours").into());
    }
    let timeout = timeout.or((method.kind == Kind::Call).then_some(Duration::from_millis(DEFAULT_CALL_TIMEOUT_MS)));
    let wait = wait.map(duration).unwrap_or_default();
    Ok((parent, ToolCall { toolkit, tool, provider, metadata, timeout, wait }, input.unwrap_or_default()))
}

pub fn client_gone() -> Status {
    Status::cancelled("the client has gone")
}
