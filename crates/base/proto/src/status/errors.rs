//! Constructors of API errors, each with its reason, message and metadata.

use std::time::Duration;

use conclave_types::NameError;
use conclave_types::limits::{MAX_PARTICIPANTS, MAX_SUBSCRIPTIONS};
use tonic::Code;

use super::ApiError;
use crate::methods::{CONDITION_LEVEL, Method};
use crate::resource::ResourceError;
use crate::v1::ErrorReason;
use crate::wire::Malformed;

impl ApiError {
    pub fn malformed(what: &Malformed) -> Self {
        ApiError::new(ErrorReason::Malformed, what.to_string())
    }

    /// Error for an invalid request field. `rule` completes a sentence that starts with the field's name, for example
    /// "must be 1 to 128".
    pub fn field_invalid(field: &str, rule: &str) -> Self {
        ApiError::new(ErrorReason::FieldInvalid, format!("{field} {rule}")).with("field", field).with("rule", rule)
    }

    pub fn name_invalid(error: &NameError) -> Self {
        ApiError::new(ErrorReason::NameInvalid, error.to_string()).with("field", error.field).with("rule", error.rule)
    }

    /// Error for a request field over its limit. `limit` and `actual` have the same unit: bytes or elements.
    pub fn too_large(field: &str, limit: usize, actual: usize) -> Self {
        let message = format!("{field} is over its limit of {limit}: {actual}");
        ApiError::new(ErrorReason::TooLarge, message).with("field", field).with("limit", limit).with("actual", actual)
    }

    /// Error for a whole frame or request that exceeds its size limit.
    pub fn request_too_large(what: &str, limit_bytes: usize, actual_bytes: usize) -> Self {
        ApiError { code: Code::ResourceExhausted, ..ApiError::too_large(what, limit_bytes, actual_bytes) }
    }

    pub fn token_missing() -> Self {
        ApiError::new(ErrorReason::TokenMissing, "no token came with the call: send `authorization: Bearer <token>`")
    }

    pub fn token_invalid() -> Self {
        ApiError::new(ErrorReason::TokenInvalid, "the token is not one of this cluster")
    }

    pub fn token_expired() -> Self {
        ApiError::new(ErrorReason::TokenExpired, "the token has expired: ask for a new one")
    }

    /// Error for a revoked credential. `revoked` names what was revoked, such as `participant`.
    pub fn token_revoked(revoked: &str) -> Self {
        let message = format!("the {revoked} was revoked: ask the project's owner for a new credential");
        ApiError::new(ErrorReason::TokenRevoked, message).with("revoked", revoked)
    }

    /// Error for a token that lacks a permission. `needs` is the missing scope as the method's documentation writes it,
    /// for example `queues.send`.
    pub fn scope_missing(needs: &str) -> Self {
        ApiError::new(ErrorReason::ScopeMissing, format!("the token does not allow this: it needs {needs}"))
            .with("needs", needs)
    }

    pub fn hello_expected() -> Self {
        ApiError::new(ErrorReason::HelloExpected, "the first frame of a stream, and only that, is hello")
    }

    pub fn sequence_invalid(sequence: u64, last: u64) -> Self {
        let message = format!("sequence {sequence} does not follow {last}");
        ApiError::new(ErrorReason::SequenceInvalid, message).with("sequence", sequence).with("last", last)
    }

    pub fn window_exceeded() -> Self {
        let message = "the session has too many unacknowledged frames: acknowledge replies";
        ApiError::new(ErrorReason::WindowExceeded, message)
    }

    pub fn other_room() -> Self {
        ApiError::new(ErrorReason::OtherRoom, "the request names another room than the session's")
    }

    pub fn resume_token_invalid() -> Self {
        let message = "the resume token is not one of this cluster, participant and room";
        ApiError::new(ErrorReason::ResumeTokenInvalid, message)
    }

    pub fn subscription_limit_reached() -> Self {
        let message = format!("the session has as many subscriptions as it may: {MAX_SUBSCRIPTIONS}");
        ApiError::new(ErrorReason::SubscriptionLimit, message).with("limit", MAX_SUBSCRIPTIONS)
    }

    /// Error for an `after_revision` that is higher than `revision`, the room's current revision.
    pub fn cursor_ahead(after_revision: u64, revision: u64) -> Self {
        let message = format!("after_revision {after_revision} is beyond the room's revision {revision}");
        ApiError::new(ErrorReason::CursorAhead, message)
            .with("field", "after_revision")
            .with("after_revision", after_revision)
            .with("revision", revision)
    }

    /// Error for a request whose `field` holds a revision from before the room's stored history. The room keeps only
    /// the state changes after the revision `kept_after`.
    pub fn revision_too_old(field: &str, kept_after: u64) -> Self {
        let message =
            format!("{field} is too old: the room keeps only the changes after revision {kept_after}; read again");
        ApiError::new(ErrorReason::RevisionTooOld, message).with("field", field).with("kept_after_revision", kept_after)
    }

    pub fn document_not_found(path: &str) -> Self {
        ApiError::new(ErrorReason::DocumentNotFound, format!("the document {path} does not exist"))
    }

    /// Error for a client whose local copy belongs to a deleted or renamed document at this path.
    pub fn client_has_deleted_document(path: &str) -> Self {
        let message = format!(
            "the document {path} was deleted or renamed, and what you have is a copy of it; open it without that copy to \
             begin a new one"
        );
        ApiError::new(ErrorReason::DocumentNotFound, message)
    }

    pub fn document_exists() -> Self {
        ApiError::new(ErrorReason::DocumentExists, "a document of this path exists")
    }

    pub fn too_many_documents() -> Self {
        ApiError::new(ErrorReason::DocumentLimit, "the room holds as many documents as it may")
    }

    /// Error for an update that would grow a document to `actual` bytes, above its limit of `limit` bytes.
    pub fn document_too_large(limit: u64, actual: u64) -> Self {
        let message = format!("the document would be over its limit of {limit} bytes: {actual}");
        ApiError::new(ErrorReason::DocumentTooLarge, message).with("limit", limit).with("actual", actual)
    }

    pub fn need_sync() -> Self {
        let message = "the update does not follow the document's clocks: open it and push what it lacks";
        ApiError::new(ErrorReason::NeedSync, message)
    }

    /// Error for an invalid Yjs payload. `rule` completes a sentence that starts with the field's name, as in
    /// [`ApiError::field_invalid`].
    pub fn update_invalid(field: &str, rule: &str) -> Self {
        ApiError::new(ErrorReason::UpdateInvalid, format!("{field} {rule}")).with("field", field).with("rule", rule)
    }

    /// Error for a failed `test` operation of a JSON Patch. `operation` is its index in the patch, from 0.
    pub fn patch_test_failed(operation: usize) -> Self {
        let field = format!("operations[{operation}]");
        ApiError::new(ErrorReason::PatchTestFailed, format!("the test of {field} found another value"))
            .with("field", field)
    }

    /// Error for a participant that is not in the room. `participant` is the requested name or uid.
    pub fn participant_not_found(participant: &str) -> Self {
        ApiError::new(ErrorReason::ParticipantNotFound, format!("{participant} is not attached to the room"))
            .with("participant", participant)
    }

    pub fn participant_name_in_use(participant: &str) -> Self {
        ApiError::new(ErrorReason::ParticipantNameHeld, format!("another attaching holds the name {participant}"))
            .with("participant", participant)
    }

    pub fn participant_limit_reached() -> Self {
        let message = format!("as many participants are attached as the room takes: {MAX_PARTICIPANTS}");
        ApiError::new(ErrorReason::ParticipantLimit, message).with("limit", MAX_PARTICIPANTS)
    }

    /// Error for a request to a host that does not lead the shard. `leader` is the leader's address, if known.
    pub fn not_leader(leader: Option<&str>, term: u64) -> Self {
        let error = ApiError::new(ErrorReason::NotLeader, "this host does not lead the shard").with("term", term);
        match leader {
            Some(leader) => error.with("leader", leader),
            None => error,
        }
    }

    pub fn no_leader() -> Self {
        ApiError::new(ErrorReason::NoLeader, "no replica leads the shard at the moment: try again")
    }

    pub fn stale_epoch() -> Self {
        ApiError::new(ErrorReason::StaleEpoch, "the caller's shard map is older than the host's")
    }

    pub fn outcome_unknown() -> Self {
        let message = "the write may or may not have happened: repeat it only with the same request_id";
        ApiError::new(ErrorReason::OutcomeUnknown, message)
    }

    pub fn overloaded(retry_after: Duration) -> Self {
        ApiError::new(ErrorReason::Overloaded, "the shard has more work than it takes at the moment")
            .retry_after(retry_after)
    }

    /// Error for a `holder`, a project or a participant, that has its whole share of a limit in `docs/limits.md`.
    pub fn share_used(holder: impl std::fmt::Display, limit: &str) -> Self {
        let message = format!("the {holder} has used its share of the {limit}: try again, or do less at once");
        let error = ApiError::new(ErrorReason::Overloaded, message).with("holder", holder).with("limit", limit);
        error.retry_after(Duration::from_secs(1))
    }

    /// Error for a `holder` that has its whole share of a gateway's HTTP/1 requests and WebSockets.
    pub fn connections_used(holder: impl std::fmt::Display) -> Self {
        ApiError::share_used(holder, "connections of a gateway (gateway.memory_mib)")
    }

    /// Error for a `holder` that has its whole share of a gateway's memory.
    pub fn memory_used(holder: impl std::fmt::Display) -> Self {
        ApiError::share_used(holder, "memory of a gateway (gateway.memory_mib)")
    }

    /// `host` is a node id, because tenants must not learn the addresses of hosts.
    pub fn disk_full(host: &str, reserve_bytes: u64, free_bytes: u64) -> Self {
        let (reserve, free) = (reserve_bytes.div_ceil(1 << 20), free_bytes >> 20);
        let message = format!(
            "the disk of host {host} is nearly full ({free} MiB are free, and its reserve is {reserve} MiB): delete \
             data, enlarge the disk, or move its replicas to other hosts with `conclave node drain {host}`"
        );
        let error = ApiError::new(ErrorReason::DiskFull, message).with("host", host);
        error.with("limit", reserve_bytes).with("actual", free_bytes)
    }

    /// Error for a gateway whose clock is `ahead_ms` ahead of the hosts' clocks, or behind them if negative.
    pub fn clock_skew(ahead_ms: i64, limit_ms: u64) -> Self {
        let direction = if ahead_ms < 0 { "behind" } else { "ahead of" };
        let message = format!(
            "the gateway's clock is {} s {direction} the hosts' clocks, and the limit is {} s",
            ahead_ms.unsigned_abs().div_ceil(1_000),
            limit_ms / 1_000
        );
        ApiError::new(ErrorReason::ClockSkew, message).with("ahead_ms", ahead_ms).with("limit_ms", limit_ms)
    }

    pub fn draining() -> Self {
        ApiError::new(ErrorReason::Draining, "the process is shutting down")
    }

    pub fn unimplemented(what: &str) -> Self {
        ApiError::new(ErrorReason::Unimplemented, format!("{what} is not served by this version"))
    }

    /// Error for a method that needs a newer version on all hosts. `old_hosts` lists the node ids of hosts that are
    /// not known to support the method, and may be empty.
    pub fn not_yet_available(method: &Method, old_hosts: &[&str]) -> Self {
        let (name, level, old_hosts) = (method.name, method.feature_level, old_hosts.join(","));
        let how = if method.condition_field.is_some() && level == CONDITION_LEVEL { " with a condition" } else { "" };
        let mut message = format!("{name}{how} is available once all hosts understand feature level {level}");
        if !old_hosts.is_empty() {
            message += &format!("; upgrade or start {old_hosts}");
        }
        let error = ApiError::new(ErrorReason::NotYetAvailable, message);
        error.with("method", name).with("feature_level", level).with("old_hosts", old_hosts)
    }

    /// Returns the error for a bug in the component or operation that `what` names. Also logs the bug, with the trace
    /// id if the call is traced. The error message only tells the client to look at the server logs.
    pub fn internal(what: &str) -> Self {
        tracing::error!(what, "a call ends with INTERNAL");
        ApiError::new(
            ErrorReason::Internal,
            format!("a bug in {what}: see the errors in the logs of hosts and gateways"),
        )
    }
}

impl From<Malformed> for ApiError {
    fn from(what: Malformed) -> ApiError {
        ApiError::malformed(&what)
    }
}

impl From<NameError> for ApiError {
    fn from(error: NameError) -> ApiError {
        ApiError::name_invalid(&error)
    }
}

impl From<ResourceError> for ApiError {
    fn from(error: ResourceError) -> ApiError {
        match error {
            ResourceError::Name(error) => ApiError::name_invalid(&error),
            ResourceError::Form { expected } => ApiError::new(ErrorReason::NameInvalid, error.to_string())
                .with("field", "resource")
                .with("rule", format!("must be written as {expected}")),
        }
    }
}
