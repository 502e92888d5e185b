//! Serves server-streaming calls, and resumes them on the next leader after a host failure.
//!
//! ```text
//! request ──► collected ──► asking the leader ──► open: elements are forwarded
//!                                 ▲   │ 10 s without a leader, or refused      │ final status from host, client gone,
//!                                 │   └──────────────► ended ◄─────────────────┤ token expired, gateway shutdown
//!                                 └────────────────────────────────────────────┘ host lost
//! ```
//!
//! After a host failure, the gateway sends the same request to the next leader. If the method supports resuming, the
//! gateway adds to the request the revision of the last response that it forwarded. The client then sees only a pause,
//! and no response is repeated or skipped. The streams of other methods restart from the beginning.
//!
//! The gateway sends the same stream id to each leader, so a new leader recognises a queue consumer's stream. When a
//! consumer disconnects, the gateway tells the host explicitly. The end of the stream alone would not tell the host,
//! because the stream also ends when the gateway shuts down.
//!
//! The client gets its response headers once a host has accepted the stream, see [`PendingStream`]. The gateway
//! forwards the responses in batches, and decodes only the revision of each. For backpressure, the gateway does not
//! read from the host while the client's stream is full. On an idle stream, the gateway sends responses without events
//! as keep-alives, so that proxies do not close the stream. The gateway does not enforce the client's deadline.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_admission::Flow;
use conclave_proto::envelope::{NO_CREATE, override_after_revision, peek_resource_name, peek_revision};
use conclave_proto::events::EventBatch;
use conclave_proto::methods::{Method, Resume};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{FollowMessagesResponse, follow_messages_response};
use conclave_types::ShardId;
use http::HeaderMap;
use tokio::sync::{mpsc, oneshot};
use tonic::body::Body;
use tonic::{Code, Status};

use crate::auth::Caller;
use crate::core::Core;
use crate::frames::{Deframer, Run, framed, prefixed};
use crate::metering::{note_failure, resource_of};
use crate::pool::OpenStreamGuard;
use crate::reply::{PendingStream, Reply};
use crate::retained::ResendMemoryBudget;
use crate::retry_loop::{Failed, RetryLoop, STREAM_RETRY_TIMEOUT};
use crate::routing::ShardHost;
use crate::session::{MAX_HOST_FRAME_BYTES, RECONNECT_DELAY_MS};
use crate::unary;
use crate::wire::{self, Onward, Part, Read};

/// Retry delay suggested to a client whose stream was rejected because of overload.
const OVERLOADED_FOR: Duration = Duration::from_secs(1);
/// Path of the internal method by which the gateway tells a host that a queue consumer has disconnected. Hosts of
/// version 0.1.0 answer UNIMPLEMENTED. When a consumer's stream ends, those hosts do not know whether the consumer has
/// crashed.
const REPORT_DISCONNECT: &str = "/conclave.internal.v1.ConsumerService/ReportDisconnect";
const CLIENT_GONE: &str = "the client has gone";

/// Opens a server stream for the client, and spawns a task in `Core::streams` to serve the stream.
pub fn open(core: &Arc<Core>, caller: Caller, method: &'static Method, headers: &HeaderMap, body: Body) -> Reply {
    if core.streams.len() >= core.options.max_streams {
        return wire::refused(&ApiError::overloaded(OVERLOADED_FOR).into()).into();
    }
    let (to_client, response_body) = wire::written();
    let (refuse, refused) = oneshot::channel();
    let onward = caller.onward(headers).with_stream_id(core.jitter.number());
    core.streams.spawn(serve(core.clone(), caller, onward, method, body, to_client, refuse));
    Reply::Pending(PendingStream { refused, body: response_body })
}

async fn serve(
    core: Arc<Core>,
    caller: Caller,
    onward: Onward,
    method: &'static Method,
    body: Body,
    to_client: mpsc::Sender<Part>,
    refuse: oneshot::Sender<Status>,
) {
    let (mut refuse, mut asked) = (Some(refuse), None);
    let final_status = tokio::select! {
        biased;
        () = to_client.closed() => Status::cancelled(CLIENT_GONE),
        () = core.closing.cancelled() => {
            let wait = core.jitter.random_duration_in_ms_range(RECONNECT_DELAY_MS);
            ApiError::draining().retry_after(wait).into()
        }
        error = caller.wait_for_end_of_access() => error.into(),
        status = drive(&core, &caller, &onward, method, body, &to_client, (&mut refuse, &mut asked)) => status,
    };
    if let Some(asked) = &asked {
        note_failure(&*asked.account, method.name, resource_of(&asked.request.message), &final_status);
    }
    if let Some(asked) = asked.filter(|_| method.resume == Resume::AsConsumer && to_client.is_closed()) {
        asked.report_disconnect(&caller).await;
    }
    // Ignore the result: sending the final status fails only if the client has disconnected.
    let _ = match refuse {
        Some(refuse) => refuse.send(final_status).is_ok(),
        None => to_client.send(Part::Trailers(wire::trailers(&final_status))).await.is_ok(),
    };
}

/// Forwards a host's responses to the client until the stream ends. After each host failure, sends the request again.
/// `refuse` holds a channel for rejecting the call, and the gateway sends no response headers while that channel is
/// open. This function closes the channel once a host has accepted the request.
async fn drive<'a>(
    core: &'a Core,
    caller: &Caller,
    onward: &'a Onward,
    method: &'static Method,
    body: Body,
    to_client: &mpsc::Sender<Part>,
    (refuse, asked): (&mut Option<oneshot::Sender<Status>>, &mut Option<StreamCall<'a>>),
) -> Status {
    let asked = match StreamCall::collect(core, caller, onward, method, body).await {
        Ok(collected) => asked.insert(collected),
        Err(status) => return status,
    };
    let mut retry_loop = RetryLoop::new(core, asked.shard, STREAM_RETRY_TIMEOUT);
    let mut failed = None;
    loop {
        let opened = match retry_loop.open(failed.take(), |host| asked.attempt(host)).await {
            Ok(opened) => opened,
            Err(status) => return status,
        };
        *refuse = None;
        let host = opened.host.clone();
        let (taken, stopped) = asked.forward_responses_to_client(opened, &retry_loop, to_client).await;
        match stopped {
            Stopped::Ended(status) => return status,
            Stopped::Lost(lost) => {
                tracing::debug!(path = method.path, failure = ?lost.failure, "stream lost its host");
                // Restart the retry timeout only if the host sent at least one response. An unconditional restart would
                // retry forever against a host that accepts each stream and immediately drops it.
                if taken == Taken::Elements {
                    retry_loop = RetryLoop::after(core, asked.shard, STREAM_RETRY_TIMEOUT, host);
                }
                failed = Some(lost);
            }
        }
    }
}

/// An open stream to a host.
struct Opened {
    host: ShardHost,
    body: Body,
    _guard: OpenStreamGuard,
}

/// Tells whether a host sent any responses before its stream stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Taken {
    Nothing,
    Elements,
}

enum Stopped {
    /// The stream ends with this final status for the client.
    Ended(Status),
    /// The host failed, and the stream must be reopened.
    Lost(Failed),
}

/// The client's request and the progress of its stream.
struct StreamCall<'a> {
    core: &'a Core,
    onward: &'a Onward,
    method: &'static Method,
    shard: ShardId,
    request: Request,
    account: Arc<dyn conclave_auth::meter::Account>,
    /// The revision of the last stream message forwarded to the client, or 0 if none.
    revision: u64,
}

impl<'a> StreamCall<'a> {
    async fn collect(
        core: &'a Core,
        caller: &Caller,
        onward: &'a Onward,
        method: &'static Method,
        body: Body,
    ) -> Result<Self, Status> {
        let request = unary::collect(body).await?;
        let resource = peek_resource_name(request.single()).map_err(ApiError::from)?.unwrap_or_default();
        let room = unary::parse_room_name_from_resource(resource)?;
        let account = core.metering.connect(caller, method.name, resource)?;
        let request = Request::keep(request.single(), core.retained.clone())?;
        let shard = unary::shard_of(core, caller, &room).await?;
        let host = core.router.first(shard).map(|host| host.node);
        let flow = Flow { host, project: caller.project().clone(), room: Some(room) };
        // A stream opens in its turn, but never counts as in flight.
        drop(core.admission.admit(&flow, request.message.len()).await);
        Ok(StreamCall { core, onward, method, shard, request, account, revision: 0 })
    }

    async fn attempt(&self, host: ShardHost) -> Result<Opened, Failed> {
        let request =
            self.onward.request(self.method.path, None, wire::single(prefixed(&self.request_for_next_attempt())));
        let (response, guard) = self.core.pool.call(&host.address, request).await?;
        let (head, body) = response.into_parts();
        match wire::status_of(&head.headers) {
            Some(status) => Err(Failed::ended(Some(status))),
            None => Ok(Opened { host, body, _guard: guard }),
        }
    }

    /// Returns the request to send to the next host. If the method can resume, the request asks only for events after
    /// the last revision that the client received.
    fn request_for_next_attempt(&self) -> Bytes {
        match self.method.resume {
            _ if self.revision == 0 => self.request.message.clone(),
            Resume::AfterRevision => override_after_revision(&self.request.message, self.revision),
            Resume::AfterRevisionWithoutCreate => {
                [&override_after_revision(&self.request.message, self.revision)[..], &NO_CREATE].concat().into()
            }
            Resume::FromStart | Resume::AsConsumer | Resume::Unspecified => self.request.message.clone(),
        }
    }

    /// Tells the shard's leader that the queue consumer of this stream has disconnected.
    async fn report_disconnect(&self, caller: &Caller) {
        let StreamCall { core, onward, shard, request, .. } = self;
        let call = unary::Call { core, caller, path: REPORT_DISCONNECT, onward: (*onward).clone(), deadline: None };
        if let Err(status) = call.forward_read_to_shard(*shard, prefixed(&request.message)).await {
            tracing::debug!(code = ?status.code(), "disconnect of a consumer not reported; a crash will not count as an attempt");
        }
    }

    /// Forwards the host's responses to the client until the stream stops, or until the gateway learns that another
    /// host leads the shard.
    async fn forward_responses_to_client(
        &mut self,
        mut opened: Opened,
        retry_loop: &RetryLoop<'_>,
        to_client: &mpsc::Sender<Part>,
    ) -> (Taken, Stopped) {
        let mut led_elsewhere = pin!(self.core.router.wait_for_other_leader(self.shard, opened.host.node));
        let mut deframer = Deframer::new(MAX_HOST_FRAME_BYTES);
        let mut taken = Taken::Nothing;
        loop {
            let read = tokio::select! {
                biased;
                read = wire::read(&mut opened.body) => read,
                (leader, term) = &mut led_elsewhere => return (taken, Stopped::Lost(Failed::deposed(&leader, term))),
                () = tokio::time::sleep(self.core.options.max_stream_idle) => {
                    if to_client.send(Part::Data(self.keep_alive_response())).await.is_err() {
                        return (taken, Stopped::Ended(Status::cancelled(CLIENT_GONE)));
                    }
                    continue;
                }
            };
            let runs = match read {
                Read::Data(bytes) => match deframer.push_without_copying(bytes) {
                    Ok(runs) => runs,
                    Err(_) => return (taken, Stopped::Lost(Failed::cut())),
                },
                Read::Broken => return (taken, Stopped::Lost(Failed::cut())),
                Read::End(trailers) => return (taken, ended(trailers.as_ref().and_then(wire::status_of))),
            };
            for run in runs.into_iter().filter(|run| !run.is_empty()) {
                if taken == Taken::Nothing {
                    retry_loop.succeeded();
                    taken = Taken::Elements;
                }
                self.account.sent(run.bytes().len());
                if let Err(status) = self.note(&run) {
                    return (taken, Stopped::Ended(status));
                }
                if to_client.send(Part::Data(run.into_bytes())).await.is_err() {
                    return (taken, Stopped::Ended(Status::cancelled(CLIENT_GONE)));
                }
            }
        }
    }

    /// Encodes a keep-alive response: no events, and the last revision that the client has received.
    /// `FollowMessagesResponse` can stand in for the response of every streaming method, because all use the same field
    /// numbers.
    fn keep_alive_response(&self) -> Bytes {
        let body = Some(follow_messages_response::Body::EventBatch(EventBatch::default()));
        framed(&FollowMessagesResponse { revision: self.cursor(), body })
    }

    /// Returns the revision up to which the client has all events. Before the stream's first response, this is the
    /// request's `after_revision`.
    fn cursor(&self) -> u64 {
        match self.method.resume {
            Resume::AfterRevision | Resume::AfterRevisionWithoutCreate if self.revision == 0 => {
                // `peek_revision` also works on the request, because its `after_revision` has the same field number as
                // a response's `revision`.
                peek_revision(&self.request.message).unwrap_or_default()
            }
            _ => self.revision,
        }
    }

    /// Sets `self.revision` to the last nonzero revision in `run`, a batch of responses that is about to be forwarded
    /// to the client.
    fn note(&mut self, run: &Run) -> Result<(), Status> {
        for message in run.messages() {
            let revision = peek_revision(run.payload(message)).map_err(|error| {
                tracing::error!(path = self.method.path, %error, "a host broke the protocol");
                Status::from(ApiError::internal("a host's element"))
            })?;
            if revision > 0 {
                self.revision = revision;
            }
        }
        Ok(())
    }
}

/// Decides what happens after a host's stream has ended. With status OK, the client's stream also ends. With an error
/// or without a status, the retry loop decides whether to reopen the stream.
fn ended(status: Option<Status>) -> Stopped {
    match status {
        Some(status) if status.code() == Code::Ok => Stopped::Ended(status),
        status => Stopped::Lost(Failed::ended(status)),
    }
}

/// The request of a server stream, kept for resending until the stream ends. Its size counts towards the gateway's
/// memory budget.
struct Request {
    /// The request's bytes. They are copied out of the connection's receive buffer, so that the buffer can be freed.
    message: Bytes,
    budget: Arc<ResendMemoryBudget>,
}

impl Request {
    fn keep(message: &[u8], budget: Arc<ResendMemoryBudget>) -> Result<Self, Status> {
        if !budget.reserve_bytes_for_stream(message.len()) {
            return Err(ApiError::overloaded(OVERLOADED_FOR).into());
        }
        Ok(Request { message: Bytes::copy_from_slice(message), budget })
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        self.budget.release_long_lived_bytes(self.message.len());
    }
}
