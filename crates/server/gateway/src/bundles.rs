//! Sends the small unary writes for one host together, because an HTTP/2 stream costs more than such a write.
//!
//! Only the transport is shared. Each write has its own claims, turn, answer and retries. A stream takes bundles only
//! for a moment, so it fails and drains like any other call.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::internal::v1::{BundledAnswer, BundledCall, CallBundleRequest, CallBundleResponse};
use http::{HeaderMap, HeaderName, HeaderValue};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::{mpsc, oneshot};
use tonic::body::Body;

use crate::frames::{Deframer, PREFIX_BYTES, framed};
use crate::pool::HostConnections;
use crate::retry::Failure;
use crate::retry_loop::Failed;
use crate::unary::MAX_ANSWER_BYTES;
use crate::wire::{self, Part, Read};

const PATH: &str = "/conclave.internal.v1.BundleService/CallBundles";
/// Number of writes in flight to a host from which a stream is opened for them.
const BUSY_WRITES: usize = 4;
/// Time for which a stream takes writes. A host that stops must wait for its end.
const OPEN_FOR: Duration = Duration::from_millis(250);
/// Number of writes in flight from which a bundle waits for more. The wait is then a small part of their latency.
const CROWDED_WRITES: usize = 32;
const CROWDED_WAIT: Duration = Duration::from_millis(1);
/// Limit on a write and its claims. A larger one would delay the others, and copying it would cost what is saved.
const MAX_WRITE_BYTES: usize = 4 << 10;
const MAX_WRITES: usize = 64;
/// Number of writes that may wait for a stream. Further ones travel alone.
const MAX_UNSENT: usize = 4_096;

/// Receives the response of a write, or `None` if the write has not run and must be sent alone.
type Waiter = oneshot::Sender<Option<Result<Bytes, Failed>>>;

/// The writes that a stream has sent, by their positions in it.
type Unanswered = Mutex<BTreeMap<u32, Waiter>>;

/// The writes to one host.
#[derive(Debug, Default)]
pub struct Bundler {
    in_flight: AtomicUsize,
    /// The queue of the newest stream.
    queue: Mutex<Option<mpsc::Sender<Waiting>>>,
}

#[derive(Debug)]
struct Waiting {
    path: &'static str,
    claims: HeaderValue,
    request: Bytes,
    has_company: bool,
    waiter: Waiter,
}

/// Counts a write as in flight until it is dropped.
pub struct Write {
    host: Arc<HostConnections>,
    has_company: bool,
}

impl Write {
    pub fn begin(host: Arc<HostConnections>) -> Write {
        host.bundler.in_flight.fetch_add(1, Ordering::Relaxed);
        Write { host, has_company: false }
    }

    /// Marks a write that a client has sent together with others, so that they share a stream and a log entry, and
    /// waiting for more would gain little.
    pub fn with_its_company(mut self) -> Write {
        self.has_company = true;
        self
    }

    /// Returns the response, or `None` if the write must be sent alone. Both messages have their gRPC prefix.
    pub async fn send_in_bundle(
        &self,
        path: &'static str,
        claims: impl FnOnce() -> Option<HeaderValue>,
        request: &Bytes,
    ) -> Option<Result<Bytes, Failed>> {
        let space = MAX_WRITE_BYTES.checked_sub(request.len())?;
        let claims = claims().filter(|claims| claims.len() <= space)?;
        let queue = self.join_or_open_stream()?;
        let (waiter, answer) = oneshot::channel();
        let request = request.slice(PREFIX_BYTES..);
        queue.try_send(Waiting { path, claims, request, has_company: self.has_company, waiter }).ok()?;
        answer.await.unwrap_or_else(|_| Some(Err(Failed::cut())))
    }

    fn join_or_open_stream(&self) -> Option<mpsc::Sender<Waiting>> {
        let bundler = &self.host.bundler;
        let mut queue = bundler.queue.lock();
        queue.take_if(|queue| queue.is_closed());
        if queue.is_none() && (self.has_company || bundler.in_flight.load(Ordering::Relaxed) >= BUSY_WRITES) {
            let (sender, writes) = mpsc::channel(MAX_UNSENT);
            tokio::spawn(run_stream(self.host.clone(), Unsent { first: None, writes }));
            *queue = Some(sender);
        }
        queue.clone()
    }
}

impl Drop for Write {
    fn drop(&mut self) {
        self.host.bundler.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The writes that wait for a stream's next bundle.
struct Unsent {
    first: Option<Waiting>,
    writes: mpsc::Receiver<Waiting>,
}

impl Unsent {
    /// Sends bundles until the stream breaks. Cancel-safe.
    async fn feed(&mut self, bundler: &Bundler, parts: &mpsc::Sender<Part>, unanswered: &Unanswered) -> Option<()> {
        let mut indexes = 0..;
        loop {
            let has_company = self.first.insert(self.writes.recv().await?).has_company;
            let is_crowded = bundler.in_flight.load(Ordering::Relaxed) >= CROWDED_WRITES;
            if is_crowded && !has_company && self.writes.len() < MAX_WRITES {
                tokio::time::sleep(CROWDED_WAIT).await;
            }
            tokio::task::yield_now().await;
            let space = parts.reserve().await.ok()?;
            let writes = self.first.take().into_iter().chain(std::iter::from_fn(|| self.writes.try_recv().ok()));
            let (bundle, waiters) = pack(writes.filter(|write| !write.waiter.is_closed()).take(MAX_WRITES));
            unanswered.lock().extend(waiters.into_iter().zip(&mut indexes).map(|(waiter, index)| (index, waiter)));
            space.send(Part::Data(framed(&bundle)));
        }
    }

    /// Takes no further write, and lets the remaining ones travel alone. Cancel-safe.
    async fn close(&mut self) {
        self.writes.close();
        // The callers may have stopped waiting.
        let _ = self.first.take().map(|write| write.waiter.send(None));
        while let Some(write) = self.writes.recv().await {
            let _ = write.waiter.send(None);
        }
    }
}

async fn run_stream(host: Arc<HostConnections>, mut unsent: Unsent) {
    let (parts, body) = wire::written();
    let unanswered = Unanswered::default();
    let send = async {
        let _ = tokio::time::timeout(OPEN_FOR, unsent.feed(&host.bundler, &parts, &unanswered)).await;
        unsent.close().await;
        tokio::select! {
            biased;
            _ = parts.send(Part::End) => wait_until_abandoned(&unanswered).await,
            () = wait_until_abandoned(&unanswered) => {}
        }
    };
    let ended = tokio::select! {
        biased;
        ended = exchange(&host, body, &unanswered) => ended,
        () = send => Ok(()),
    };
    let failure = ended.err().unwrap_or(Failure::Cut);
    unsent.close().await;
    for waiter in unanswered.into_inner().into_values() {
        // The caller may have stopped waiting.
        let _ = waiter.send(Some(Err(failure.clone().into())));
    }
}

fn pack(writes: impl Iterator<Item = Waiting>) -> (CallBundleRequest, Vec<Waiter>) {
    let (mut bundle, mut waiters) = (CallBundleRequest::default(), Vec::new());
    for Waiting { path, claims, request, waiter, .. } in writes {
        if bundle.claims.last().is_none_or(|last| last != claims.as_bytes()) {
            bundle.claims.push(Bytes::copy_from_slice(claims.as_bytes()));
        }
        bundle.calls.push(BundledCall { path: path.into(), claims_index: bundle.claims.len() as u32 - 1, request });
        waiters.push(waiter);
    }
    (bundle, waiters)
}

/// Opens a stream, and passes on each answer that arrives.
async fn exchange(host: &HostConnections, bundles: Body, unanswered: &Unanswered) -> Result<(), Failure> {
    let (response, _guard) = host.call(wire::request(PATH, bundles)).await?;
    let (mut body, mut deframer) = (response.into_body(), Deframer::new(MAX_ANSWER_BYTES));
    while let Read::Data(bytes) = wire::read(&mut body).await {
        let run = deframer.push(bytes).map_err(|_| Failure::Cut)?;
        for message in run.messages() {
            for answer in CallBundleResponse::decode(run.payload_bytes(message)).map_err(|_| Failure::Cut)?.answers {
                let waiter = unanswered.lock().remove(&answer.call_index).ok_or(Failure::Cut)?;
                // The caller may have stopped waiting.
                let _ = waiter.send(Some(unpack(answer)));
            }
        }
    }
    Ok(())
}

/// Returns once some writes are unanswered and no caller waits for any of them. Dropping the stream then cancels them on
/// the host. Must run in the task that removes the answered writes.
fn wait_until_abandoned(unanswered: &Unanswered) -> impl Future<Output = ()> {
    std::future::poll_fn(|context| {
        let mut waiters = unanswered.lock();
        // Each poll that is ready uses up Tokio's budget, so with many closed waiters the task would yield without end.
        let are_all_gone =
            waiters.values_mut().all(|waiter| waiter.is_closed() || waiter.poll_closed(context).is_ready());
        if are_all_gone && !waiters.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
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
