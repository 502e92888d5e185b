//! Server streams of events. They carry the same events as session subscriptions, for programs that need no session.
//!
//! ```text
//! open ──lost──► lost ──opened again after the cursor──► open …
//!   │ end, refusal  │ time limit, refusal
//!   └──────► ended ◄┘
//! ```
//!
//! A stream tracks its cursor, the last revision received. With [`EventStream::reconnecting`] it resumes after that
//! cursor, so the reader sees every event once and in order even if gateways fail.

use std::time::Duration;

use conclave_proto::methods::Call;
use conclave_proto::v1::*;
use tokio::time::Instant;
use tonic::{Status, Streaming};

use crate::reconnect::Attempts;
use crate::{Client, ClientError, Update, UpdateKind};

/// A request for a stream of events.
pub trait StreamRequest: Call + Clone {
    /// Converts a stream element to an update; `None` for an element kind that only a later version knows.
    #[doc(hidden)]
    fn update(element: Self::Response) -> Option<Update>;
}

/// A request whose stream can be reopened without missing events. Ephemeral messages do not qualify, because messages
/// sent while the client is disconnected are lost.
pub trait Resumable: StreamRequest {}

/// A stream of events. Dropping it cancels the call.
#[derive(Debug)]
pub struct EventStream<R: StreamRequest> {
    client: Client,
    request: R,
    state: State<R::Response>,
    cursor: u64,
    /// Reconnection state; `None` if a lost connection ends the stream.
    attempts: Option<Attempts>,
}

#[derive(Debug)]
enum State<E> {
    Open {
        // In a box, because it is many times larger than the other states.
        stream: Box<Streaming<E>>,
        /// True once any element has arrived on this stream.
        heard: bool,
    },
    Lost {
        try_at: Instant,
    },
    /// Opening the stream failed with a transient error. The stream retries if [`EventStream::reconnecting`] was
    /// called; otherwise the reader gets this error.
    Refused(ClientError),
    Ended,
}

impl<R: StreamRequest> EventStream<R> {
    /// Opens any event stream. The named methods of [`Client`] are wrappers around this one.
    pub async fn open(client: &Client, request: R) -> Result<Self, ClientError> {
        let state = match client.stream(request.clone()).await.map_err(ClientError::from) {
            Ok(stream) => State::Open { stream: Box::new(stream), heard: false },
            // Keep a transient error from the cluster, so that a reconnecting stream can retry. Connection failures
            // have no `reason`, and are returned immediately.
            Err(error) if error.reason.is_some() && error.is_transient() => State::Refused(error),
            Err(error) => return Err(error),
        };
        Ok(EventStream { client: client.clone(), request, state, cursor: 0, attempts: None })
    }

    /// Returns the next element, or `None` after the stream has ended or returned an error. Cancel-safe.
    pub async fn next(&mut self) -> Option<Result<Update, ClientError>> {
        loop {
            let failed = match &mut self.state {
                State::Ended => return None,
                State::Open { stream, heard } => match stream.message().await {
                    Ok(Some(element)) => {
                        *heard = true;
                        let Some(update) = R::update(element) else { continue };
                        self.cursor = self.cursor.max(update.revision);
                        // Skip empty batches, which are keepalives on an idle stream.
                        if matches!(&update.kind, UpdateKind::Events(batch) if batch.is_empty()) {
                            continue;
                        }
                        return Some(Ok(update));
                    }
                    Ok(None) => {
                        self.state = State::Ended;
                        return None;
                    }
                    Err(status) => status.into(),
                },
                State::Refused(error) => error.clone(),
                State::Lost { try_at } => {
                    tokio::time::sleep_until(*try_at).await;
                    match self.reopen().await {
                        Ok(stream) => {
                            self.state = State::Open { stream, heard: false };
                            continue;
                        }
                        Err(error) => error,
                    }
                }
            };
            if let Some(error) = self.lose(failed) {
                return Some(Err(error));
            }
        }
    }

    /// Returns the highest revision received, from which another stream can resume. 0 before the first element.
    pub fn cursor(&self) -> u64 {
        self.cursor
    }

    async fn reopen(&self) -> Result<Box<Streaming<R::Response>>, ClientError> {
        let mut request = self.request.clone();
        if self.cursor > 0 {
            request.resume_after(self.cursor);
        }
        let deadline = self.attempts.as_ref().map_or_else(Instant::now, Attempts::deadline);
        let opened = tokio::time::timeout_at(deadline, self.client.stream(request)).await;
        let opened = opened.unwrap_or_else(|_late| Err(Status::unavailable("no answer in time")));
        Ok(Box::new(opened?))
    }

    /// Schedules a reconnect after `error`, or ends the stream and returns the error.
    fn lose(&mut self, error: ClientError) -> Option<ClientError> {
        let heard = matches!(self.state, State::Open { heard: true, .. });
        let Some(attempts) = self.attempts.as_mut().filter(|_| error.is_transient()) else {
            self.state = State::Ended;
            return Some(error);
        };
        if heard {
            attempts.restart();
        }
        if attempts.is_past_time_limit() {
            self.state = State::Ended;
            return Some(error);
        }
        tracing::debug!(%error, "event stream lost");
        self.state = State::Lost { try_at: attempts.next(error.retry_after) };
        None
    }
}

impl<R: Resumable> EventStream<R> {
    /// Makes the stream resume after its cursor when it is lost, retrying for up to `limit` after each loss. Permanent
    /// errors still end it. Events arrive once and in order; `Live` is repeated after each reconnect.
    pub fn reconnecting(mut self, limit: Duration) -> Self {
        self.attempts = Some(Attempts::new(limit));
        self
    }
}

macro_rules! stream_requests {
    ($($method:ident($request:ident) -> $element:ident in $module:ident;)*) => {$(
        impl StreamRequest for $request {
            fn update(element: $element) -> Option<Update> {
                let kind = match element.body? {
                    $module::Body::EventBatch(batch) => UpdateKind::Events(batch),
                    $module::Body::Gap(gap) => UpdateKind::Gap(gap),
                    $module::Body::Live(live) => UpdateKind::Live(live),
                };
                Some(Update { revision: element.revision, kind })
            }
        }
    )*};
}

conclave_proto::for_each_stream!(stream_requests);

impl Resumable for FollowMessagesRequest {}
impl Resumable for WatchRoomRequest {}
/// A stream that is lost in the middle of a snapshot gets a new snapshot, from part 0.
impl Resumable for WatchEntriesRequest {}
impl Resumable for OpenDocumentRequest {}
/// A resumed stream first resends the deliveries that the consumer holds, so a delivery may arrive twice with the same
/// attempt number. The exception is a broken connection between client and gateway, which counts as a consumer crash.
/// The held deliveries then fail, and their items arrive with a new attempt number.
impl Resumable for ConsumeItemsRequest {}
/// A resumed stream starts with a new snapshot.
impl Resumable for WatchParticipantsRequest {}
