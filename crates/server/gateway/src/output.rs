//! Counts the output that waits for a client, and limits how far a stream reads ahead of its client.
//!
//! ```text
//! host ──► HTTP/2 window ──► queue of the stream ──► buffers of the connection ──► client
//!          an estimate       ToClient                 count_response
//! ```

use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use bytes::Bytes;
use conclave_budget::{Footprint, STALLED_AFTER};
use http::{HeaderMap, Response};
use http_body::{Frame, SizeHint};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;

use crate::auth::Caller;
use crate::pool::STREAM_WINDOW_BYTES;
use crate::wire::{self, Part};

/// Size of a request's waiting output from which its queue takes only one part at a time.
const READ_AHEAD_BYTES: usize = 256 << 10;
/// The HTTP/2 window of a stream that an edge has opened.
const EDGE_WINDOW_BYTES: usize = 1 << 20;

/// The client has disconnected, or its request was cut.
#[derive(Debug)]
pub struct ClientGone;

/// The sender of a streaming response. Dropping all clones before [`Self::end`] resets the stream.
#[derive(Clone)]
pub struct ToClient {
    parts: mpsc::Sender<Part>,
    footprint: Footprint,
    /// The HTTP/2 windows that fill while the client does not read. h2 does not report how full they are.
    window_bytes: usize,
}

/// The space for one part in the queue.
pub struct Slot<'a> {
    permit: mpsc::Permit<'a, Part>,
    footprint: &'a Footprint,
}

impl ToClient {
    /// Returns a sender, and the body that it writes.
    pub fn new(caller: &Caller) -> (ToClient, Body) {
        let (parts, body) = wire::written();
        let window_bytes = STREAM_WINDOW_BYTES as usize + if caller.is_in_this_process { EDGE_WINDOW_BYTES } else { 0 };
        (ToClient { parts, footprint: caller.footprint.clone(), window_bytes }, body)
    }

    pub async fn send(&self, bytes: Bytes) -> Result<(), ClientGone> {
        self.reserve(bytes.len()).await.map(|slot| slot.send(bytes))
    }

    /// Waits for space in the queue. Meanwhile the windows count, and the `pending_bytes` of the caller. Cancel-safe.
    pub async fn reserve(&self, pending_bytes: usize) -> Result<Slot<'_>, ClientGone> {
        if let Some(slot) = self.try_slot() {
            return Ok(slot);
        }
        let _unread = self.footprint.kept().of(pending_bytes + self.window_bytes);
        self.slot().await
    }

    /// Sends bytes that other streams send too. Waiting costs no memory until this stream has fallen behind the others,
    /// and alone keeps their `backlog_bytes`. So a burst for many watchers waits for room, and cuts none.
    pub async fn send_shared(&self, bytes: Bytes, backlog_bytes: usize) -> Result<(), ClientGone> {
        let mut slot = pin!(self.slot());
        let slot = match timeout(STALLED_AFTER, &mut slot).await {
            Ok(slot) => slot?,
            Err(_) => {
                let _backlog = self.footprint.kept().of(backlog_bytes);
                slot.await?
            }
        };
        self.footprint.wait_for_room(bytes.len()).await;
        slot.send(bytes);
        Ok(())
    }

    /// Ends the response, after the parts that wait.
    pub async fn end(&self, trailers: HeaderMap) -> Result<(), ClientGone> {
        self.parts.send(Part::Trailers(trailers)).await.map_err(|_| ClientGone)
    }

    pub async fn closed(&self) {
        self.parts.closed().await;
    }

    pub fn is_closed(&self) -> bool {
        self.parts.is_closed()
    }

    fn try_slot(&self) -> Option<Slot<'_>> {
        let permit = self.parts.try_reserve_many(self.free_places_needed()).ok()?.next()?;
        Some(Slot { permit, footprint: &self.footprint })
    }

    async fn slot(&self) -> Result<Slot<'_>, ClientGone> {
        let permit =
            self.parts.reserve_many(self.free_places_needed()).await.ok().and_then(|mut permits| permits.next());
        Ok(Slot { permit: permit.ok_or(ClientGone)?, footprint: &self.footprint })
    }

    /// A stream that must not read ahead waits until its whole queue is free.
    fn free_places_needed(&self) -> usize {
        let is_empty = self.parts.capacity() == self.parts.max_capacity();
        let may_read_ahead = || self.footprint.waiting_bytes() < READ_AHEAD_BYTES && self.footprint.may_read_ahead();
        if is_empty || may_read_ahead() { 1 } else { self.parts.max_capacity() }
    }
}

impl Slot<'_> {
    pub fn send(self, bytes: Bytes) {
        let _charge = self.footprint.waiting().of(bytes.len());
        self.permit.send(Part::Counted { bytes, _charge });
    }
}

/// Makes each piece of a response count until the connection has written it.
pub fn count_response(response: Response<Body>, footprint: Footprint) -> Response<Body> {
    response.map(|body| Body::new(Counted { body, footprint }))
}

struct Counted {
    body: Body,
    footprint: Footprint,
}

impl http_body::Body for Counted {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        frame.map_ok(|frame| frame.map_data(|bytes| self.footprint.waiting().attach(bytes)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use conclave_budget::Memory;
    use futures::FutureExt;

    use super::*;

    const KIB: usize = 1 << 10;

    fn stream_in(memory: &Memory) -> (ToClient, Body) {
        let (parts, body) = wire::written();
        (ToClient { parts, footprint: Footprint::new(memory, None), window_bytes: 256 * KIB }, body)
    }

    /// Returns how many parts of this size the queue takes.
    fn fill(to_client: &ToClient, bytes: usize) -> usize {
        std::iter::from_fn(|| to_client.send(vec![0; bytes].into()).now_or_never()).count()
    }

    #[tokio::test]
    async fn stream_reads_ahead_by_bytes_and_only_one_part_while_memory_is_short() {
        let memory = Memory::new(16 << 20);
        for (held, bytes, parts) in [(0, KIB, 8), (0, 128 * KIB, 2), (0, 1 << 20, 1), (6 << 20, KIB, 1)] {
            let _held = Footprint::new(&memory, None).kept().of(held);
            let (to_client, _body) = stream_in(&memory);
            assert_eq!(fill(&to_client, bytes), parts, "{bytes} B beside {held} B");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn shared_burst_beyond_the_memory_reaches_all_watchers_and_cuts_none() {
        let memory = Memory::new(1 << 20);
        let batch = Bytes::from(vec![0; 256 * KIB]);
        let watch = async || {
            let (to_client, mut body) = stream_in(&memory);
            to_client.send_shared(batch.clone(), 1 << 20).await.unwrap();
            tokio::time::sleep(STALLED_AFTER / 4).await;
            assert!(matches!(wire::read(&mut body).await, wire::Read::Data(bytes) if bytes == batch));
        };
        futures::future::join_all((0..50).map(|_| watch())).await;
        assert_eq!((memory.cuts(), memory.budget().used()), (0, 0));
    }
}
