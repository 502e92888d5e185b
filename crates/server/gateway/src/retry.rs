//! Decides what the gateway does after a failed attempt to call a host. The decision is a pure function.
//!
//! Invariant: a call that may have taken effect is resent only if the cluster can deduplicate it.

use std::time::Duration;

use conclave_proto::status::{metadata_of, reason_of, requested_retry_delay};
use conclave_proto::v1::ErrorReason;
use tonic::{Code, Status};

/// The way in which an attempt failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// No byte of the call reached the host.
    NotSent,
    /// The connection was lost after the call may have been sent.
    Cut,
    /// The host answered with a status.
    Refused(Refusal),
}

/// The parts of a host's error status that matter for routing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub code: Code,
    /// The Conclave error reason. `None` if the status did not come from Conclave.
    pub reason: Option<ErrorReason>,
    pub leader: Option<ReportedLeader>,
    /// The retry delay that the host requested, if any.
    pub retry_after: Option<Duration>,
}

/// A shard's leader according to the host that rejected the call. A higher term means newer information.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedLeader {
    /// The leader's address or node uuid.
    pub name: String,
    pub term: u64,
}

impl Refusal {
    /// True if the host rejected the gateway's signature. A host never sees the client's own credential, so
    /// `TOKEN_INVALID` means that the host has the secret of another cluster.
    pub fn is_from_another_cluster(&self) -> bool {
        self.reason == Some(ErrorReason::TokenInvalid)
    }
}

impl From<&Status> for Refusal {
    fn from(status: &Status) -> Self {
        let reason = reason_of(status);
        let leader = (reason == Some(ErrorReason::NotLeader)).then(|| {
            let mut metadata = metadata_of(status);
            let term = metadata.get("term").and_then(|term| term.parse().ok()).unwrap_or_default();
            metadata.remove("leader").map(|name| ReportedLeader { name, term })
        });
        Refusal { code: status.code(), reason, leader: leader.flatten(), retry_after: requested_retry_delay(status) }
    }
}

/// Classifies a call by whether it is safe to resend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repeat {
    /// Safe to resend: a read, or a write with a request id or a session sequence number.
    Idempotent,
    /// Unsafe to resend: the write could be applied twice.
    NonIdempotent,
}

/// The action to take after a failed attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Retry immediately on the leader that the rejection names.
    Follow,
    /// No leader is known: retry after a short, jittered wait.
    WaitForLeader,
    /// The shard map is stale: wait for a newer map, then retry.
    AwaitTable,
    /// Avoid this host for a while and try the next replica.
    ProbeAnother,
    /// The host is overloaded: retry after this delay, if the caller's deadline allows it.
    After(Duration),
    /// Return the host's status to the caller.
    Pass,
    /// Report to the caller that the outcome is unknown.
    Unknown,
}

impl Failure {
    /// True if the failed call may nevertheless have taken effect.
    pub fn may_have_taken_effect(&self) -> bool {
        match self {
            Failure::NotSent => false,
            Failure::Cut => true,
            Failure::Refused(refusal) => match refusal.reason {
                Some(reason) => reason == ErrorReason::OutcomeUnknown,
                None => refusal.code == Code::Unavailable,
            },
        }
    }
}

/// True if a host may return this status before it has checked whether the request is a retry. For example, an "expired
/// token" error on a retry does not reveal whether the first attempt took effect.
pub fn may_be_returned_before_duplicate_check(status: &Status) -> bool {
    let code = status.code();
    matches!(code, Code::Unauthenticated | Code::PermissionDenied | Code::NotFound | Code::ResourceExhausted)
        // A new leader may refuse a method that the old leader accepted, if it has not yet learned that the cluster's
        // feature level allows the method.
        || reason_of(status) == Some(ErrorReason::NotYetAvailable)
        || reason_of(status) == Some(ErrorReason::ClockSkew)
}

/// Default delay before retrying an overloaded host that did not request a specific delay.
const OVERLOADED_WAIT: Duration = Duration::from_millis(100);

/// Returns the action to take after `failure`.
pub fn next(failure: &Failure, repeat: Repeat) -> Next {
    match (failure, repeat) {
        (Failure::NotSent, _) => Next::ProbeAnother,
        (Failure::Cut, Repeat::Idempotent) => Next::ProbeAnother,
        (Failure::Cut, Repeat::NonIdempotent) => Next::Unknown,
        (Failure::Refused(refusal), _) => next_action_after_error_status(refusal, repeat),
    }
}

fn next_action_after_error_status(refusal: &Refusal, repeat: Repeat) -> Next {
    match refusal.reason {
        Some(ErrorReason::NotLeader) if refusal.leader.is_some() => Next::Follow,
        Some(ErrorReason::NotLeader) => Next::WaitForLeader,
        Some(ErrorReason::NoLeader | ErrorReason::Draining) => Next::WaitForLeader,
        _ if refusal.is_from_another_cluster() => Next::ProbeAnother,
        Some(ErrorReason::StaleEpoch) => Next::AwaitTable,
        Some(ErrorReason::Overloaded) => Next::After(refusal.retry_after.unwrap_or(OVERLOADED_WAIT)),
        Some(ErrorReason::OutcomeUnknown) if repeat == Repeat::Idempotent => Next::WaitForLeader,
        Some(_) => Next::Pass,
        // A status without a Conclave error reason comes from a proxy or the transport, not from the host. Treat it
        // like a broken connection.
        None if refusal.code == Code::Unavailable => next(&Failure::Cut, repeat),
        None => Next::Pass,
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::status::ApiError;

    use super::*;

    fn refused(code: Code, reason: Option<ErrorReason>) -> Failure {
        Failure::Refused(Refusal { code, reason, leader: None, retry_after: None })
    }

    #[test]
    fn each_failure_maps_to_the_expected_retry_action() {
        use ErrorReason as Reason;
        let wait = Duration::from_millis(100);
        // Columns: the failure, the action for a call that is safe to resend, and the action for a call that is not.
        let rows = [
            (Failure::NotSent, Next::ProbeAnother, Next::ProbeAnother),
            (refused(Code::Unauthenticated, Some(Reason::TokenInvalid)), Next::ProbeAnother, Next::ProbeAnother),
            (Failure::Cut, Next::ProbeAnother, Next::Unknown),
            (refused(Code::Unavailable, None), Next::ProbeAnother, Next::Unknown),
            (refused(Code::Unavailable, Some(Reason::NotLeader)), Next::WaitForLeader, Next::WaitForLeader),
            (refused(Code::Unavailable, Some(Reason::NoLeader)), Next::WaitForLeader, Next::WaitForLeader),
            (refused(Code::Unavailable, Some(Reason::Draining)), Next::WaitForLeader, Next::WaitForLeader),
            (refused(Code::Unavailable, Some(Reason::OutcomeUnknown)), Next::WaitForLeader, Next::Pass),
            (refused(Code::Aborted, Some(Reason::StaleEpoch)), Next::AwaitTable, Next::AwaitTable),
            (refused(Code::ResourceExhausted, Some(Reason::Overloaded)), Next::After(wait), Next::After(wait)),
            (refused(Code::ResourceExhausted, Some(Reason::TooLarge)), Next::Pass, Next::Pass),
            (refused(Code::NotFound, Some(Reason::RoomNotFound)), Next::Pass, Next::Pass),
            (refused(Code::InvalidArgument, Some(Reason::Malformed)), Next::Pass, Next::Pass),
            (refused(Code::Aborted, Some(Reason::Superseded)), Next::Pass, Next::Pass),
            (refused(Code::Aborted, Some(Reason::EtagMismatch)), Next::Pass, Next::Pass),
            (refused(Code::Internal, Some(Reason::Internal)), Next::Pass, Next::Pass),
            (refused(Code::Unimplemented, None), Next::Pass, Next::Pass),
        ];
        for (failure, recognised, blind) in rows {
            assert_eq!(next(&failure, Repeat::Idempotent), recognised, "{failure:?}, recognised");
            assert_eq!(next(&failure, Repeat::NonIdempotent), blind, "{failure:?}, blind");
        }
    }

    #[test]
    fn call_that_failed_after_sending_may_have_taken_effect() {
        assert!(Failure::Cut.may_have_taken_effect());
        assert!(refused(Code::Unavailable, None).may_have_taken_effect());
        assert!(refused(Code::Unavailable, Some(ErrorReason::OutcomeUnknown)).may_have_taken_effect());
        assert!(!Failure::NotSent.may_have_taken_effect());
        assert!(!refused(Code::Unavailable, Some(ErrorReason::NotLeader)).may_have_taken_effect());
        assert!(!refused(Code::ResourceExhausted, Some(ErrorReason::Overloaded)).may_have_taken_effect());
    }

    #[test]
    fn expired_token_and_overload_errors_do_not_prove_that_an_earlier_attempt_failed() {
        assert!(may_be_returned_before_duplicate_check(&ApiError::token_expired().into()));
        assert!(may_be_returned_before_duplicate_check(&ApiError::overloaded(Duration::ZERO).into()));
        assert!(!may_be_returned_before_duplicate_check(&ApiError::new(ErrorReason::EtagMismatch, "").into()));
    }

    #[test]
    fn host_may_answer_not_yet_available_before_checking_whether_the_request_is_a_retry() {
        assert!(may_be_returned_before_duplicate_check(&ApiError::new(ErrorReason::NotYetAvailable, "").into()));
    }

    #[test]
    fn not_leader_error_redirects_to_the_named_leader() {
        let status = Status::from(ApiError::not_leader(Some("127.0.0.1:7000"), 4));
        let refusal = Refusal::from(&status);
        assert_eq!(refusal.leader, Some(ReportedLeader { name: "127.0.0.1:7000".to_owned(), term: 4 }));
        assert_eq!(next(&Failure::Refused(refusal), Repeat::NonIdempotent), Next::Follow);
        let nameless = Refusal::from(&Status::from(ApiError::not_leader(None, 4)));
        assert_eq!(next(&Failure::Refused(nameless), Repeat::NonIdempotent), Next::WaitForLeader);
    }

    #[test]
    fn retry_uses_the_delay_requested_by_the_host() {
        let refusal = Refusal::from(&Status::from(ApiError::overloaded(Duration::from_secs(2))));
        assert_eq!(next(&Failure::Refused(refusal), Repeat::Idempotent), Next::After(Duration::from_secs(2)));
    }
}
