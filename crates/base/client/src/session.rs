//! A session: an ordered stream of frames in one room that survives lost connections.
//!
//! ```text
//! opening ──Welcome──► attached ──stream lost, GoAway──► reconnecting ──Welcome──► attached …
//!    │                    │                                   │ time limit, or permanent error
//!    └────────────────────┴──────────────► closed ◄───────────┘
//! ```
//!
//! Calling a method queues its frame immediately, so frames are sent in call order. The returned future resolves to the
//! reply, and may be awaited later, in any order, or dropped.

mod calls;
mod codec;
mod driver;
mod offer;
mod presence;
mod shared;
mod subscription;
mod window;

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::methods::{Framed, Kind};
use conclave_proto::v1::client_frame::Body as Request;
use conclave_proto::v1::server_frame::Body as Response;
use conclave_proto::v1::*;
use conclave_types::limits::{MAX_FRAME_BYTES, MAX_UNACKNOWLEDGED_BYTES, MAX_UNACKNOWLEDGED_FRAMES};
use prost::Message;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, unconstrained};
use tonic::Code;

use crate::{Client, ClientError};
pub use calls::{CallReceiver, CallSender};
pub use offer::{IncomingCall, Offer};
use presence::Change;
use shared::{Purpose, Shared, Waiting};
pub use subscription::Subscription;
use window::{FrameClass, Full, WindowLimits};

/// Bytes to reserve in each frame for the encoded `sequence` and `acknowledged` fields, including their protobuf tags.
const ENVELOPE_BYTES: usize = 32;

#[derive(Debug, Clone)]
pub struct SessionOptions {
    /// Time for which the session tries to reconnect before its pending frames fail. Default 30 s.
    pub reconnect_for: Duration,
    /// Maximum number of writes in flight: 1 to 1,024. If the cluster has a lower limit, the session uses the cluster's
    /// limit. Default 1,024.
    pub window: usize,
}

impl Default for SessionOptions {
    fn default() -> Self {
        SessionOptions { reconnect_for: Duration::from_secs(30), window: MAX_UNACKNOWLEDGED_FRAMES }
    }
}

/// An open session. Dropping the session resets its stream immediately. To wait for outstanding replies first, call
/// [`Session::close`].
#[derive(Debug)]
pub struct Session {
    shared: Arc<Shared>,
    driver: Option<JoinHandle<()>>,
}

type ReplySender = oneshot::Sender<Result<Response, ClientError>>;

/// The reply to one frame.
#[must_use = "the frame is on its way; its reply says whether it was taken"]
#[derive(Debug)]
pub struct Reply<T> {
    receiver: oneshot::Receiver<Result<Response, ClientError>>,
    kind: PhantomData<fn() -> T>,
}

impl<T: FromResponse> Future for Reply<T> {
    type Output = Result<T, ClientError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        // Bypass tokio's cooperative budget, which makes a task yield after 128 ready replies. With the budget, a task
        // that awaits thousands of replies at once would poll all pending replies again after every 128.
        let receiver = std::pin::pin!(unconstrained(&mut self.receiver));
        receiver.poll(context).map(|received| {
            let response = received.map_err(|_| ClientError::closed())??;
            T::from_response(response)
                .ok_or_else(|| ClientError::new(Code::Internal, None, "the reply is not of the request's kind"))
        })
    }
}

/// A response that a session frame can carry.
pub trait FromResponse: Sized {
    #[doc(hidden)]
    fn from_response(response: Response) -> Option<Self>;
}

impl FromResponse for Subscribed {
    fn from_response(response: Response) -> Option<Self> {
        if let Response::Subscribed(subscribed) = response { Some(subscribed) } else { None }
    }
}

macro_rules! frame_methods {
    ($($variant:ident: $method:ident($request:ident) -> $response:ident;)*) => {
        /// One method for each request that a session can send. See `proto/conclave/v1` for their behaviour and errors.
        ///
        /// - Writes are durable: applied once and in order, even if connections fail.
        /// - After a reconnect, the session resends an unanswered `receive_items` request. The server returns the
        ///   deliveries that it chose for the original request, if their leases have not ended.
        /// - A reconnect may duplicate Yjs awareness updates and ephemeral messages.
        /// - `attach_participant` adds the session's one participant to the room, or changes the participant's role and
        ///   attributes. The session renews the participant's lease, and adds the participant again after every
        ///   reconnect; see [`Session::detached`].
        /// - To serve a toolkit, use [`Session::offer`], which sends `register_toolkit` and `unregister_toolkit`.
        impl Session {
            $(pub fn $method(&self, request: $request) -> Reply<$response> {
                self.call(request)
            })*
        }

        $(impl FromResponse for $response {
            fn from_response(response: Response) -> Option<Self> {
                $request::response_of(response)
            }
        })*
    };
}

conclave_proto::for_each_frame!(frame_methods);

impl Session {
    /// Opens a session in a room (`rooms/{room}`) with the default options.
    pub async fn open(client: &Client, room: &str) -> Result<Session, ClientError> {
        Session::open_with(client, room, SessionOptions::default()).await
    }

    pub async fn open_with(client: &Client, room: &str, options: SessionOptions) -> Result<Session, ClientError> {
        if !(1..=MAX_UNACKNOWLEDGED_FRAMES).contains(&options.window) {
            let rule = format!("window must be 1 to {MAX_UNACKNOWLEDGED_FRAMES}, not {}", options.window);
            return Err(ClientError::new(Code::InvalidArgument, None, rule));
        }
        let limits = WindowLimits { frames: options.window, bytes: MAX_UNACKNOWLEDGED_BYTES };
        let shared = Arc::new(Shared::new(limits));
        let (opened, welcomed) = oneshot::channel();
        let driver = tokio::spawn(driver::run(shared.clone(), client.clone(), room.to_owned(), options, opened));
        let session = Session { shared, driver: Some(driver) };
        welcomed.await.map_err(|_| ClientError::closed())??;
        Ok(session)
    }

    /// Waits until the session's participant is no longer in the room, and returns the error that caused this. Either
    /// the session has ended, or the server refused to add the participant again after a reconnect.
    pub async fn detached(&self) -> ClientError {
        self.shared.wait_for_end_or_detach().await
    }

    /// Subscribes to one of the resources listed for `Subscribe` in `proto/conclave/v1/session.proto`. Returns once the
    /// host has confirmed the subscription. After a reconnect, the subscription continues after the last revision that
    /// it received. The subscription does not report writes made through this session.
    ///
    /// Once a subscription has 64 unread updates, the whole session stops receiving events and replies. To avoid a
    /// deadlock, read the subscription in one task and await replies in another task.
    pub async fn subscribe(&self, request: Subscribe) -> Result<Subscription, ClientError> {
        let (number, updates) = self.shared.add_subscription(request.clone())?;
        let subscription = Subscription::new(self.shared.clone(), number, updates);
        let body = Some(Request::Subscribe(request));
        let frame = ClientFrame { subscription: number, body, ..Default::default() };
        let asked: Reply<Subscribed> = self.put(FrameClass::Transient, frame, |_| Purpose::Subscribe(number));
        match asked.await {
            Ok(Subscribed {}) => Ok(subscription),
            Err(error) => {
                self.shared.remove_subscription(number);
                Err(error)
            }
        }
    }

    /// Waits until the session can send another frame immediately, without exceeding its limit on frames in flight.
    /// Call this method before each frame when sending many frames. Frames over the limit wait in a queue, and the
    /// session rejects new frames once that queue is full.
    pub async fn ready(&self) {
        self.shared.ready().await;
    }

    /// Returns the room's unique id, as the server reported it when the session last connected.
    pub fn room_uid(&self) -> String {
        self.shared.room_uid()
    }

    /// Returns the number of times the session has resumed after losing its stream.
    pub fn resumes(&self) -> u64 {
        self.shared.resumes()
    }

    /// Waits for the outstanding replies, acknowledges them, and ends the stream. Subscriptions end immediately.
    /// Unfinished calls are aborted, and the outputs that tools have finished get five seconds to reach their callers.
    pub async fn close(mut self) {
        self.shared.close_calls().await;
        self.shared.close();
        if let Some(driver) = self.driver.take() {
            // Awaiting the background task fails if the runtime cancelled that task. The task has ended either way, so
            // ignore the error.
            let _ = driver.await;
        }
    }

    /// Sends a request of any kind as a session frame. Methods such as [`Session::send_items`] are wrappers around this
    /// method.
    pub fn call<R: Framed>(&self, request: R) -> Reply<R::Response> {
        let class = if R::METHOD.kind == Kind::Write { FrameClass::Durable } else { FrameClass::Transient };
        let body = request.into_body();
        let attaches = matches!(body, Request::AttachParticipant(_));
        let detaches = if let Request::DetachParticipant(request) = &body { Some(request.name.clone()) } else { None };
        self.put(class, ClientFrame { body: Some(body), ..Default::default() }, |frame| match detaches {
            Some(name) => Purpose::Present(Change::Detach(name)),
            None if attaches => Purpose::Present(Change::Attach(frame.clone())),
            None => Purpose::Ask,
        })
    }

    /// Encodes and queues a frame.
    ///
    /// The callback `purpose` returns the kind of request, which tells the session how to handle the reply. The
    /// callback receives the encoded frame, without a sequence number. For an AttachParticipant request, the session
    /// keeps these bytes to resend them after a reconnect.
    fn put<T>(&self, class: FrameClass, frame: ClientFrame, purpose: impl FnOnce(&Bytes) -> Purpose) -> Reply<T> {
        let (reply, receiver) = oneshot::channel();
        let size = frame.encoded_len() + ENVELOPE_BYTES;
        if size > MAX_FRAME_BYTES {
            let why = format!("frame of {size} bytes is over the limit of {MAX_FRAME_BYTES} bytes");
            refuse(reply, ClientError::new(Code::ResourceExhausted, Some(ErrorReason::TooLarge), why));
        } else {
            let frame = Bytes::from(frame.encode_to_vec());
            let purpose = purpose(&frame);
            self.shared.enqueue(class, frame, Waiting { reply, purpose });
        }
        Reply { receiver, kind: PhantomData }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some(driver) = self.driver.take() {
            driver.abort();
            // Reset the client's half of the gRPC stream. Aborting the driver task alone would leave that half open.
            self.shared.abort_stream();
        }
    }
}

fn refuse(reply: ReplySender, error: ClientError) {
    // Sending fails if the caller has dropped the reply future. Callers may do that, so the failure is ignored.
    let _ = reply.send(Err(error));
}

impl From<Full> for ClientError {
    fn from(Full: Full) -> Self {
        let message = "more frames are queued than a session may hold; wait for `ready` or for replies";
        ClientError::new(Code::ResourceExhausted, Some(ErrorReason::WindowExceeded), message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn polling_1000_ready_replies_completes_all_without_yielding() {
        let reply = |_| {
            let (reply, receiver) = oneshot::channel();
            refuse(reply, ClientError::closed());
            Reply::<SendItemsResponse> { receiver, kind: PhantomData }
        };
        let mut replies: Vec<_> = (0..1_000).map(reply).collect();
        let taken = std::future::poll_fn(|context| {
            Poll::Ready(replies.iter_mut().map(|reply| Pin::new(reply).poll(context)).filter(Poll::is_ready).count())
        });
        assert_eq!(taken.await, 1_000);
    }

    #[tokio::test]
    async fn dropping_a_session_resets_its_stream_instead_of_ending_it_cleanly() {
        let shared = Arc::new(Shared::new(WindowLimits { frames: 1, bytes: 1 }));
        let mut frames = shared.begin("rooms/a");
        let hello = futures::StreamExt::next(&mut frames).await;
        assert!(matches!(hello, Some(codec::Sent::Frame(_))));
        shared.abort_stream();
        let last = futures::StreamExt::next(&mut frames).await;
        assert!(matches!(last, Some(codec::Sent::Abandoned)));
    }
}
