//! Sends the small unary writes for one host together, because an HTTP/2 stream costs more than such a write.
//!
//! Only the transport is shared. Each write has its own claims, turn, answer and retries. A bundle lasts for one call,
//! so it fails and drains like any other.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::internal::v1::{BundledAnswer, BundledCall, CallBundleRequest, CallBundleResponse};
use http::{HeaderMap, HeaderName, HeaderValue};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::Code;

use crate::frames::{Deframer, PREFIX_BYTES, framed};
use crate::pool::HostConnections;
use crate::retry::Failure;
use crate::retry_loop::Failed;
use crate::unary::MAX_ANSWER_BYTES;
use crate::wire::{self, Read};

const PATH: &str = "/conclave.internal.v1.BundleService/CallBundle";
/// Number of writes in flight to a host from which further ones are bundled. Fewer would mostly travel alone.
const BUSY_WRITES: usize = 8;
/// Number of writes in flight from which a bundle waits for more. The wait is then a small part of their latency.
const CROWDED_WRITES: usize = 32;
const CROWDED_WAIT: Duration = Duration::from_millis(1);
/// Limit on a write and its claims. A larger one would delay the others, and copying it would cost what is saved.
const MAX_WRITE_BYTES: usize = 4 << 10;
const MAX_WRITES: usize = 64;
/// Time for which a host that does not know bundles gets none. It may be upgraded meanwhile.
const UNSUPPORTED_FOR: Duration = Duration::from_secs(60);

/// Receives the response of a write, or `None` if the write has not run and must be sent alone.
type Waiter = oneshot::Sender<Option<Result<Bytes, Failed>>>;

/// The writes to one host.
#[derive(Debug, Default)]
pub struct Bundler {
    in_flight: AtomicUsize,
    waiting: Mutex<Vec<Waiting>>,
    unsupported_at: Mutex<Option<Instant>>,
}

#[derive(Debug)]
struct Waiting {
    path: &'static str,
    claims: HeaderValue,
    request: Bytes,
    waiter: Waiter,
}

/// Counts a write as in flight until it is dropped.
pub struct Write(Arc<HostConnections>);

impl Write {
    pub fn begin(host: Arc<HostConnections>) -> Write {
        host.bundler.in_flight.fetch_add(1, Ordering::Relaxed);
        Write(host)
    }

    /// Returns the response, or `None` if the write must be sent alone. Both messages have their gRPC prefix.
    pub async fn send_in_bundle(
        &self,
        path: &'static str,
        claims: impl FnOnce() -> Option<HeaderValue>,
        request: &Bytes,
    ) -> Option<Result<Bytes, Failed>> {
        let bundler = &self.0.bundler;
        let space = MAX_WRITE_BYTES.checked_sub(request.len())?;
        if bundler.in_flight.load(Ordering::Relaxed) < BUSY_WRITES
            || bundler.unsupported_at.lock().is_some_and(|at| at.elapsed() < UNSUPPORTED_FOR)
        {
            return None;
        }
        let claims = claims().filter(|claims| claims.len() <= space)?;
        let (waiter, answer) = oneshot::channel();
        let starts_bundle = {
            let mut waiting = bundler.waiting.lock();
            waiting.push(Waiting { path, claims, request: request.slice(PREFIX_BYTES..), waiter });
            waiting.len() % MAX_WRITES == 1
        };
        if starts_bundle {
            tokio::spawn(send_next_bundle(self.0.clone()));
        }
        answer.await.unwrap_or_else(|_| Some(Err(Failed::cut())))
    }
}

impl Drop for Write {
    fn drop(&mut self) {
        self.0.bundler.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

async fn send_next_bundle(host: Arc<HostConnections>) {
    if host.bundler.in_flight.load(Ordering::Relaxed) >= CROWDED_WRITES {
        tokio::time::sleep(CROWDED_WAIT).await;
    }
    tokio::task::yield_now().await;
    let (bundle, mut waiters) = pack(&mut host.bundler.waiting.lock());
    let failure = match exchange(&host, &bundle, &mut waiters).await {
        Ok(Exchange::Unsupported) => {
            *host.bundler.unsupported_at.lock() = Some(Instant::now());
            None
        }
        Ok(Exchange::Ended) => Some(Failure::Cut),
        Err(failure) => Some(failure),
    };
    for waiter in waiters.into_iter().flatten() {
        // The caller may have stopped waiting.
        let _ = waiter.send(failure.clone().map(|failure| Err(failure.into())));
    }
}

fn pack(waiting: &mut Vec<Waiting>) -> (CallBundleRequest, Vec<Option<Waiter>>) {
    let (mut bundle, mut waiters) = (CallBundleRequest::default(), Vec::new());
    let writes = waiting.drain(..waiting.len().min(MAX_WRITES)).filter(|write| !write.waiter.is_closed());
    for Waiting { path, claims, request, waiter } in writes {
        if bundle.claims.last().is_none_or(|last| last != claims.as_bytes()) {
            bundle.claims.push(Bytes::copy_from_slice(claims.as_bytes()));
        }
        bundle.calls.push(BundledCall { path: path.into(), claims_index: bundle.claims.len() as u32 - 1, request });
        waiters.push(Some(waiter));
    }
    (bundle, waiters)
}

enum Exchange {
    Ended,
    /// The host is older than version 0.3.0, and has run none of the writes.
    Unsupported,
}

/// Sends a bundle, and passes on each answer that arrives.
async fn exchange(
    host: &HostConnections,
    bundle: &CallBundleRequest,
    waiters: &mut [Option<Waiter>],
) -> Result<Exchange, Failure> {
    if waiters.is_empty() {
        return Ok(Exchange::Ended);
    }
    let call = host.call(wire::request(PATH, wire::single(framed(bundle))));
    let (response, _guard) = unless_abandoned(waiters, call).await??;
    let is_unknown = wire::status_of(response.headers()).is_some_and(|status| status.code() == Code::Unimplemented);
    if is_unknown || response.status() == http::StatusCode::NOT_FOUND {
        return Ok(Exchange::Unsupported);
    }
    let (mut body, mut deframer) = (response.into_body(), Deframer::new(MAX_ANSWER_BYTES));
    while let Read::Data(bytes) = unless_abandoned(waiters, wire::read(&mut body)).await? {
        let run = deframer.push(bytes).map_err(|_| Failure::Cut)?;
        for message in run.messages() {
            for answer in CallBundleResponse::decode(run.payload_bytes(message)).map_err(|_| Failure::Cut)?.answers {
                let waiter = waiters.get_mut(answer.call_index as usize).and_then(Option::take).ok_or(Failure::Cut)?;
                // The caller may have stopped waiting.
                let _ = waiter.send(Some(unpack(answer)));
            }
        }
    }
    Ok(Exchange::Ended)
}

/// Gives up `work` once some writes are unanswered and nobody waits for any of them. That cancels them on the host.
async fn unless_abandoned<T>(waiters: &mut [Option<Waiter>], work: impl Future<Output = T>) -> Result<T, Failure> {
    let is_any_unanswered = waiters.iter().any(Option::is_some);
    let abandoned = std::future::poll_fn(|context| {
        let are_all_gone = waiters.iter_mut().flatten().all(|waiter| waiter.poll_closed(context).is_ready());
        if are_all_gone { Poll::Ready(()) } else { Poll::Pending }
    });
    tokio::select! {
        biased;
        done = work => Ok(done),
        () = abandoned, if is_any_unanswered => Err(Failure::Cut),
    }
}

fn unpack(answer: BundledAnswer) -> Result<Bytes, Failed> {
    if !answer.response.is_empty() {
        return Ok(answer.response);
    }
    let header = |(name, value)| Some((HeaderName::try_from(name).ok()?, HeaderValue::from_maybe_shared(value).ok()?));
    let trailers: HeaderMap = answer.trailers.into_iter().filter_map(header).collect();
    Err(Failed::ended(wire::status_of(&trailers)))
}

#[cfg(test)]
mod tests;
