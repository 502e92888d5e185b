//! Classifies errors: an operation either certainly had no effect, or has an unknown outcome.

use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;
use tonic::Code;

use crate::history::Outcome;

/// Outcome of a call.
#[derive(Debug)]
pub enum CallResult<T> {
    Done(T),
    /// The call certainly had no effect.
    Refused,
    /// The call may or may not have taken effect; the caller must assume neither.
    Unknown,
}

impl<T> CallResult<T> {
    pub fn has_known_outcome(&self) -> bool {
        !matches!(self, CallResult::Unknown)
    }
}

/// Classifies an error as a rejection or as an unknown outcome, choosing unknown when in doubt. A wrong "rejected"
/// would be harmful: the checker would find the operation's data and report a false violation.
pub fn classify_client_error(error: &ClientError) -> Outcome {
    if let Some(entry_revision) = revision_from_error(error, ErrorReason::ConditionFailed) {
        return Outcome::ConditionFailed { entry_revision };
    }
    let named = error.reason.map_or_else(|| format!("{:?}", error.code), reason_name);
    let refused_by_code = matches!(
        error.code,
        Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::Unauthenticated
            | Code::ResourceExhausted
            | Code::FailedPrecondition
            | Code::OutOfRange
            | Code::Unimplemented
    );
    match error.reason {
        Some(ErrorReason::SessionExpired | ErrorReason::OutcomeUnknown | ErrorReason::Superseded) | None => {
            Outcome::Unknown { why: format!("{named}: {}", error.message) }
        }
        Some(ErrorReason::NotApplied) => Outcome::Refused { reason: named },
        Some(_) if refused_by_code => Outcome::Refused { reason: named },
        Some(_) => Outcome::Unknown { why: named },
    }
}

/// Returns the revision that an error names, if the error has this reason.
pub fn revision_from_error(error: &ClientError, reason: ErrorReason) -> Option<u64> {
    error.metadata.get("revision").filter(|_| error.reason == Some(reason))?.parse().ok()
}

/// True if this error, from resuming a stream, means that the server has lost a revision that it sent to the
/// client earlier.
pub fn indicates_lost_revision(error: &ClientError) -> bool {
    [Code::OutOfRange, Code::NotFound, Code::DataLoss].contains(&error.code)
}

/// Returns the reason's name as it appears in gRPC statuses and the API documentation.
fn reason_name(reason: ErrorReason) -> String {
    reason.as_str_name().trim_start_matches("ERROR_REASON_").to_owned()
}

#[cfg(test)]
mod tests {
    use conclave_proto::status::ApiError;
    use tonic::Status;

    use super::*;

    fn outcome(status: impl Into<Status>) -> Outcome {
        classify_client_error(&ClientError::from(status.into()))
    }

    #[test]
    fn lost_reply_is_classified_as_unknown_and_definite_rejection_as_refused() {
        for status in [
            Status::unavailable("connection reset"),
            Status::deadline_exceeded("late"),
            ApiError::outcome_unknown().into(),
            ApiError::no_leader().into(),
            ApiError::new(ErrorReason::SessionExpired, "").into(),
            ApiError::new(ErrorReason::Internal, "").into(),
        ] {
            assert!(matches!(outcome(status.clone()), Outcome::Unknown { .. }), "{status}");
        }
        let refused = outcome(ApiError::new(ErrorReason::NeedSync, ""));
        assert_eq!(refused, Outcome::Refused { reason: "NEED_SYNC".to_owned() });
        for reason in [ErrorReason::RoomNotFound, ErrorReason::NotApplied, ErrorReason::NeedSync] {
            assert!(matches!(outcome(ApiError::new(reason, "")), Outcome::Refused { .. }), "{reason:?}");
        }
    }

    #[test]
    fn errors_condition_failed_and_not_yet_available_are_recorded_as_calls_that_had_no_effect() {
        let failed = outcome(ApiError::new(ErrorReason::ConditionFailed, "").with("revision", 7_u64));
        assert_eq!(failed, Outcome::ConditionFailed { entry_revision: 7 });
        let early = outcome(ApiError::new(ErrorReason::NotYetAvailable, ""));
        assert_eq!(early, Outcome::Refused { reason: "NOT_YET_AVAILABLE".to_owned() });
    }
}
