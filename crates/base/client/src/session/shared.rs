//! State shared by the `Session` handle, the session's background task (the driver) and the encoder of its gRPC stream.
//!
//! The encoder takes outgoing frames from this state through [`FrameStream`], which the connection polls. The driver
//! passes incoming replies and events to this state. The lock is held only briefly and never across an await.
//!
//! A new stream sends frames in this order:
//!
//! 1. the frames that restore the participant and the subscriptions, because the new gateway may not know them;
//! 2. the unanswered frames of earlier streams;
//! 3. new frames.
//!
//! The subscriptions are restored before any request is resent. So even across a reconnect, the client receives the
//! reply to a request only after the events that happened before that request.

mod calls;

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use conclave_calls::{Endpoint, Ticket};
use conclave_proto::v1::client_frame::Body as Request;
use conclave_proto::v1::server_frame::Body as Response;
use conclave_proto::v1::{ClientFrame, Hello, Limits, Ping, Subscribe, Welcome};
use futures::Stream;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use tokio::sync::{Notify, mpsc};

use super::codec::Sent;
use super::presence::{Change, Presence};
use super::subscription::{Overflow, Subscriptions, UpdateResult};
use super::window::{FrameClass, Outgoing, Window, WindowLimits};
use super::{ReplySender, refuse};
use crate::ClientError;

/// Default interval between pings. Pings also renew the lease of the session's participant, so a session with a short
/// lease pings more often.
const PING_INTERVAL: Duration = Duration::from_secs(15);

/// Record of a frame that waits for its reply. Holds the channel that passes the reply to the caller, and the kind of
/// request that the frame carries.
#[derive(Debug)]
pub struct Waiting {
    pub reply: ReplySender,
    pub purpose: Purpose,
}

#[derive(Debug)]
pub enum Purpose {
    /// The reply is passed to the caller and changes nothing in the session's state.
    Ask,
    /// The reply confirms the subscription with this number.
    Subscribe(u64),
    /// The reply confirms that the session's participant was attached or detached.
    Present(Change),
    /// The reply is for the session's calls.
    Calls(Ticket),
}

#[derive(Debug)]
pub struct Shared {
    state: Mutex<State>,
    /// Wakes waiting tasks in these cases:
    ///
    /// - The limits on unacknowledged frames may now allow another frame.
    /// - The session is closing or has ended.
    /// - The server refused to put the participant back into the room after a reconnect.
    changed: Notify,
}

#[derive(Debug)]
struct State {
    window: Window<Waiting>,
    limits: WindowLimits,
    subscriptions: Subscriptions,
    presence: Presence,
    calls: Option<Box<Endpoint>>,
    /// `rooms/{room}`.
    room: String,
    /// The ping waiting to be sent, if any.
    ping: Option<Outgoing>,
    /// Queue of frames that expect no reply, such as Unsubscribe. The queue stays small, because each subscription adds
    /// only about two frames: one that restores it after a reconnect, and one that ends it. The same holds for the
    /// session's participant.
    control_frames: VecDeque<Bytes>,
    /// Id of the gRPC stream that may send frames. Each reconnect opens a stream with a higher id. `None` while
    /// disconnected.
    stream: Option<u64>,
    streams: u64,
    resumes: u64,
    encoder: Option<Waker>,
    resume_token: Bytes,
    room_uid: String,
    /// True once the application has closed the session and only waits for outstanding replies.
    closing: bool,
    /// The error that ended the session.
    over: Option<ClientError>,
}

impl Shared {
    pub fn new(limits: WindowLimits) -> Self {
        let state = State {
            window: Window::new(limits),
            limits,
            subscriptions: Subscriptions::default(),
            presence: Presence::default(),
            calls: None,
            room: String::new(),
            ping: None,
            control_frames: VecDeque::new(),
            stream: None,
            streams: 0,
            resumes: 0,
            encoder: None,
            resume_token: Bytes::new(),
            room_uid: String::new(),
            closing: false,
            over: None,
        };
        Shared { state: Mutex::new(state), changed: Notify::new() }
    }

    pub fn enqueue(&self, class: FrameClass, body: Bytes, waiting: Waiting) {
        let mut state = self.state.lock();
        if let Some(over) = &state.over {
            let error = over.clone();
            drop(state);
            return refuse(waiting.reply, error);
        }
        let presents = matches!(waiting.purpose, Purpose::Present(_));
        if let Err((full, waiting)) = state.window.enqueue(class, body, waiting) {
            drop(state);
            return refuse(waiting.reply, full.into());
        }
        if presents {
            state.presence.ask();
        }
        wake(state);
    }

    pub async fn ready(&self) {
        self.until(|state| state.over.is_some() || state.window.has_room()).await;
    }

    pub fn add_subscription(&self, request: Subscribe) -> Result<(u64, mpsc::Receiver<UpdateResult>), ClientError> {
        self.state.lock().subscriptions.add(request)
    }

    /// Forgets a subscription that was refused.
    pub fn remove_subscription(&self, number: u64) {
        self.state.lock().subscriptions.remove(number);
    }

    /// Ends a subscription after the application dropped its handle.
    pub fn unsubscribe(&self, number: u64) {
        let mut state = self.state.lock();
        // While the session is reconnecting, do not queue an Unsubscribe frame. The session will not restore this
        // subscription on the new stream, which has the same effect.
        if let Some(frame) = state.subscriptions.abandon(number).filter(|_| state.stream.is_some()) {
            state.control_frames.push_back(frame);
            wake(state);
        }
    }

    pub fn credit(&self, number: u64, events: u32) {
        let mut state = self.state.lock();
        // While the session is reconnecting, do not queue a Credit frame. After the reconnect, the session sends a new
        // Subscribe frame, whose credit already includes `events`.
        if let Some(frame) = state.subscriptions.credit(number, events).filter(|_| state.stream.is_some()) {
            state.control_frames.push_back(frame);
            wake(state);
        }
    }

    /// Starts closing the session. Subscriptions end immediately, but the stream stays open until all outstanding
    /// replies have arrived.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.closing = true;
        state.subscriptions.clear();
        wake(state);
        self.changed.notify_waiters();
    }

    pub fn room_uid(&self) -> String {
        self.state.lock().room_uid.clone()
    }

    pub fn resumes(&self) -> u64 {
        self.state.lock().resumes
    }

    /// Returns the error that ended the session. Returns `None` if the session is still open, or if the application
    /// closed the session.
    pub fn failure(&self) -> Option<ClientError> {
        let state = self.state.lock();
        state.over.clone().filter(|error| !state.closing && *error != ClientError::closed())
    }

    /// Waits until the session ends, or until the server refuses to put the participant back into the room after a
    /// reconnect. Returns the error.
    pub async fn wait_for_end_or_detach(&self) -> ClientError {
        self.until(|state| state.over.is_some() || state.presence.lost().is_some()).await;
        let state = self.state.lock();
        state.presence.lost().or(state.over.as_ref()).cloned().unwrap_or_else(ClientError::closed)
    }

    /// Waits until the session is closing or has ended.
    pub async fn wait_until_closing_or_ended(&self) {
        self.until(|state| state.closing || state.over.is_some()).await;
    }

    async fn until(&self, done: impl Fn(&State) -> bool) {
        loop {
            let notified = self.changed.notified();
            if done(&self.state.lock()) {
                return;
            }
            notified.await;
        }
    }
}

/// Methods used by the driver task.
impl Shared {
    /// Prepares a new gRPC stream for the session. Frames without a reply are queued again, and are sent once the
    /// server has accepted the stream with a Welcome frame.
    pub fn begin(self: &Arc<Self>, room: &str) -> FrameStream {
        let mut state = self.state.lock();
        state.streams += 1;
        room.clone_into(&mut state.room);
        state.stream = None;
        state.ping = None;
        state.control_frames.clear();
        state.window.restart();
        let outdated = state.encoder.take();
        let hello = Hello {
            room: room.to_owned(),
            resume_token: state.resume_token.clone(),
            sent_sequence: state.window.highest_sent_sequence(),
            unanswered: state.window.has_unanswered_write(),
        };
        let hello = bare(0, encoded(Request::Hello(hello)));
        let number = state.streams;
        drop(state);
        if let Some(outdated) = outdated {
            outdated.wake();
        }
        FrameStream { shared: self.clone(), number, hello: Some(hello) }
    }

    pub fn welcome(&self, number: u64, welcome: Welcome) {
        let mut state = self.state.lock();
        if let Some(limits) = welcome.limits {
            let limits = narrower(state.limits, limits);
            state.window.set_limits(limits);
        }
        state.resume_token = welcome.resume_token;
        state.room_uid = welcome.room_uid;
        state.stream = Some(number);
        // After a reconnect, put the session's participant back into the room before renewing the subscriptions. A
        // subscription to ephemeral messages depends on the participant being in the room.
        let renewals = state.presence.renewal().into_iter().chain(state.subscriptions.renewals());
        state.control_frames = renewals.collect();
        state.update_calls(Endpoint::resume);
        wake(state);
    }

    /// Handles a further Welcome on the same stream. The gateway has then restored everything but toolkits and calls.
    pub fn welcome_after_failover(&self, welcome: Welcome) {
        let mut state = self.state.lock();
        state.resume_token = welcome.resume_token;
        state.update_calls(Endpoint::resume);
        wake(state);
    }

    pub fn increment_resume_count(&self) {
        self.state.lock().resumes += 1;
    }

    pub fn answer(&self, sequence: u64, result: Result<Response, ClientError>) {
        let mut state = self.state.lock();
        let reply = state.window.answer(sequence).map(|waiting| {
            let aside = match waiting.purpose {
                Purpose::Ask => None,
                Purpose::Calls(ticket) => {
                    let reply = result.clone().map_err(|error| error.to_frame_status());
                    state.update_calls(|calls| calls.answered(ticket, reply));
                    None
                }
                Purpose::Present(change) => state.presence.answered(change, &result),
                Purpose::Subscribe(number) if result.is_ok() => state.subscriptions.begin(number),
                Purpose::Subscribe(number) => {
                    state.subscriptions.remove(number);
                    None
                }
            };
            state.control_frames.extend(aside);
            waiting.reply
        });
        // Wake the encoder. This reply may have made room in the send window for another frame. If the session is
        // closing, this may also have been the last outstanding reply.
        wake(state);
        self.changed.notify_waiters();
        if let Some(reply) = reply {
            let _ = reply.send(result);
        }
    }

    /// Puts an update into a subscription's buffer. If the buffer is full, returns the update to the caller instead.
    pub fn hand(&self, subscription: u64, told: UpdateResult) -> Option<Overflow> {
        self.state.lock().subscriptions.hand(subscription, told)
    }

    /// Records that the server refused to put the session's participant back into the room after a reconnect.
    pub fn record_failed_participant_reattach(&self, why: ClientError) {
        let mut state = self.state.lock();
        state.update_calls(|calls| calls.end_offers(&why.to_frame_status()));
        state.presence.lose(why);
        wake(state);
        self.changed.notify_waiters();
    }

    /// Returns the current ping interval.
    pub fn pulse(&self) -> Duration {
        self.state.lock().presence.pulse().map_or(PING_INTERVAL, |pulse| pulse.min(PING_INTERVAL))
    }

    /// Queues a ping. Like any frame, the ping also tells the cluster which replies the client has received.
    pub fn ping(&self) {
        let mut state = self.state.lock();
        let acknowledged = state.window.acknowledged();
        state.window.take_unsent_ack();
        state.ping.get_or_insert_with(|| bare(acknowledged, encoded(Request::Ping(Ping::default()))));
        state.update_calls(Endpoint::flush);
        wake(state);
    }

    pub fn store_resume_token(&self, token: Bytes) {
        self.state.lock().resume_token = token;
    }

    pub fn is_closed(&self) -> bool {
        let state = self.state.lock();
        state.closing && state.window.is_idle()
    }

    /// Ends the session and resets its gRPC stream. After a reset, the server does not remove the participant from the
    /// room immediately, as it would after a clean end of the stream.
    pub fn abort_stream(&self) {
        self.state.lock().streams += 1;
        self.finish(ClientError::closed());
    }

    /// Ends the session: fails every unanswered frame and ends every subscription.
    pub fn finish(&self, error: ClientError) {
        let mut state = self.state.lock();
        state.over = Some(error.clone());
        state.stream = None;
        state.update_calls(|calls| calls.end(&error.to_frame_status()));
        let abandoned = state.window.abandon();
        state.subscriptions.clear();
        wake(state);
        self.changed.notify_waiters();
        for (waiting, may_count) in abandoned {
            // A write that was already sent fails with OUTCOME_UNKNOWN, even if `error` is permanent. A host may have
            // applied the write before the session failed.
            refuse(waiting.reply, if may_count { ClientError::outcome_unknown(&error) } else { error.clone() });
        }
    }
}

/// Releases the lock and then wakes the task that encodes outgoing frames. In this order, the woken task does not block
/// on the lock.
fn wake(mut state: MutexGuard<'_, State>) {
    let encoder = state.encoder.take();
    drop(state);
    if let Some(encoder) = encoder {
        encoder.wake();
    }
}

fn encoded(body: Request) -> Bytes {
    ClientFrame { body: Some(body), ..Default::default() }.encode_to_vec().into()
}

/// Builds a frame with sequence number 0, which tells the server not to reply.
fn bare(acknowledged: u64, body: Bytes) -> Outgoing {
    Outgoing { sequence: 0, acknowledged, body }
}

fn narrower(own: WindowLimits, cluster: Limits) -> WindowLimits {
    let least = |own: usize, cluster: u32| match cluster {
        0 => own,
        cluster => own.min(cluster as usize),
    };
    WindowLimits {
        frames: least(own.frames, cluster.max_unacknowledged_frames),
        bytes: least(own.bytes, cluster.max_unacknowledged_bytes),
    }
}

/// The outgoing frames of one stream, which the encoder polls in order.
pub struct FrameStream {
    shared: Arc<Shared>,
    pub number: u64,
    hello: Option<Outgoing>,
}

impl State {
    fn next(&mut self) -> Option<Outgoing> {
        if let Some(ping) = self.ping.take() {
            return Some(ping);
        }
        match self.control_frames.pop_front() {
            Some(aside) => Some(bare(0, aside)),
            None => self.window.next(),
        }
    }
}

impl Stream for FrameStream {
    type Item = Sent;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Sent>> {
        if let Some(hello) = self.hello.take() {
            return Poll::Ready(Some(Sent::Frame(hello)));
        }
        let mut state = self.shared.state.lock();
        if state.streams != self.number {
            return Poll::Ready(Some(Sent::Abandoned));
        }
        if state.over.is_some() {
            return Poll::Ready(None);
        }
        if state.stream == Some(self.number) {
            if let Some(frame) = state.next() {
                return Poll::Ready(Some(Sent::Frame(frame)));
            }
            if let Some(batch) = state.calls.as_mut().and_then(|calls| calls.next_batch()) {
                return Poll::Ready(Some(Sent::Calls(batch)));
            }
            if state.closing && state.window.is_idle() {
                // If the last replies are not acknowledged yet, send a frame that acknowledges them. With nothing left
                // to acknowledge, end the stream.
                let acknowledged = state.window.take_unsent_ack();
                return Poll::Ready(acknowledged.map(|acknowledged| Sent::Frame(bare(acknowledged, Bytes::new()))));
            }
        }
        state.encoder = Some(context.waker().clone());
        Poll::Pending
    }
}
