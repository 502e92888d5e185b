//! Counts the responses that wait for a gateway, and ends those that have stalled while memory is tight.
//!
//! A gateway stops reading a response whose client has stopped. Ending it frees all that the host keeps for it. The
//! gateway sees a broken stream once it reads on, and resumes from its client's position.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use conclave_admission::Held;
use http_body::{Body as HttpBody, Frame};
use parking_lot::Mutex;
use tokio::time::sleep;
use tonic::Status;
use tonic::body::Body;

use super::{HostMemory, MemoryShare};

/// Time without reading after which a response counts as stalled.
const STALLED_AFTER: Duration = Duration::from_secs(2);
/// Number of searches in a row that must find a response unread.
const SEARCHES: u32 = 4;
/// HTTP/2 cannot give back what it was handed. Once a quarter of the part is in use, it gets only pieces of this size.
const PIECE_BYTES: usize = 16 << 10;

type Slot = Mutex<Option<Source>>;

/// The counted responses of a host, by the address of their slot.
#[derive(Default)]
pub(super) struct OpenStreams(Mutex<BTreeMap<usize, Weak<Slot>>>);

/// A response body whose data counts against a share until it is written.
struct CountedBody {
    /// Empty once the host has ended the response.
    slot: Arc<Slot>,
    memory: Arc<HostMemory>,
}

struct Source {
    body: Body,
    share: MemoryShare,
    /// Data that is handed out in pieces.
    rest: Bytes,
    /// Number of searches since data was last handed out. `None` while the response has nothing to send.
    unread_for: Option<u32>,
}

struct CountedBytes {
    bytes: Bytes,
    _held: Held,
}

impl HostMemory {
    /// Counts the body of a response that has a [`MemoryShare`] among its extensions.
    pub fn count_output(self: &Arc<Self>, mut response: http::Response<Body>) -> http::Response<Body> {
        let Some(share) = response.extensions_mut().remove::<MemoryShare>() else { return response };
        response.map(|body| {
            let slot = Arc::new(Mutex::new(Some(Source { body, share, rest: Bytes::new(), unread_for: None })));
            self.streams.0.lock().insert(Arc::as_ptr(&slot).addr(), Arc::downgrade(&slot));
            Body::new(CountedBody { slot, memory: self.clone() })
        })
    }

    /// Ends stalled responses whenever memory is tight. Sets no timer while there is room.
    pub async fn end_stalled_responses(self: Arc<Self>) {
        loop {
            self.output.0.room_wanted.notified().await;
            while [&self.output, &self.read_ahead, &self.recent_events].iter().any(|part| part.0.budget.is_tight()) {
                self.search();
                sleep(STALLED_AFTER / SEARCHES).await;
            }
        }
    }

    fn search(&self) {
        let slots: Vec<_> = self.streams.0.lock().values().filter_map(Weak::upgrade).collect();
        for slot in slots {
            // A response that is being polled has not stalled.
            let stalled = slot.try_lock().and_then(|mut source| source.take_if(Source::has_stalled));
            drop(stalled);
        }
    }
}

impl Source {
    /// Counts one search.
    fn has_stalled(&mut self) -> bool {
        self.unread_for = self.unread_for.map(|searches| searches + 1);
        self.unread_for > Some(SEARCHES)
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.unread_for = None;
        if self.rest.is_empty() {
            let bytes = match ready!(Pin::new(&mut self.body).poll_frame(cx)).transpose()?.map(Frame::into_data) {
                Some(Ok(bytes)) => bytes,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            };
            self.rest = Bytes::from_owner(CountedBytes { _held: self.share.charge(bytes.len()), bytes });
        }
        self.unread_for = Some(0);
        let part = &self.share.part.0;
        if part.budget.is_tight() {
            part.room_wanted.notify_one();
        }
        let data = if part.budget.used() <= part.budget.limit() / 4 {
            std::mem::take(&mut self.rest)
        } else {
            // HTTP/2 takes pieces up to the stream's window, however slowly it can write them.
            let bytes = Bytes::copy_from_slice(&self.rest.split_to(PIECE_BYTES.min(self.rest.len())));
            Bytes::from_owner(CountedBytes { _held: self.share.charge(bytes.len()), bytes })
        };
        if self.rest.is_empty() {
            // An empty slice can still keep its whole buffer.
            self.rest = Bytes::new();
        }
        Poll::Ready(Some(Ok(Frame::data(data))))
    }
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match &mut *self.slot.lock() {
            Some(source) => source.poll_frame(cx),
            None => Poll::Ready(Some(Err(Status::unavailable("the response was not read while memory was short")))),
        }
    }
}

impl Drop for CountedBody {
    fn drop(&mut self) {
        self.memory.streams.0.lock().remove(&Arc::as_ptr(&self.slot).addr());
    }
}

impl AsRef<[u8]> for CountedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
