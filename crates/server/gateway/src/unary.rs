//! Forwards unary calls: reads the request, routes it by the resource name in field 1, and relays request and response
//! as bytes.

use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use conclave_admission::{Flow, Ticket};
use conclave_proto::envelope::peek_resource_name;
use conclave_proto::methods::{Kind, Method};
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::v1::ErrorReason;
use conclave_types::{RoomName, ShardId};
use http::HeaderMap;
use prost::encoding::{DecodeContext, WireType, decode_key, skip_field};
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};
use tower::retry::budget::Budget;

use crate::auth::Caller;
use crate::bundles::Write;
use crate::core::Core;
use crate::frames::{FrameError, PREFIX_BYTES, Run};
use crate::pool::Pool;
use crate::retry::{Repeat, may_be_returned_before_duplicate_check};
use crate::retry_loop::{Failed, RetryLoop, Verdict};
use crate::routing::ShardHost;
use crate::wire::{self, Onward, Read};

/// Retry timeout for a call without a deadline. Longer than any election takes.
pub const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a host's response that the gateway buffers. The limit is only a safeguard: hosts keep responses
/// within 4 MiB, the default limit of gRPC clients.
pub const MAX_ANSWER_BYTES: usize = 40 << 20;
/// Retry delay suggested to a caller whose room has a long queue.
const CONGESTED_FOR: Duration = Duration::from_secs(1);

/// The way in which a call takes part in fair admission.
#[derive(Clone, Copy)]
enum Turn<'a> {
    /// The call is the cluster's own, and needs no turn.
    Exempt,
    /// The call counts for its project, and for its room if it has one, until it is answered.
    UntilAnswer(Option<&'a RoomName>),
    /// The call waits for its turn, but does not count as in flight, because it may wait for other clients.
    StartOnly(&'a RoomName),
}

/// A unary call that is being forwarded.
pub struct Call<'a> {
    pub core: &'a Core,
    pub caller: &'a Caller,
    pub path: &'static str,
    pub onward: Onward,
    /// The caller's deadline, on the monotonic clock.
    pub deadline: Option<Duration>,
    /// True if the call has come in a client's bundle.
    pub is_bundled: bool,
}

/// A host's complete, unmodified response message.
#[derive(Debug)]
pub struct Answer {
    data: Bytes,
}

impl Answer {
    pub fn into_bytes(self) -> Bytes {
        self.data
    }

    /// Returns the response message with its gRPC prefix.
    pub fn bytes(&self) -> &Bytes {
        &self.data
    }

    /// Returns the response message without its gRPC prefix.
    pub fn message(&self) -> &[u8] {
        self.data.get(PREFIX_BYTES..).unwrap_or_default()
    }
}

impl<'a> Call<'a> {
    pub fn new(core: &'a Core, caller: &'a Caller, path: &'static str, headers: &HeaderMap) -> Self {
        let deadline = wire::timeout(headers).map(|timeout| core.clock.monotonic() + timeout);
        Call { core, caller, path, onward: caller.onward(headers), deadline, is_bundled: false }
    }

    /// Forwards a request to the shard of the room that the request names. `request` is one message with its gRPC
    /// prefix. `method` says which fields of the request decide whether a retry is safe.
    pub async fn forward_to_room(&self, request: Run, method: &Method) -> Result<Answer, Status> {
        let message = first_message_payload(&request)?;
        let resource = peek_resource_name(message).map_err(ApiError::from)?.unwrap_or_default();
        let room = parse_room_name_from_resource(resource)?;
        let is_write = method.request_id_field.is_some();
        let is_known = method.request_id_field.is_none_or(|field| has_request_id(message, field))
            && !method.at_most_once_field.is_some_and(|field| is_bool_field_true(message, field));
        let repeat = if is_known { Repeat::Idempotent } else { Repeat::NonIdempotent };
        let shard = shard_of(self.core, self.caller, &room).await?;
        let turn = if method.may_wait(message) { Turn::StartOnly(&room) } else { Turn::UntilAnswer(Some(&room)) };
        let answer = self.forward_with_retries(shard, request.into_bytes(), repeat, is_write, turn).await;
        answer.map_err(|status| disable_unsafe_retry(status, repeat))
    }

    /// Forwards a read to a shard's leader, and retries it according to the rules in [`crate::retry`].
    pub async fn forward_read_to_shard(&self, shard: ShardId, request: Bytes) -> Result<Answer, Status> {
        self.forward_with_retries(shard, request, Repeat::Idempotent, false, Turn::Exempt).await
    }

    /// Like [`Self::forward_read_to_shard`], for a read that counts as work of the caller's project.
    pub async fn forward_read_of_project(&self, shard: ShardId, request: Bytes) -> Result<Answer, Status> {
        self.forward_with_retries(shard, request, Repeat::Idempotent, false, Turn::UntilAnswer(None)).await
    }

    async fn forward_with_retries(
        &self,
        shard: ShardId,
        request: Bytes,
        repeat: Repeat,
        is_write: bool,
        turn: Turn<'_>,
    ) -> Result<Answer, Status> {
        self.core.retries.deposit();
        let mut retry_loop = RetryLoop::new(self.core, shard, self.time_left().unwrap_or(RETRY_TIMEOUT));
        // True once an attempt has failed with an unknown outcome.
        let mut in_doubt = false;
        loop {
            let host = retry_loop.target().map_err(|_| Status::from(ApiError::no_leader()))?;
            // Each attempt has its own ticket, so a call holds none while it waits for an election.
            let ticket = self.take_ticket(&host, turn, request.len()).await;
            let refused = |refusal| if in_doubt { ApiError::outcome_unknown() } else { refusal };
            let mut ticket = ticket.map_err(refused)?;
            let turn_came = match &mut ticket {
                Some(ticket) => self.wait_for_turn(ticket, shard, &host).await.map_err(refused)?,
                None => Ok(()),
            };
            let attempt = async {
                turn_came?;
                let ticket = ticket.filter(|_| matches!(turn, Turn::UntilAnswer(_)));
                let is_large = ticket.as_ref().is_some_and(Ticket::is_large);
                let pool = if is_large { &self.core.bulk_pool } else { &self.core.pool };
                let answer = self.attempt_unless_leader_changes(pool, shard, &host, request.clone(), repeat).await;
                if let Some(ticket) = ticket {
                    let bytes = answer.as_ref().map_or(0, |answer| answer.data.len());
                    ticket.finish(conclave_admission::Answer { bytes, has_written: is_write && answer.is_ok() });
                }
                answer
            };
            let failed = match self.run_until_deadline(std::pin::pin!(attempt)).await {
                None => return Err(late(repeat)),
                Some(Ok(answer)) => {
                    retry_loop.succeeded();
                    return Ok(answer);
                }
                Some(Err(failed)) => failed,
            };
            in_doubt |= is_write && failed.failure.may_have_taken_effect();
            if let ControlFlow::Break(verdict) = retry_loop.failed(failed, repeat).await {
                return Err(match verdict {
                    Verdict::Pass(status) if in_doubt && may_be_returned_before_duplicate_check(&status) => {
                        ApiError::outcome_unknown().into()
                    }
                    Verdict::Pass(status) => status,
                    Verdict::NoHostAnswered if !in_doubt => ApiError::no_leader().into(),
                    Verdict::Unknown | Verdict::NoHostAnswered => ApiError::outcome_unknown().into(),
                });
            }
        }
    }

    /// Queues the call for `host`. Fails if the call would wait too long.
    async fn take_ticket(&self, host: &ShardHost, turn: Turn<'_>, bytes: usize) -> Result<Option<Ticket>, ApiError> {
        let room = match turn {
            Turn::Exempt => return Ok(None),
            Turn::UntilAnswer(room) => room,
            Turn::StartOnly(room) => Some(room),
        };
        let flow = Flow { host: Some(host.node), project: self.caller.project().clone(), room: room.cloned() };
        let ticket = self.core.admission.enter_unless_congested(&flow, bytes, self.time_left()).await;
        ticket.map(Some).ok_or_else(|| ApiError::overloaded(CONGESTED_FOR))
    }

    /// Refuses the call if its turn does not come in time. Fails only the attempt if another host becomes leader first:
    /// any call may then go there, because it has not been sent.
    async fn wait_for_turn(
        &self,
        ticket: &mut Ticket,
        shard: ShardId,
        host: &ShardHost,
    ) -> Result<Result<(), Failed>, ApiError> {
        tokio::select! {
            biased;
            has_turn = ticket.turn_in_time(self.time_left()) => {
                if has_turn { Ok(Ok(())) } else { Err(ApiError::overloaded(CONGESTED_FOR)) }
            }
            (leader, term) = self.core.router.wait_for_other_leader(shard, host.node) => {
                Ok(Err(Failed::deposed(&leader, term)))
            }
        }
    }

    /// Makes one attempt. If the call is safe to resend, abandons the attempt when another host becomes leader, because
    /// the old leader may hang.
    async fn attempt_unless_leader_changes(
        &self,
        pool: &Pool,
        shard: ShardId,
        host: &ShardHost,
        request: Bytes,
        repeat: Repeat,
    ) -> Result<Answer, Failed> {
        tokio::select! {
            biased;
            answer = self.attempt_in_bundle_or_alone(pool, host, request) => answer,
            (leader, term) = self.core.router.wait_for_other_leader(shard, host.node), if repeat == Repeat::Idempotent => {
                Err(Failed::deposed(&leader, term))
            }
        }
    }

    async fn attempt_in_bundle_or_alone(
        &self,
        pool: &Pool,
        host: &ShardHost,
        request: Bytes,
    ) -> Result<Answer, Failed> {
        let is_write = Method::by_path(self.path).is_some_and(|method| method.kind == Kind::Write);
        let write = is_write.then(|| self.core.pool.host(&host.address)).flatten().map(Write::begin);
        let write = if self.is_bundled { write.map(Write::with_its_company) } else { write };
        if let Some(write) = &write
            && let Some(answer) = write.send_in_bundle(self.path, || self.onward.claims_if_untraced(), &request).await
        {
            return answer.map(|data| Answer { data });
        }
        self.attempt_over(pool, host, request).await
    }

    /// Sends the request to one host, at once and without retries.
    pub async fn attempt(&self, host: &ShardHost, request: Bytes) -> Result<Answer, Failed> {
        self.attempt_over(&self.core.pool, host, request).await
    }

    /// Like [`Self::attempt`], for a read that counts as work of the caller's project. A broken call has no status.
    pub async fn attempt_in_turn(&self, host: &ShardHost, request: Bytes) -> Result<Answer, Option<Status>> {
        let refused = |refusal: ApiError| Some(Status::from(refusal));
        let mut ticket = self.take_ticket(host, Turn::UntilAnswer(None), request.len()).await.map_err(refused)?;
        if let Some(ticket) = &mut ticket
            && !ticket.turn_in_time(self.time_left()).await
        {
            return Err(refused(ApiError::overloaded(CONGESTED_FOR)));
        }
        let answer = self.attempt(host, request).await.map_err(|failed| failed.status);
        if let Some(ticket) = ticket {
            let bytes = answer.as_ref().map_or(0, |answer| answer.data.len());
            ticket.finish(conclave_admission::Answer { bytes, has_written: false });
        }
        answer
    }

    async fn attempt_over(&self, pool: &Pool, host: &ShardHost, request: Bytes) -> Result<Answer, Failed> {
        let request = self.onward.request(self.path, self.time_left(), wire::single(request));
        let (response, _guard) = pool.call(&host.address, request).await?;
        let (head, mut body) = response.into_parts();
        if let Some(status) = wire::status_of(&head.headers).filter(|status| status.code() != Code::Ok) {
            return Err(Failed::ended(Some(status)));
        }
        let mut parts = Vec::new();
        let mut size = 0;
        let trailers = loop {
            match wire::read(&mut body).await {
                Read::Data(bytes) => {
                    size += bytes.len();
                    if size > MAX_ANSWER_BYTES {
                        let over = ApiError::request_too_large("answer", MAX_ANSWER_BYTES, size);
                        return Err(Failed::ended(Some(over.into())));
                    }
                    parts.push(bytes);
                }
                Read::End(trailers) => break trailers,
                Read::Broken => return Err(Failed::cut()),
            }
        };
        match trailers.as_ref().or(Some(&head.headers)).and_then(wire::status_of) {
            Some(status) if status.code() == Code::Ok => Ok(Answer { data: joined(parts) }),
            Some(status) => Err(Failed::ended(Some(status))),
            // A body that ends without a status means that the connection broke.
            None => Err(Failed::cut()),
        }
    }

    async fn run_until_deadline<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        match self.time_left() {
            None => Some(work.await),
            Some(left) => tokio::time::timeout(left, work).await.ok(),
        }
    }

    pub fn time_left(&self) -> Option<Duration> {
        self.deadline.map(|deadline| deadline.saturating_sub(self.core.clock.monotonic()))
    }
}

/// Extracts the room name from a resource name.
pub fn parse_room_name_from_resource(resource: &str) -> Result<RoomName, Status> {
    conclave_proto::resource::parse_room_from_resource_name(resource).map_err(|error| ApiError::from(error).into())
}

/// Returns the shard of a room in the caller's project. On a newly started gateway, first waits briefly for the shard
/// map.
pub async fn shard_of(core: &Core, caller: &Caller, room: &RoomName) -> Result<ShardId, Status> {
    if core.router.map().is_none() {
        let _ = tokio::time::timeout(RETRY_TIMEOUT, core.router.wait_for_newer_map(None)).await;
    }
    core.router.shard_of(caller.project(), room).ok_or_else(|| ApiError::no_leader().into())
}

/// Converts a gRPC framing error into a status.
pub fn status_from_frame_error(what: &str, error: FrameError) -> Status {
    match error {
        FrameError::TooLarge { limit, actual } => ApiError::request_too_large(what, limit, actual).into(),
        FrameError::Compressed => {
            let mut status = Status::from(ApiError::unimplemented("any compression but gzip"));
            status.metadata_mut().insert("grpc-accept-encoding", MetadataValue::from_static("identity,gzip"));
            status
        }
        FrameError::Truncated => malformed("the body ended inside a message"),
    }
}

pub fn malformed(why: &'static str) -> Status {
    ApiError::new(ErrorReason::Malformed, why).into()
}

/// Returns the status for a call whose deadline passed during an attempt.
fn late(repeat: Repeat) -> Status {
    match repeat {
        Repeat::Idempotent => Status::deadline_exceeded("the deadline passed before an answer came"),
        Repeat::NonIdempotent => ApiError::outcome_unknown().into(),
    }
}

/// Marks `status` so that the client's gRPC library does not retry the call, if a retry could apply a write twice. A
/// typical gRPC retry policy repeats every UNAVAILABLE call. Repeating a write is safe only if the write has a request
/// id.
fn disable_unsafe_retry(status: Status, repeat: Repeat) -> Status {
    let may_have_happened =
        matches!(reason_of(&status), None | Some(ErrorReason::OutcomeUnknown | ErrorReason::Internal));
    if repeat == Repeat::NonIdempotent && may_have_happened { wire::disable_grpc_retry(status) } else { status }
}

fn first_message_payload(request: &Run) -> Result<&[u8], Status> {
    let message = request.messages().next().ok_or_else(|| malformed("a unary call has one message"))?;
    Ok(request.payload(message))
}

/// True if the string field `field` of the request is non-empty. False for a malformed message, which the host rejects.
fn has_request_id(message: &[u8], field: u32) -> bool {
    // The encoded value includes its one-byte length prefix, so a non-empty string is longer than one byte.
    last(message, field).is_some_and(|(kind, value)| kind == WireType::LengthDelimited && value.len() > 1)
}

fn is_bool_field_true(message: &[u8], field: u32) -> bool {
    last(message, field).is_some_and(|(_, value)| value != [0])
}

/// Returns the encoded value of `field` in a protobuf message. If the field occurs several times, the last value
/// counts, as protobuf specifies. Returns `None` if the field is absent or the message is malformed.
fn last(mut message: &[u8], field: u32) -> Option<(WireType, &[u8])> {
    let mut found = None;
    while !message.is_empty() {
        let (number, kind) = decode_key(&mut message).ok()?;
        let before = message;
        skip_field(kind, number, &mut message, DecodeContext::default()).ok()?;
        if number == field {
            found = Some((kind, &before[..before.len() - message.len()]));
        }
    }
    found
}

/// Joins chunks of bytes. A single chunk is not copied.
pub fn joined(mut parts: Vec<Bytes>) -> Bytes {
    if parts.len() == 1 { parts.swap_remove(0) } else { parts.concat().into() }
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::SendItemsRequest;
    use prost::Message;

    use super::*;

    #[test]
    fn error_disables_automatic_grpc_retries_if_a_retry_could_apply_the_write_twice() {
        let rows = [
            (ApiError::outcome_unknown(), Repeat::NonIdempotent, Some("-1")),
            (ApiError::internal("a host"), Repeat::NonIdempotent, Some("-1")),
            (ApiError::outcome_unknown(), Repeat::Idempotent, None),
            (ApiError::no_leader(), Repeat::NonIdempotent, None),
            (ApiError::overloaded(Duration::from_millis(250)), Repeat::NonIdempotent, Some("250")),
        ];
        for (error, repeat, expected) in rows {
            let refused = wire::refused(&disable_unsafe_retry(Status::from(&error), repeat));
            let pushback = refused.headers().get("grpc-retry-pushback-ms").map(|value| value.to_str().unwrap());
            assert_eq!(pushback, expected, "{error:?}, {repeat:?}");
        }
    }

    #[test]
    fn request_id_is_detected_only_if_its_field_is_non_empty() {
        let request = |request_id: &str| {
            let parent = "rooms/a/queues/b".to_owned();
            SendItemsRequest { parent, request_id: request_id.to_owned(), ..Default::default() }.encode_to_vec()
        };
        assert!(has_request_id(&request("7"), 4));
        assert!(!has_request_id(&request(""), 4));
        assert!(!has_request_id(&request("7"), 3));
        assert!(!has_request_id(&[0x22, 0], 4), "set to the empty string");
        assert!(!has_request_id(&[0x22, 1, b'7', 0x22, 0], 4), "the last one counts");
        assert!(!has_request_id(&[0x22, 9], 4), "cut off");
    }
}
