//! Closed-loop load: each client keeps a fixed number of sends in flight until the measurement period is over.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use bytes::Bytes;
use conclave_client::{ClientError, Reply, Session};
use conclave_proto::v1::{NewItem, SendItemsRequest, SendItemsResponse};
use futures::FutureExt;
use futures::future::Map;
use hdrhistogram::Histogram;
use tokio::time::Instant;

use crate::bench::Span;

pub const ITEM_BYTES: usize = 128;
/// Upper bound of the latency histograms, which have microsecond resolution and three significant digits.
pub const LONGEST_US: u64 = 60_000_000;

/// Shared count of the operations that all sessions have completed, including operations during the warm-up.
pub type Progress = Arc<AtomicU64>;

/// Operation count and latencies of one session in a round.
#[derive(Debug, Clone)]
pub struct Tally {
    pub span: Span,
    done: Progress,
    /// Latencies of the operations that completed within the benchmark round.
    pub latency_us: Histogram<u64>,
}

impl Tally {
    pub fn new(span: Span, done: Progress) -> Tally {
        let latency_us = Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the bounds are in order");
        Tally { span, done, latency_us }
    }

    /// Returns the number of operations that all sessions have completed so far.
    pub fn completed_operation_count(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    pub fn done(&mut self, begun: Instant, now: Instant) {
        self.count(1);
        self.latency(begun, now);
    }

    /// Counts operations without recording a latency.
    pub fn count(&self, operations: u64) {
        self.done.fetch_add(operations, Ordering::Relaxed);
    }

    /// Records a latency without counting an operation.
    pub fn latency(&mut self, begun: Instant, now: Instant) {
        if self.span.holds(now) {
            self.latency_us.saturating_record((now - begun).as_micros() as u64);
        }
    }

    pub fn add(&mut self, other: &Tally) {
        self.latency_us.add(&other.latency_us).expect("the bounds are the same");
    }
}

/// The content of item bodies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Payload {
    /// Every body repeats a single byte. The benchmarks that measure Conclave alone have always used this payload.
    Same,
    /// Random bytes, used to compare Conclave with other systems and to measure sizes on disk. Conclave compresses its
    /// SST files, so a compressible payload would distort these results.
    Incompressible,
}

/// A generator of payloads for queue items.
#[derive(Debug, Clone)]
pub struct Bodies {
    bytes: Bytes,
    item_bytes: usize,
    next: usize,
}

impl Bodies {
    /// Size of the pool of random bytes from which item bodies are sliced. The pool is larger than the blocks and
    /// windows of the compression algorithms in use. A repeated body is therefore too far from its earlier copy to be
    /// compressed.
    const RANDOM_POOL_BYTES: usize = 1 << 20;
    /// Minimum number of distinct item bodies that the pool of random bytes must hold. For large items, the pool grows
    /// beyond `RANDOM_POOL_BYTES` to hold this many.
    const MIN_POOL_ITEMS: usize = 64;

    pub fn of(payload: Payload) -> Bodies {
        match payload {
            Payload::Same => Bodies { bytes: Bytes::from_static(&[0x5a; ITEM_BYTES]), item_bytes: ITEM_BYTES, next: 0 },
            Payload::Incompressible => Bodies::incompressible(ITEM_BYTES),
        }
    }

    /// Returns a source of incompressible bodies. `item_bytes` must be a multiple of 8.
    pub fn incompressible(item_bytes: usize) -> Bodies {
        /// Seed counter, so that each client gets different random bytes.
        static SEED: AtomicU64 = AtomicU64::new(0);
        let items = (Self::RANDOM_POOL_BYTES / item_bytes).max(Self::MIN_POOL_ITEMS);
        let bytes = incompressible_bytes(SEED.fetch_add(1, Ordering::Relaxed), items * item_bytes);
        Bodies { bytes, item_bytes, next: 0 }
    }

    pub fn take(&mut self) -> Bytes {
        let body = self.bytes.slice(self.next..self.next + self.item_bytes);
        self.next = (self.next + self.item_bytes) % self.bytes.len();
        body
    }
}

/// Returns incompressible pseudo-random bytes.
pub fn incompressible_bytes(seed: u64, bytes: usize) -> Bytes {
    let mut state = seed;
    let mut next = || {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed ^ (mixed >> 27)
    };
    (0..bytes / 8).flat_map(|_| next().to_le_bytes()).collect()
}

/// Builds a request that sends `items` identical items of [`ITEM_BYTES`] each.
pub fn request(room: &str, queue: &str, items: usize) -> SendItemsRequest {
    send_request_with_bodies(room, queue, items, &mut Bodies::of(Payload::Same))
}

pub fn send_request_with_bodies(room: &str, queue: &str, items: usize, bodies: &mut Bodies) -> SendItemsRequest {
    SendItemsRequest {
        parent: format!("rooms/{room}/queues/{queue}"),
        items: (0..items).map(|_| NewItem { body: bodies.take(), ..Default::default() }).collect(),
        ..Default::default()
    }
}

/// A client that sends single items.
pub trait Sender: Send {
    /// Resolves once the item is acknowledged. The futures of one sender resolve in order.
    type Sent: Future<Output = Result<()>> + Send + Unpin;

    /// Starts sending an item. May wait for buffer space in the client.
    fn send(&mut self) -> impl Future<Output = Result<Self::Sent>> + Send;
}

/// A load source that sends queue items over one session.
pub struct Items {
    pub session: Session,
    request: SendItemsRequest,
    bodies: Bodies,
}

impl Items {
    pub fn new(session: Session, room: &str, queue: &str, payload: Payload) -> Items {
        Items { session, request: request(room, queue, 1), bodies: Bodies::of(payload) }
    }

    pub fn switch_to_queue(&mut self, room: &str, queue: &str) {
        self.request = request(room, queue, 1);
    }
}

impl Sender for Items {
    type Sent = Map<Reply<SendItemsResponse>, fn(Result<SendItemsResponse, ClientError>) -> Result<()>>;

    async fn send(&mut self) -> Result<Self::Sent> {
        self.request.items[0].body = self.bodies.take();
        Ok(self.session.send_items(self.request.clone()).map(|reply| Ok(reply.map(drop)?)))
    }
}

/// Keeps `window` sends in flight until the measurement period ends, then waits for the remaining replies.
pub async fn closed(sender: &mut impl Sender, window: usize, mut tally: Tally) -> Result<Tally> {
    let until = tally.span.until;
    let mut flying = VecDeque::with_capacity(window);
    let mut now = Instant::now();
    while now < until {
        while flying.len() < window {
            flying.push_back((now, sender.send().await?));
        }
        settle(&mut flying, &mut tally).await?;
        now = Instant::now();
    }
    while !flying.is_empty() {
        settle(&mut flying, &mut tally).await?;
    }
    Ok(tally)
}

/// Waits for the acknowledgement of the oldest send in flight and records its latency. Also records the later
/// acknowledgements that have already arrived. Acknowledgements arrive in the order of the sends.
async fn settle<S>(flying: &mut VecDeque<(Instant, S)>, tally: &mut Tally) -> Result<()>
where
    S: Future<Output = Result<()>> + Unpin,
{
    let Some((begun, oldest)) = flying.pop_front() else { return Ok(()) };
    oldest.await?;
    let now = Instant::now();
    tally.done(begun, now);
    while let Some(acknowledged) = flying.front_mut().and_then(|(_, sent)| sent.now_or_never()) {
        acknowledged?;
        if let Some((begun, _)) = flying.pop_front() {
            tally.done(begun, now);
        }
    }
    Ok(())
}
