//! The error type for failed calls and session frames.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use conclave_proto::google::rpc;
use conclave_proto::status::{
    DOMAIN, error_metadata_of_frame_status, metadata_of, reason_of, reason_of_frame, requested_retry_delay,
    to_session_frame_status,
};
use conclave_proto::v1::ErrorReason;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// An error reported by the cluster or by the connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code:?}: {message}")]
pub struct ClientError {
    pub code: Code,
    /// `None` if the error does not come from Conclave, for example a lost connection or another server at the address.
    pub reason: Option<ErrorReason>,
    /// Human-readable description; its wording may change.
    pub message: String,
    /// Error details as key-value pairs. `error_reason.proto` lists the keys for each error reason.
    pub metadata: BTreeMap<String, String>,
    /// Delay that the cluster requests before a retry.
    pub retry_after: Option<Duration>,
}

impl ClientError {
    pub(crate) fn new(code: Code, reason: Option<ErrorReason>, message: impl Into<String>) -> Self {
        ClientError { code, reason, message: message.into(), metadata: BTreeMap::new(), retry_after: None }
    }

    /// Error for a session that the application closed or that could not be resumed.
    pub(crate) fn closed() -> Self {
        ClientError::new(Code::Cancelled, None, "the session is closed")
    }

    /// Returns the error for a frame that the cluster may or may not have applied, because the session ended before the
    /// reply arrived. `ended` is the error that ended the session.
    pub(crate) fn outcome_unknown(ended: &ClientError) -> Self {
        let message = format!("the session ended before the reply came: {ended}");
        ClientError::new(Code::Unavailable, Some(ErrorReason::OutcomeUnknown), message)
    }

    /// Converts the error back to the status of a frame.
    pub(crate) fn to_frame_status(&self) -> rpc::Status {
        to_session_frame_status(&self.to_status())
    }

    /// Converts the error back to a gRPC status.
    pub fn to_status(&self) -> Status {
        let mut details = self.reason.map_or_else(ErrorDetails::new, |reason| {
            let metadata: HashMap<_, _> = self.metadata.clone().into_iter().collect();
            ErrorDetails::with_error_info(reason.as_str_name().trim_start_matches("ERROR_REASON_"), DOMAIN, metadata)
        });
        if self.retry_after.is_some() {
            details.set_retry_info(self.retry_after);
        }
        Status::with_error_details(self.code, &self.message, details)
    }

    /// True if reopening the stream may succeed after this error. False if the error is permanent.
    pub fn is_transient(&self) -> bool {
        match self.reason {
            Some(ErrorReason::Overloaded | ErrorReason::RateLimited | ErrorReason::StaleEpoch) => true,
            Some(_) => self.code == Code::Unavailable,
            None => matches!(self.code, Code::Unavailable | Code::Unknown | Code::Internal | Code::Cancelled),
        }
    }
}

impl From<Status> for ClientError {
    fn from(status: Status) -> Self {
        ClientError {
            code: status.code(),
            reason: reason_of(&status),
            metadata: metadata_of(&status),
            retry_after: requested_retry_delay(&status),
            message: status.message().to_owned(),
        }
    }
}

impl From<rpc::Status> for ClientError {
    fn from(status: rpc::Status) -> Self {
        ClientError {
            code: Code::from_i32(status.code),
            reason: reason_of_frame(&status),
            metadata: error_metadata_of_frame_status(&status),
            retry_after: None,
            message: status.message,
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::status::ApiError;

    use super::*;

    #[test]
    fn permanent_errors_are_not_treated_as_transient() {
        let lost = |status: Status| ClientError::from(status).is_transient();
        assert!(lost(Status::unavailable("connection reset")));
        assert!(lost(Status::unknown("h2 error")));
        assert!(lost(ApiError::no_leader().into()));
        assert!(lost(ApiError::draining().into()));
        assert!(lost(ApiError::stale_epoch().into()));
        assert!(lost(ApiError::overloaded(Duration::from_secs(1)).into()));
        for reason in [ErrorReason::Superseded, ErrorReason::SessionExpired, ErrorReason::RoomNotFound] {
            assert!(!lost(ApiError::new(reason, "").into()), "{reason:?}");
        }
        assert!(!lost(ApiError::token_expired().into()));
        assert!(!lost(Status::unimplemented("")));
    }
}
