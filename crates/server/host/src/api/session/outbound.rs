//! The outgoing half of a session stream: a bounded queue of frames, followed by the final status.
//!
//! The final status bypasses the queue, so the host can end a stream even if the queue is full. Each queued frame of
//! events holds one of [`EVENT_FRAMES`] semaphore permits until the frame leaves the queue. Events therefore never fill
//! the whole queue, and space remains for replies even if the client does not read.

use std::sync::Arc;

use conclave_admission::Held;
use conclave_proto::v1;
use futures::stream::{self, Stream, StreamExt};
use prost::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::faults::Fault;
use crate::memory::MemoryShare;

/// Number of places in the queue of outgoing frames that are reserved for replies.
const REPLIES: usize = 1_024;
/// Maximum number of queued event frames. Each holds up to 64 KiB, or a single event.
pub const EVENT_FRAMES: usize = 16;
/// Size from which a queued frame counts against the share of memory. The reply to a write is usually smaller.
const COUNTED_BYTES: usize = 256;

/// Permit to queue one event frame.
pub type EventPermit = OwnedSemaphorePermit;

struct Waiting {
    frame: v1::ServerFrame,
    place: Option<EventPermit>,
    memory: Option<Held>,
}

/// Sender for a session's outgoing frames.
pub struct Outbound {
    frames: mpsc::Sender<Waiting>,
    places: Arc<Semaphore>,
    last: oneshot::Sender<Option<Status>>,
    /// While this has no room, the session fetches no events and starts no reads.
    pub memory: MemoryShare,
}

/// Reason why a frame could not be queued.
pub enum SendFailure {
    /// The queue is full because the client reads too slowly. Contains the frame.
    Full(Box<Unqueued>),
    /// The receiver was dropped.
    Gone,
}

/// A frame to be sent once the queue has capacity.
pub struct Unqueued(Waiting);

/// Creates the sender and the response stream of a session.
pub fn outbound(memory: MemoryShare) -> (Outbound, impl Stream<Item = Result<v1::ServerFrame, Status>> + Send) {
    let (frames, waiting) = mpsc::channel(REPLIES + EVENT_FRAMES);
    let (last, last_word) = oneshot::channel();
    let end = stream::once(last_word).filter_map(|last: Result<Option<Status>, _>| async {
        match last {
            Ok(status) => status.map(Err),
            // The session's task was dropped before it finished. Return an error, so that the client does not see a
            // clean end of stream.
            Err(_) => Some(Err(Fault::no_leader().into())),
        }
    });
    let taken = ReceiverStream::new(waiting).map(|Waiting { frame, place, memory }| {
        drop((place, memory));
        Ok(frame)
    });
    let places = Arc::new(Semaphore::new(EVENT_FRAMES));
    (Outbound { frames, places, last, memory }, taken.chain(end))
}

impl Outbound {
    /// Queues a reply unless the queue is full.
    pub fn try_send(&self, frame: v1::ServerFrame) -> Result<(), SendFailure> {
        self.try_queue(frame, None)
    }

    /// Queues a frame of events, unless the queue is full.
    pub fn try_send_events(&self, frame: v1::ServerFrame, place: EventPermit) -> Result<(), SendFailure> {
        self.try_queue(frame, Some(place))
    }

    fn try_queue(&self, frame: v1::ServerFrame, place: Option<EventPermit>) -> Result<(), SendFailure> {
        let bytes = frame.encoded_len();
        let memory = (bytes >= COUNTED_BYTES).then(|| self.memory.charge(bytes));
        self.frames.try_send(Waiting { frame, place, memory }).map_err(|refused| match refused {
            mpsc::error::TrySendError::Full(waiting) => SendFailure::Full(Box::new(Unqueued(waiting))),
            mpsc::error::TrySendError::Closed(_) => SendFailure::Gone,
        })
    }

    /// Waits for queue capacity, then queues the frame. Cancel-safe: sends nothing if dropped.
    pub async fn send(&self, Unqueued(waiting): Unqueued) -> Result<(), SendFailure> {
        self.frames.send(waiting).await.map_err(|_| SendFailure::Gone)
    }

    /// Acquires a permit for an event frame, if one is free.
    pub fn try_acquire_event_permit(&self) -> Option<EventPermit> {
        self.places.clone().try_acquire_owned().ok().filter(|_| self.memory.has_room(0))
    }

    /// Waits until the outgoing queue has space for a frame of events, and returns a permit for that space.
    /// Cancel-safe.
    pub async fn place(&self) -> Option<EventPermit> {
        self.memory.wait_for_room(0).await;
        self.places.clone().acquire_owned().await.ok()
    }

    /// Waits until the response stream is dropped.
    pub async fn closed(&self) {
        self.frames.closed().await;
    }

    /// Ends the stream after the queued frames: with `status`, or cleanly if it is `None`.
    pub fn end(self, status: Option<Status>) {
        // The receiver may have been dropped already.
        let _ = self.last.send(status);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;
    use tonic::Code;

    use super::*;

    fn outbound() -> (Outbound, impl Stream<Item = Result<v1::ServerFrame, Status>>) {
        super::outbound(crate::memory::HostMemory::new(1 << 30).output.share("shop", "ada"))
    }

    fn all(stream: impl Stream<Item = Result<v1::ServerFrame, Status>>) -> Vec<Result<u64, Code>> {
        let all = stream.map(|next| next.map(|frame| frame.reply_to).map_err(|status| status.code())).collect();
        pin!(all).now_or_never().expect("the stream has ended")
    }

    fn frame(reply_to: u64) -> v1::ServerFrame {
        v1::ServerFrame { reply_to, ..Default::default() }
    }

    #[test]
    fn final_status_follows_all_frames_even_when_the_queue_is_full() {
        let (outbound, stream) = outbound();
        let room = REPLIES + EVENT_FRAMES;
        for number in 0..room as u64 {
            assert!(outbound.try_send(frame(number)).is_ok());
        }
        assert!(matches!(outbound.try_send(frame(0)), Err(SendFailure::Full(_))));
        outbound.end(Some(Status::aborted("over")));
        let seen = all(stream);
        assert_eq!(seen.len(), room + 1);
        assert_eq!(seen.last(), Some(&Err(Code::Aborted)));
    }

    #[test]
    fn dropping_the_sender_ends_the_stream_with_unavailable() {
        let (outbound, stream) = outbound();
        drop(outbound);
        assert_eq!(all(stream), [Err(Code::Unavailable)]);
    }

    #[test]
    fn ending_the_stream_cleanly_sends_no_error_status() {
        let (outbound, stream) = outbound();
        assert!(outbound.try_send(frame(7)).is_ok());
        outbound.end(None);
        assert_eq!(all(stream), [Ok(7)]);
    }

    #[test]
    fn event_permit_is_released_when_its_frame_is_read() {
        let (outbound, stream) = outbound();
        let mut stream = pin!(stream);
        for number in 0..EVENT_FRAMES as u64 {
            let place = outbound.try_acquire_event_permit().expect("a place");
            assert!(outbound.try_send_events(frame(number), place).is_ok());
        }
        assert!(outbound.try_acquire_event_permit().is_none());
        assert!(outbound.try_send(frame(99)).is_ok());
        assert!(stream.next().now_or_never().is_some());
        assert!(outbound.try_acquire_event_permit().is_some());
    }
}
