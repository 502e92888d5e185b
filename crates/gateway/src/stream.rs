//! Server streams: one request, elements for as long as the client listens.
//!
//! ```text
//! request ──► collected ──► asking the leader ──► open: elements are handed on
//!                                 ▲   │ 10 s without a leader, or refused      │ the host's last word, client gone,
//!                                 │   └──────────────► ended ◄─────────────────┤ token over, the gateway stops
//!                                 └────────────────────────────────────────────┘ host lost
//! ```
//!
//! A stream outlives its host as a session does: the next leader is asked with the same request and, where the method
//! has a place for it, with the last revision that the client was given; the client notices a pause. What it was given
//! is never sent again and nothing is passed over, because an element's revision counts once the element is handed on.
//! A method without such a place is begun anew. Hosts are told the same name for the stream each time, so that a
//! consumer of a queue goes on as who it was. The gateway also reports to the host when the client of a consumer
//! disconnects. The host cannot detect that itself, because its stream ends in the same way when the gateway stops.
//!
//! The client gets its response headers once a host has accepted the stream, see [`PendingStream`].
//! Elements are handed on as bytes, many at a time; of each only its revision is read. The host is not read while the
//! client's stream is full: that is the back pressure. On an idle stream the client gets empty batches, so that proxies do
//! not close it. A deadline is the client's own to keep.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::envelope::{NO_CREATE, peek_field_1, peek_revision, with_after_revision};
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
use crate::course::{Course, Failed, STREAM_PATIENCE};
use crate::frames::{Deframer, Run, framed, prefixed};
use crate::pool::StreamGuard;
use crate::reply::{PendingStream, Reply};
use crate::retained::RetainedBudget;
use crate::routing::ShardHost;
use crate::session::{COME_BACK_WITHIN_MS, MAX_HOST_FRAME_BYTES};
use crate::unary;
use crate::wire::{self, Onward, Part, Read};

/// How long a client whose stream finds no place is asked to stay away.
const OVERLOADED_FOR: Duration = Duration::from_secs(1);
/// Hosts of version 0.1.0 answer UNIMPLEMENTED. They treat a crash like any other end of a stream.
const REPORT_DISCONNECT: &str = "/conclave.internal.v1.ConsumerService/ReportDisconnect";
const CLIENT_GONE: &str = "the client has gone";

/// Opens the client's stream and serves it in a task of its own, owned by the gateway.
pub fn open(core: &Arc<Core>, caller: Caller, method: &'static Method, headers: &HeaderMap, body: Body) -> Reply {
    if core.streams.len() >= core.options.max_streams {
        return wire::refused(&ApiError::overloaded(OVERLOADED_FOR).into()).into();
    }
    let (to_client, response_body) = wire::written();
    let (refuse, refused) = oneshot::channel();
    let onward = caller.onward(headers).of_stream(core.jitter.number());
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
    let last_word = tokio::select! {
        biased;
        () = to_client.closed() => Status::cancelled(CLIENT_GONE),
        () = core.closing.cancelled() => {
            let wait = core.jitter.duration_ms(COME_BACK_WITHIN_MS);
            ApiError::draining().retry_after(wait).into()
        }
        () = caller.token_ended() => ApiError::token_expired().into(),
        status = drive(&core, &caller, &onward, method, body, &to_client, (&mut refuse, &mut asked)) => status,
    };
    if let Some(asked) = asked.filter(|_| method.resume == Resume::AsConsumer && to_client.is_closed()) {
        asked.report_disconnect(&caller).await;
    }
    // Both fail only when the client has gone.
    let _ = match refuse {
        Some(refuse) => refuse.send(last_word).is_ok(),
        None => to_client.send(Part::Trailers(wire::trailers(&last_word))).await.is_ok(),
    };
}

/// Serves the stream to its end. Losing a host is no end. Sets `refuse` to none once a host has accepted the stream.
async fn drive<'a>(
    core: &'a Core,
    caller: &Caller,
    onward: &'a Onward,
    method: &'static Method,
    body: Body,
    to_client: &mpsc::Sender<Part>,
    (refuse, asked): (&mut Option<oneshot::Sender<Status>>, &mut Option<Asked<'a>>),
) -> Status {
    let asked = match Asked::collect(core, caller, onward, method, body).await {
        Ok(collected) => asked.insert(collected),
        Err(status) => return status,
    };
    let mut course = Course::new(core, asked.shard, STREAM_PATIENCE);
    let mut failed = None;
    loop {
        let opened = match course.open(failed.take(), |host| asked.attempt(host)).await {
            Ok(opened) => opened,
            Err(status) => return status,
        };
        *refuse = None;
        let host = opened.host.clone();
        let (taken, stopped) = asked.hand_on(opened, &course, to_client).await;
        match stopped {
            Stopped::Ended(status) => return status,
            Stopped::Lost(lost) => {
                tracing::debug!(path = method.path, failure = ?lost.failure, "stream lost its host");
                // A host that takes streams and loses them at once uses up the patience as a silent one does.
                if taken == Taken::Elements {
                    course = Course::after(core, asked.shard, STREAM_PATIENCE, host);
                }
                failed = Some(lost);
            }
        }
    }
}

/// A stream at a host.
struct Opened {
    host: ShardHost,
    body: Body,
    _guard: StreamGuard,
}

/// What came of a host before its stream stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Taken {
    Nothing,
    Elements,
}

enum Stopped {
    /// With the client's last word.
    Ended(Status),
    /// The host is lost; the stream is not.
    Lost(Failed),
}

/// What the client asked for, and how far it was answered.
struct Asked<'a> {
    core: &'a Core,
    onward: &'a Onward,
    method: &'static Method,
    shard: ShardId,
    request: Request,
    /// The last one that an element carried which the client was given; 0 before that.
    revision: u64,
}

impl<'a> Asked<'a> {
    async fn collect(
        core: &'a Core,
        caller: &Caller,
        onward: &'a Onward,
        method: &'static Method,
        body: Body,
    ) -> Result<Self, Status> {
        let request = unary::collect(body).await?;
        let resource = peek_field_1(request.single()).map_err(ApiError::from)?.unwrap_or_default();
        let room = unary::room_of(resource)?;
        let request = Request::keep(request.single(), core.retained.clone())?;
        let shard = unary::shard_of(core, caller, &room).await?;
        Ok(Asked { core, onward, method, shard, request, revision: 0 })
    }

    async fn attempt(&self, host: ShardHost) -> Result<Opened, Failed> {
        let request = self.onward.request(self.method.path, None, wire::single(prefixed(&self.request_now())));
        let (response, guard) = self.core.pool.call(&host.address, request).await?;
        let (head, body) = response.into_parts();
        match wire::status_of(&head.headers) {
            Some(status) => Err(Failed::ended(Some(status))),
            None => Ok(Opened { host, body, _guard: guard }),
        }
    }

    /// The request, to go on behind what the client was given.
    fn request_now(&self) -> Bytes {
        match self.method.resume {
            _ if self.revision == 0 => self.request.message.clone(),
            Resume::AfterRevision => with_after_revision(&self.request.message, self.revision),
            Resume::AfterRevisionWithoutCreate => {
                [&with_after_revision(&self.request.message, self.revision)[..], &NO_CREATE].concat().into()
            }
            Resume::FromStart | Resume::AsConsumer | Resume::Unspecified => self.request.message.clone(),
        }
    }

    /// Reports to the host that the client disconnected.
    async fn report_disconnect(&self, caller: &Caller) {
        let Asked { core, onward, shard, request, .. } = self;
        let call = unary::Call { core, caller, path: REPORT_DISCONNECT, onward: (*onward).clone(), deadline: None };
        if let Err(status) = call.to_shard(*shard, prefixed(&request.message)).await {
            tracing::debug!(code = ?status.code(), "disconnect of a consumer not reported; a crash will not count as an attempt");
        }
    }

    /// Hands elements on until the stream stops, or until another host is known to lead the shard.
    async fn hand_on(
        &mut self,
        mut opened: Opened,
        course: &Course<'_>,
        to_client: &mpsc::Sender<Part>,
    ) -> (Taken, Stopped) {
        let mut led_elsewhere = pin!(self.core.router.led_elsewhere(self.shard, opened.host.node));
        let mut deframer = Deframer::new(MAX_HOST_FRAME_BYTES);
        let mut taken = Taken::Nothing;
        loop {
            let read = tokio::select! {
                biased;
                read = wire::read(&mut opened.body) => read,
                (leader, term) = &mut led_elsewhere => return (taken, Stopped::Lost(Failed::deposed(&leader, term))),
                () = tokio::time::sleep(self.core.options.max_stream_idle) => {
                    if to_client.send(Part::Data(self.empty_batch())).await.is_err() {
                        return (taken, Stopped::Ended(Status::cancelled(CLIENT_GONE)));
                    }
                    continue;
                }
            };
            let runs = match read {
                Read::Data(bytes) => match deframer.push_apart(bytes) {
                    Ok(runs) => runs,
                    Err(_) => return (taken, Stopped::Lost(Failed::cut())),
                },
                Read::Broken => return (taken, Stopped::Lost(Failed::cut())),
                Read::End(trailers) => return (taken, ended(trailers.as_ref().and_then(wire::status_of))),
            };
            for run in runs.into_iter().filter(|run| !run.is_empty()) {
                if taken == Taken::Nothing {
                    course.succeeded();
                    taken = Taken::Elements;
                }
                if let Err(status) = self.note(&run) {
                    return (taken, Stopped::Ended(status));
                }
                if to_client.send(Part::Data(run.into_bytes())).await.is_err() {
                    return (taken, Stopped::Ended(Status::cancelled(CLIENT_GONE)));
                }
            }
        }
    }

    /// Encodes an element without events. It repeats the client's cursor. All streaming methods number these fields alike.
    fn empty_batch(&self) -> Bytes {
        let body = Some(follow_messages_response::Body::EventBatch(EventBatch::default()));
        framed(&FollowMessagesResponse { revision: self.cursor(), body })
    }

    /// Returns the revision up to which the client has everything. Before the first element it is that of its request.
    fn cursor(&self) -> u64 {
        match self.method.resume {
            Resume::AfterRevision | Resume::AfterRevisionWithoutCreate if self.revision == 0 => {
                // `after_revision` has the same number as the revision of an element.
                peek_revision(&self.request.message).unwrap_or_default()
            }
            _ => self.revision,
        }
    }

    /// Takes note of the revisions of what is handed on next.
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

/// A host's end of a stream: well, with a status to look into, or cut off.
fn ended(status: Option<Status>) -> Stopped {
    match status {
        Some(status) if status.code() == Code::Ok => Stopped::Ended(status),
        status => Stopped::Lost(Failed::ended(status)),
    }
}

/// A request that is kept as long as its stream.
struct Request {
    /// In a buffer of its own.
    message: Bytes,
    budget: Arc<RetainedBudget>,
}

impl Request {
    fn keep(message: &[u8], budget: Arc<RetainedBudget>) -> Result<Self, Status> {
        if !budget.take_standing(message.len()) {
            return Err(ApiError::overloaded(OVERLOADED_FOR).into());
        }
        Ok(Request { message: Bytes::copy_from_slice(message), budget })
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        self.budget.give_back_standing(self.message.len());
    }
}
