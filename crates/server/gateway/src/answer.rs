//! Admits, meters and answers one call of a verified caller, whether it has come alone or in a bundle.

use std::time::Duration;

use bytes::Bytes;
use conclave_auth::AccessibleRooms;
use conclave_budget::Held;
use conclave_proto::limits;
use conclave_proto::methods::{Kind, Method};
use conclave_proto::status::ApiError;
use conclave_telemetry::trace;
use http::HeaderMap;
use tonic::Status;
use tonic::body::Body;
use tracing::Instrument;

use crate::auth::{Authority, Caller};
use crate::collect::collect;
use crate::core::Core;
use crate::files::FileMethod;
use crate::frames::{Run, framed};
use crate::list_rooms::list_rooms;
use crate::projects;
use crate::unary::Call;

/// Time for which the gateway waits for a call's request body without watching whether the call's credential expires or
/// is revoked. Most bodies arrive within this time, so most calls avoid the cost of watching.
const LATE_BODY: Duration = Duration::from_millis(100);
/// Size from which the answer to a read must fit the share of its caller.
const LARGE_ANSWER_BYTES: usize = 64 << 10;

/// Checks that the caller may begin a call of any kind, and returns the call's place.
pub fn admit(core: &Core, caller: &Caller, method: &Method) -> Result<Held, ApiError> {
    caller.identity().check_may_call(method)?;
    core.levels.check(method)?;
    let place = core.places.calls.take(caller).and_then(|place| check_memory(caller, method, 0).map(|()| place));
    place.inspect_err(|_| core.admission.refused.add(1))
}

/// Reads a request of one message. Fails if the credential expires or is revoked first: it was verified when the
/// headers arrived, and a client can delay the body indefinitely.
pub async fn read_request(caller: &Caller, body: Body, max_bytes: usize) -> Result<Run, Status> {
    let end_of_access = async {
        tokio::time::sleep(LATE_BODY).await;
        caller.wait_for_end_of_access().await
    };
    tokio::select! {
        biased;
        request = collect(body, max_bytes, &caller.footprint) => request,
        error = end_of_access => Err(error.into()),
    }
}

/// Returns the response of a unary call, with its gRPC prefix.
pub async fn answer(
    authority: &Authority,
    mut call: Call<'_>,
    method: &Method,
    headers: &HeaderMap,
    place: Held,
    request: impl Future<Output = Result<Run, Status>>,
) -> Result<Bytes, Status> {
    let (core, is_measured) = (call.core, !crate::metering::is_meter(call.caller));
    let span = if is_measured { trace::gateway_call_span(method.path, headers) } else { tracing::Span::none() };
    call.onward.continue_trace(&span);
    let began = core.clock.monotonic();
    let answer = async { meter(authority, &call, method, request.await?, place).await }.instrument(span.clone()).await;
    let code = answer.as_ref().map_or_else(|status| status.code() as i32, |_| 0);
    trace::ended(&span, code);
    if is_measured {
        core.instruments.record_finished_call(method.path, code, core.clock.monotonic().saturating_sub(began));
    }
    answer
}

/// Meters and answers a call that the gateway makes for a caller, as one step of that caller's own call.
pub fn answer_step<'a>(
    authority: &'a Authority,
    call: &'a Call<'_>,
    method: &'a Method,
    request: Run,
) -> futures::future::BoxFuture<'a, Result<Bytes, Status>> {
    Box::pin(async move {
        let answer = std::pin::pin!(dispatch(authority, call, method, request.clone()));
        call.core.metering.unary(call.caller, method, &request, answer).await
    })
}

/// Refuses a call that asks for data while its caller would hold more than its share of the memory with `more`.
fn check_memory(caller: &Caller, method: &Method, more: usize) -> Result<(), ApiError> {
    let asks_for_data = matches!(
        method.kind,
        Kind::Read | Kind::Receive | Kind::Session | Kind::Stream | Kind::Call | Kind::CallStream | Kind::PoolStream
    );
    if !asks_for_data || caller.is_continuation || caller.claims.rooms == AccessibleRooms::System {
        return Ok(());
    }
    caller.footprint.check(more).map_err(ApiError::memory_used)
}

async fn meter(
    authority: &Authority,
    call: &Call<'_>,
    method: &Method,
    request: Run,
    place: Held,
) -> Result<Bytes, Status> {
    let _place = if method.may_wait(request.single()) {
        drop(place);
        call.core.places.waiting_calls.take(call.caller).inspect_err(|_| call.core.admission.refused.add(1))?
    } else {
        place
    };
    let answer = std::pin::pin!(async {
        let response = dispatch(authority, call, method, request.clone()).await?;
        // Many reads pass the first check together. They have no effect, so their answers can still be refused.
        if method.kind == Kind::Read && response.len() >= LARGE_ANSWER_BYTES {
            check_memory(call.caller, method, response.len())?;
        }
        Ok(response)
    });
    call.core.metering.unary(call.caller, method, &request, answer).await
}

async fn dispatch(authority: &Authority, call: &Call<'_>, method: &Method, request: Run) -> Result<Bytes, Status> {
    call.core.levels.check_condition(method, request.single())?;
    if let Some(file_method) = FileMethod::of(method) {
        return Box::pin(file_method.answer(authority, call, request)).await;
    }
    match method.kind {
        Kind::Write if method.name == "CreateRoomKey" => Box::pin(authority.create_room_key(call, request)).await,
        Kind::Read if method.name == "ListRoomKeys" => Box::pin(authority.list_room_keys(call, request)).await,
        Kind::Read | Kind::Ephemeral | Kind::Write => Ok(call.forward_to_room(request, method).await?.into_bytes()),
        // A receive call may wait a long time for items. End the call if the caller's credential is revoked in the
        // meantime.
        Kind::Receive => tokio::select! {
            biased;
            answer = call.forward_to_room(request, method) => Ok(answer?.into_bytes()),
            error = call.caller.wait_for_revocation() => Err(error.into()),
        },
        Kind::Project => Box::pin(projects::answer(authority, call, method, request)).await,
        Kind::Service if method.name == "DeleteRooms" => {
            Ok(framed(&Box::pin(crate::delete_rooms::delete_rooms(authority, call, request)).await?))
        }
        Kind::Service if method.name == "SignSignalUrl" => {
            Ok(framed(&Box::pin(authority.sign_signal_url(call, request)).await?))
        }
        Kind::Service => crate::services::answer(call, method, request).await,
        Kind::Shard => Ok(crate::services::forward_to_shard(call, request).await?.into_bytes()),
        Kind::ReadAllShards => Ok(framed(&list_rooms(call, request).await?)),
        Kind::Pool => {
            let survey = Box::pin(crate::worker_pools::survey(call, request));
            Ok(framed(&crate::room_lives::guard(call, method, survey).await?))
        }
        Kind::Limits => Ok(framed(&limits::told())),
        Kind::Session
        | Kind::Stream
        | Kind::Call
        | Kind::CallStream
        | Kind::ServiceWatch
        | Kind::PoolStream
        | Kind::Bundle
        | Kind::Unspecified => Err(ApiError::unimplemented("a stream as a unary call").into()),
    }
}
