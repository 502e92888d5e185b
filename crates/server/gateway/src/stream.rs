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
//!
//! Watchers that get the same events [share](audience) one stream from the host.

mod audience;
mod element;
mod forward;
mod shared;
pub mod upstream;
mod watch_key;

use std::sync::Arc;

use bytes::Bytes;
use conclave_admission::Flow;
use conclave_budget::{Footprint, Held};
use conclave_proto::envelope::{MARKS_HEADER, NO_CREATE, override_after_revision, peek_resource_name, peek_revision};
use conclave_proto::events::EventBatch;
use conclave_proto::methods::{Method, Resume};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{FollowMessagesResponse, follow_messages_response};
use conclave_types::ShardId;
use http::{HeaderMap, HeaderValue};
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;

pub use self::audience::Audiences;
use self::forward::{Forwarding, Stopped};
use self::upstream::Upstream;
use self::watch_key::{Joining, WatchKey};
use crate::auth::Caller;
use crate::collect::{collect, stream_request_limit};
use crate::core::Core;
use crate::frames::{framed, prefixed};
use crate::metering::{note_failure, resource_of};
use crate::output::ToClient;
use crate::reply::{PendingStream, Reply};
use crate::retry_loop::{Failed, RetryLoop, STREAM_RETRY_TIMEOUT};
use crate::routing::ShardHost;
use crate::session::RECONNECT_DELAY_MS;
use crate::unary;
use crate::wire::{self, Onward};

/// Path of the internal method by which the gateway tells a host that a queue consumer has disconnected.
const REPORT_DISCONNECT: &str = "/conclave.internal.v1.ConsumerService/ReportDisconnect";
const CLIENT_GONE: &str = "the client has gone";

/// Opens a server stream for the client, and spawns a task in `Core::streams` to serve the stream.
pub fn open(core: &Arc<Core>, caller: Caller, method: &'static Method, headers: &HeaderMap, body: Body) -> Reply {
    let place = match core.places.streams.take(&caller) {
        Ok(place) => place,
        Err(error) => return wire::refused(&error.into()).into(),
    };
    let (to_client, response_body) = ToClient::new(&caller);
    let (refuse, refused) = oneshot::channel();
    let onward = caller.onward(headers).with_stream_id(core.jitter.number());
    core.streams.spawn(serve(core.clone(), caller, onward, method, body, (to_client, refuse), place));
    Reply::Pending(PendingStream { refused, body: response_body })
}

async fn serve(
    core: Arc<Core>,
    caller: Caller,
    onward: Onward,
    method: &'static Method,
    body: Body,
    (to_client, refuse): (ToClient, oneshot::Sender<Status>),
    _place: Held,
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
        note_failure(&*asked.account, method.name, resource_of(&asked.request), &final_status);
    }
    if let Some(asked) = asked.filter(|_| method.resume == Resume::AsConsumer && to_client.is_closed()) {
        asked.report_disconnect(&caller).await;
    }
    // Ignore the result: sending the final status fails only if the client has disconnected.
    let _ = match refuse {
        Some(refuse) => refuse.send(final_status).is_ok(),
        None => to_client.end(wire::trailers(&final_status)).await.is_ok(),
    };
}

/// Forwards a host's responses to the client until the stream ends. After each host failure, sends the request again.
/// `refuse` holds a channel for rejecting the call, and the gateway sends no response headers while that channel is
/// open. This function closes the channel once a host has accepted the request.
async fn drive<'a>(
    core: &'a Arc<Core>,
    caller: &Caller,
    onward: &'a Onward,
    method: &'static Method,
    body: Body,
    to_client: &ToClient,
    (refuse, asked): (&mut Option<oneshot::Sender<Status>>, &mut Option<StreamCall<'a>>),
) -> Status {
    let asked = match StreamCall::collect(core, caller, onward, method, body).await {
        Ok(collected) => asked.insert(collected),
        Err(status) => return status,
    };
    let mut retry_loop = RetryLoop::new(core, asked.shard, STREAM_RETRY_TIMEOUT);
    let key = WatchKey::of(method, &asked.request, &caller.claims);
    asked.has_marks = key.as_ref().is_some_and(|key| key.joining == Joining::AtMark);
    let member = key.map(|key| core.audiences.enter(key));
    let (mut failed, mut hides_live) = (None, false);
    loop {
        let opened = match retry_loop.open(failed.take(), |host| asked.attempt(host)).await {
            Ok(opened) => opened,
            Err(status) => return status,
        };
        *refuse = None;
        let host = opened.host.clone();
        let mut forwarding =
            Forwarding { call: asked, member: member.as_ref(), to_client, hides_live, has_response: false };
        let Err(stopped) = forwarding.run(opened, &retry_loop).await;
        hides_live = matches!(stopped, Stopped::Unshared);
        match stopped {
            Stopped::Ended(status) => return status,
            Stopped::Unshared => retry_loop = RetryLoop::new(core, asked.shard, STREAM_RETRY_TIMEOUT),
            Stopped::Lost(lost) => {
                tracing::debug!(path = method.path, failure = ?lost.failure, "stream lost its host");
                // Restart the retry timeout only if the host sent at least one response. An unconditional restart would
                // retry forever against a host that accepts each stream and immediately drops it.
                if forwarding.has_response {
                    retry_loop = RetryLoop::after(core, asked.shard, STREAM_RETRY_TIMEOUT, host);
                }
                failed = Some(lost);
            }
        }
    }
}

/// The client's request and the progress of its stream.
pub struct StreamCall<'a> {
    core: &'a Arc<Core>,
    onward: &'a Onward,
    method: &'static Method,
    shard: ShardId,
    flow: Flow,
    /// The request, which is kept for resending.
    request: Bytes,
    footprint: Footprint,
    account: Arc<dyn conclave_auth::meter::Account>,
    /// The revision of the last stream message forwarded to the client, or 0 if none.
    revision: u64,
    /// True if the host is asked for marks, which the client never sees.
    has_marks: bool,
}

impl<'a> StreamCall<'a> {
    async fn collect(
        core: &'a Arc<Core>,
        caller: &Caller,
        onward: &'a Onward,
        method: &'static Method,
        body: Body,
    ) -> Result<Self, Status> {
        let request = collect(body, stream_request_limit(method), &caller.footprint).await?;
        let resource = peek_resource_name(request.single()).map_err(ApiError::from)?.unwrap_or_default();
        let room = unary::parse_room_name_from_resource(resource)?;
        let account = core.metering.connect(caller, method.name, resource)?;
        let footprint = caller.footprint.clone();
        // The copy lets the connection free its receive buffer.
        let copy = Bytes::copy_from_slice(request.single());
        drop(request);
        let request = footprint.kept().attach(copy);
        let shard = unary::shard_of(core, caller, &room).await?;
        let host = core.router.first(shard).map(|host| host.node);
        let flow = Flow { host, project: caller.project().clone(), room: Some(room) };
        // A stream opens in its turn, but never counts as in flight.
        drop(core.admission.admit(&flow, request.len()).await);
        Ok(StreamCall { core, onward, method, shard, flow, request, footprint, account, revision: 0, has_marks: false })
    }

    async fn attempt(&self, host: ShardHost) -> Result<Upstream, Failed> {
        let mut request =
            self.onward.request(self.method.path, None, wire::single(prefixed(&self.request_for_next_attempt())));
        if self.has_marks {
            request.headers_mut().insert(MARKS_HEADER, HeaderValue::from_static("1"));
        }
        let (response, guard) = self.core.stream_pool.call(&host.address, request).await?;
        let (head, body) = response.into_parts();
        match wire::status_of(&head.headers) {
            Some(status) => Err(Failed::ended(Some(status))),
            None => Ok(Upstream::new(host, body, guard, &self.footprint)),
        }
    }

    /// Returns the request to send to the next host. If the method can resume, the request asks only for events after
    /// the last revision that the client received.
    fn request_for_next_attempt(&self) -> Bytes {
        match self.method.resume {
            _ if self.revision == 0 => self.request.clone(),
            Resume::AfterRevision => override_after_revision(&self.request, self.revision),
            Resume::AfterRevisionWithoutCreate => {
                [&override_after_revision(&self.request, self.revision)[..], &NO_CREATE].concat().into()
            }
            Resume::FromStart | Resume::AsConsumer | Resume::Unspecified => self.request.clone(),
        }
    }

    /// Tells the shard's leader that the queue consumer of this stream has disconnected.
    async fn report_disconnect(&self, caller: &Caller) {
        let StreamCall { core, onward, shard, request, .. } = self;
        let call = unary::Call {
            core,
            caller,
            path: REPORT_DISCONNECT,
            onward: (*onward).clone(),
            deadline: None,
            is_bundled: false,
        };
        if let Err(status) = call.forward_read_to_shard(*shard, prefixed(request)).await {
            tracing::debug!(code = ?status.code(), "disconnect of a consumer not reported; a crash will not count as an attempt");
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
                peek_revision(&self.request).unwrap_or_default()
            }
            _ => self.revision,
        }
    }
}
