//! Serves `CallBundle`. Only the request and its credential are shared: each call is [answered](answer) as if it had
//! come alone.
//!
//! The calls have their own task, and space for all their answers. A client that stops reading therefore cannot stall
//! calls that hold turns.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_budget::Charge;
use conclave_proto::methods::Method;
use conclave_proto::status::{ApiError, to_session_frame_status};
use conclave_proto::v1::{BundledAnswer, BundledCall, CallBundleRequest, CallBundleResponse};
use conclave_proto::wire::Fields;
use conclave_types::limits::{MAX_BUNDLED_CALLS, MAX_BUNDLED_REQUEST_BYTES};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::{HeaderMap, Response};
use prost::Message;
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;

use crate::answer;
use crate::auth::{Authority, Caller};
use crate::core::Core;
use crate::frames::{PREFIX_BYTES, Run, framed};
use crate::unary::{Call, malformed};
use crate::wire::{self, Part};

/// Maximum size of a bundle. It allows for the method and the timeout of each call.
const MAX_BUNDLE_BYTES: usize = MAX_BUNDLED_CALLS * (MAX_BUNDLED_REQUEST_BYTES + 256);
/// Size beyond which a response has only one answer, so that a client's limit on messages applies to each call.
const RESPONSE_BYTES: usize = 256 << 10;

struct Bundle {
    core: Arc<Core>,
    authority: Arc<Authority>,
    caller: Caller,
    headers: HeaderMap,
}

/// Starts the calls, and returns the stream of their answers. Dropping that stream cancels them.
pub async fn open(
    core: &Arc<Core>,
    authority: &Arc<Authority>,
    caller: Caller,
    headers: HeaderMap,
    body: Body,
) -> Result<Response<Body>, Status> {
    let calls = decode(answer::read_request(&caller, body, MAX_BUNDLE_BYTES).await?)?;
    let (parts, body) = wire::written_with_space(calls.len() + 1);
    let bundle = Bundle { core: core.clone(), authority: authority.clone(), caller, headers };
    core.leaving.spawn(bundle.caller.footprint.clone().scope(async move {
        tokio::select! {
            biased;
            () = parts.closed() => {}
            _ = bundle.answer_all(calls, &parts) => {}
        }
    }));
    Ok(wire::response(body))
}

fn decode(request: Run) -> Result<Vec<BundledCall>, Status> {
    // Empty calls take far more memory than bytes, so they are counted before they are decoded.
    let count = Fields::of(request.single()).flatten().filter(|(number, _)| *number == 1).count();
    if count > MAX_BUNDLED_CALLS {
        return Err(ApiError::too_large("calls", MAX_BUNDLED_CALLS, count).into());
    }
    match CallBundleRequest::decode(request.into_bytes().slice(PREFIX_BYTES..)) {
        Ok(bundle) if bundle.calls.is_empty() => {
            Err(ApiError::field_invalid("calls", "must have 1 to 64 calls").into())
        }
        Ok(bundle) => Ok(bundle.calls),
        Err(_) => Err(malformed("the request is not a bundle of calls")),
    }
}

impl Bundle {
    /// Returns `None` if the client has gone.
    async fn answer_all(&self, calls: Vec<BundledCall>, parts: &mpsc::Sender<Part>) -> Option<()> {
        let requests = Run::of_each(calls.iter().map(|call| &call.request[..]));
        let answer = |((index, call), request)| self.answer(index, call, request);
        let running: FuturesUnordered<_> = (0..).zip(calls).zip(requests).map(answer).collect();
        let mut running = running.ready_chunks(MAX_BUNDLED_CALLS);
        while let Some(ready) = running.next().await {
            let (mut answers, mut bytes) = (Vec::with_capacity(ready.len()), 0);
            for (answer, _charge) in ready {
                if bytes + answer.response.len() > RESPONSE_BYTES && !answers.is_empty() {
                    parts.try_send(self.response(std::mem::take(&mut answers))).ok()?;
                    bytes = 0;
                }
                bytes += answer.response.len();
                answers.push(answer);
            }
            parts.try_send(self.response(answers)).ok()?;
        }
        parts.try_send(Part::Trailers(wire::trailers(&Status::ok("")))).ok()
    }

    fn response(&self, answers: Vec<BundledAnswer>) -> Part {
        let bytes = framed(&CallBundleResponse { answers });
        Part::Counted { _charge: self.caller.footprint.waiting().of(bytes.len()), bytes }
    }

    /// The answer counts at once, so that the next large read of the bundle is refused if the caller's share is used.
    async fn answer(&self, call_index: u32, call: BundledCall, request: Run) -> (BundledAnswer, Charge) {
        let (response, status) = match self.run(call_index, &call, request).await {
            Ok(response) => (response.slice(PREFIX_BYTES.min(response.len())..), None),
            Err(status) => (Bytes::new(), Some(to_session_frame_status(&status))),
        };
        let charge = self.caller.footprint.kept().of(response.len());
        (BundledAnswer { call_index, response, status }, charge)
    }

    async fn run(&self, index: u32, bundled: &BundledCall, request: Run) -> Result<Bytes, Status> {
        let Bundle { core, authority, caller, headers } = self;
        let (method, timeout) = validate(index, bundled)?;
        let place = answer::admit(core, caller, method)?;
        let call = Call::new(core, caller, method.path, headers);
        let own_deadline = timeout.map(|timeout| core.clock.monotonic() + timeout);
        let call = Call { deadline: call.deadline.into_iter().chain(own_deadline).min(), is_bundled: true, ..call };
        answer::answer(authority, call, method, headers, place, ready(Ok(request))).await
    }
}

fn validate(index: u32, call: &BundledCall) -> Result<(&'static Method, Option<Duration>), ApiError> {
    let field = |name: &str| format!("calls[{index}].{name}");
    let method = Method::by_path(&call.method).ok_or_else(|| ApiError::unimplemented("the method"))?;
    if !method.can_be_bundled() || method.may_wait(&call.request) {
        let rule = "must be a read or write of a room that does not stream or wait: make this call alone";
        return Err(ApiError::field_invalid(&field("method"), rule));
    }
    if call.request.len() > MAX_BUNDLED_REQUEST_BYTES {
        return Err(ApiError::too_large(&field("request"), MAX_BUNDLED_REQUEST_BYTES, call.request.len()));
    }
    let is_valid = |timeout: &Duration| timeout.as_secs() <= u32::MAX.into();
    let timeout = call.timeout.map(|timeout| Duration::try_from(timeout).ok().filter(is_valid).ok_or(()));
    let invalid = |()| ApiError::field_invalid(&field("timeout"), "must be 0 to 136 years");
    Ok((method, timeout.transpose().map_err(invalid)?))
}
