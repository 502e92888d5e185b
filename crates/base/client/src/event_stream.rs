//! Server streams of events. These streams carry the same events as the subscriptions of a session, and suit programs
//! that need no session.
//!
//! ```text
//! open ──lost──► lost ──opened again after the cursor──► open …
//!   │ end, refusal  │ time limit, refusal
//!   └──────► ended ◄┘
//! ```
//!
//! A stream tracks its cursor, the last revision received. After a call to [`EventStream::reconnecting`], a lost stream
//! reopens itself and continues after the cursor. The application thus sees every event once and in order, even if
//! gateways fail.

use std::time::Duration;

use conclave_proto::methods::Call;
use conclave_proto::v1::*;
use tokio::time::Instant;
use tonic::{Status, Streaming};

use crate::reconnect::Attempts;
use crate::{Client, ClientError, Update, UpdateKind};

/// A request for a stream of events.
pub trait StreamRequest: Call + Clone {
    /// Converts a response of the stream to an [`Update`]. Returns `None` for a kind of response that this client does
    /// not know, which a newer server may send.
    #[doc(hidden)]
    fn update(element: Self::Response) -> Option<Update>;
}

/// A request whose stream can be reopened without missing events. The request for ephemeral messages does not implement
/// this trait, because a client misses the ephemeral messages that are sent while it is disconnected.
pub trait Resumable: StreamRequest {}

/// A stream of events. Dropping it cancels the call.
#[derive(Debug)]
pub struct EventStream<R: StreamRequest> {
    client: Client,
    request: R,
    state: State<R::Response>,
    cursor: u64,
    /// State of the attempts to reconnect. `None` if this stream does not reconnect, but ends when its connection is
    /// lost.
    attempts: Option<Attempts>,
}

#[derive(Debug)]
enum State<E> {
    Open {
        // Boxed, because `Streaming` is many times larger than the other variants of this enum.
        stream: Box<Streaming<E>>,
        /// True once any response has arrived on this stream.
        heard: bool,
    },
    Lost {
        try_at: Instant,
    },
    /// Opening the stream failed with a transient error. If the application called [`EventStream::reconnecting`], the
    /// stream retries. If not, `next` returns this error.
    Refused(ClientError),
    Ended,
}

impl<R: StreamRequest> EventStream<R> {
    /// Opens the event stream for any streaming request. Methods such as [`Client::follow_messages`] are wrappers
    /// around this function.
    pub async fn open(client: &Client, request: R) -> Result<Self, ClientError> {
        let state = match client.stream(request.clone()).await.map_err(ClientError::from) {
            Ok(stream) => State::Open { stream: Box::new(stream), heard: false },
            // If the cluster reports a transient error, keep the error in the stream instead of failing here. The
            // caller may still call `reconnecting`, and the stream then retries. A connection failure has no `reason`,
            // and so fails in the next match arm.
            Err(error) if error.reason.is_some() && error.is_transient() => State::Refused(error),
            Err(error) => return Err(error),
        };
        Ok(EventStream { client: client.clone(), request, state, cursor: 0, attempts: None })
    }

    /// Returns the next batch of events or notice, such as a gap. Returns `None` after the stream has ended or returned
    /// an error. Cancel-safe.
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

    /// Returns the highest revision received, or 0 before the first element. Pass this revision to a new stream to
    /// continue where this one stopped.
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

    /// Handles a stream failure. If the stream may retry after `error`, schedules a reconnect and returns `None`. If
    /// not, ends the stream and returns `error`.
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
    /// Makes the stream reconnect after a lost connection, and continue after the last revision that it received. After
    /// each loss, the stream retries for up to `limit`. A permanent error still ends the stream.
    ///
    /// Events arrive once and in order. The `Live` marker, which says that the stream has caught up, arrives again
    /// after each reconnect.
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
impl Resumable for FollowStreamRequest {}
impl Resumable for WatchJobRequest {}
impl Resumable for WatchRoomRequest {}
impl Resumable for WatchFilesRequest {}
/// The server sends the initial list of entries in parts. If the connection is lost before the last part, the resumed
/// stream sends a new list, starting from part 0.
impl Resumable for WatchEntriesRequest {}
impl Resumable for OpenDocumentRequest {}
/// After a reconnect, the server resends the deliveries that the consumer has not acknowledged or nacked yet. The
/// consumer may therefore see a delivery twice, with the same attempt number.
///
/// That applies after a host or gateway has restarted. If instead a running gateway loses its connection to the client,
/// the cluster assumes that the consumer crashed. The consumer's open deliveries then fail, and their items are
/// delivered again with a new attempt number.
impl Resumable for ConsumeItemsRequest {}
/// After a reconnect, the stream starts again with the full list of participants.
impl Resumable for WatchParticipantsRequest {}
