//! Converts errors to gRPC statuses, and reads the details back from a status.
//!
//! Every status carries a `google.rpc.ErrorInfo` with the domain `conclave` and a reason. The reason is a name from
//! `error_reason.proto` without the prefix `ERROR_REASON_`. [`code_of`] maps each reason to its gRPC status code. A
//! unary call ends with a [`tonic::Status`]; a session frame is answered by a
//! [`google.rpc.Status`](crate::google::rpc::Status) with the same content.

mod errors;

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, RpcStatusExt, StatusExt, pb};

use crate::v1::ErrorReason;

/// `ErrorInfo.domain` of every status that Conclave makes.
pub const DOMAIN: &str = "conclave";

/// An error to return to a client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub reason: ErrorReason,
    pub code: Code,
    /// Lower-case description for developers; must not contain secrets or payloads.
    pub message: String,
    /// Error details, with the keys that `error_reason.proto` lists for the reason.
    pub metadata: BTreeMap<&'static str, String>,
    /// Delay before a retry; `None` if waiting does not help or the caller may choose the delay.
    pub retry_after: Option<Duration>,
}

include!(concat!(env!("OUT_DIR"), "/codes.rs"));

impl ApiError {
    pub fn new(reason: ErrorReason, message: impl Into<String>) -> Self {
        ApiError {
            reason,
            code: code_of(reason),
            message: message.into(),
            metadata: BTreeMap::new(),
            retry_after: None,
        }
    }

    pub fn with(mut self, key: &'static str, value: impl ToString) -> Self {
        self.metadata.insert(key, value.to_string());
        self
    }

    pub fn retry_after(mut self, delay: Duration) -> Self {
        self.retry_after = Some(delay);
        self
    }

    fn details(&self) -> ErrorDetails {
        let metadata: HashMap<_, _> = self.metadata.iter().map(|(key, value)| ((*key).into(), value.clone())).collect();
        let mut details = ErrorDetails::with_error_info(reason_name_without_prefix(self.reason), DOMAIN, metadata);
        if let Some(delay) = self.retry_after {
            details.set_retry_info(Some(delay));
        }
        details
    }
}

impl From<&ApiError> for Status {
    fn from(error: &ApiError) -> Status {
        Status::with_error_details(error.code, &error.message, error.details())
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Status {
        Status::from(&error)
    }
}

impl From<&ApiError> for pb::Status {
    fn from(error: &ApiError) -> pb::Status {
        to_session_frame_status(&Status::from(error))
    }
}

impl From<ApiError> for pb::Status {
    fn from(error: ApiError) -> pb::Status {
        pb::Status::from(&error)
    }
}

/// Converts a gRPC status to the status message of a session frame.
pub fn to_session_frame_status(status: &Status) -> pb::Status {
    use prost::Message;

    // Keep the error details, if any. A status from this module holds them in an encoded google.rpc.Status; a status
    // created by tonic itself has none.
    let details = pb::Status::decode(status.details()).map(|whole| whole.details).unwrap_or_default();
    pb::Status { code: status.code() as i32, message: status.message().to_owned(), details }
}

/// Returns the reason of a Conclave status; `None` for any other status, and for a reason unknown to this version.
pub fn reason_of(status: &Status) -> Option<ErrorReason> {
    reason(status.get_details_error_info()?)
}

/// Returns the error reason of a status inside a session frame. See [`reason_of`] for gRPC statuses.
pub fn reason_of_frame(status: &pb::Status) -> Option<ErrorReason> {
    reason(status.get_details_error_info()?)
}

/// Returns the status's `ErrorInfo` metadata; empty if there is none.
pub fn metadata_of(status: &Status) -> BTreeMap<String, String> {
    status.get_details_error_info().map(|info| info.metadata.into_iter().collect()).unwrap_or_default()
}

/// Returns the `ErrorInfo` metadata of a status inside a session frame. See [`metadata_of`] for gRPC statuses.
pub fn error_metadata_of_frame_status(status: &pb::Status) -> BTreeMap<String, String> {
    status.get_details_error_info().map(|info| info.metadata.into_iter().collect()).unwrap_or_default()
}

/// Returns the retry delay that the server requested.
pub fn requested_retry_delay(status: &Status) -> Option<Duration> {
    status.get_details_retry_info()?.retry_delay
}

const PREFIX: &str = "ERROR_REASON_";

fn reason(info: tonic_types::ErrorInfo) -> Option<ErrorReason> {
    if info.domain != DOMAIN {
        return None;
    }
    ErrorReason::from_str_name(&format!("{PREFIX}{}", info.reason))
}

fn reason_name_without_prefix(reason: ErrorReason) -> &'static str {
    let name = reason.as_str_name();
    name.strip_prefix(PREFIX).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptor::error_reasons;

    #[test]
    fn every_reason_round_trips_through_a_status_and_a_frame() {
        for reason in error_reasons() {
            let error = ApiError::new(reason, "why").with("field", "body").retry_after(Duration::from_millis(250));
            let status = Status::from(&error);
            assert_eq!(reason_of(&status), Some(reason));
            assert_eq!(status.code(), code_of(reason));
            assert_eq!(metadata_of(&status)["field"], "body");
            assert_eq!(requested_retry_delay(&status), Some(Duration::from_millis(250)));
            let frame = pb::Status::from(&error);
            assert_eq!(reason_of_frame(&frame), Some(reason));
            assert_eq!(error_metadata_of_frame_status(&frame)["field"], "body");
            assert_eq!((frame.code, frame.message.as_str()), (code_of(reason) as i32, "why"));
        }
    }

    /// The code named in each comment of error_reason.proto must match `code_of`.
    #[test]
    fn every_reason_has_its_documented_code() {
        for (reason, comment) in crate::descriptor::error_reasons_with_comments() {
            let code = format!("{:?}", code_of(reason));
            let documented: String =
                comment.split(|c: char| !c.is_ascii_uppercase() && c != '_').collect::<Vec<_>>().join(" ");
            let wanted = screaming(&code);
            assert!(
                documented.split(' ').any(|word| word == wanted) || reason == ErrorReason::Unspecified,
                "{reason:?} is {wanted}, its comment says {comment:?}"
            );
        }
    }

    fn screaming(camel: &str) -> String {
        let mut text = String::new();
        for c in camel.chars() {
            if c.is_ascii_uppercase() && !text.is_empty() {
                text.push('_');
            }
            text.push(c.to_ascii_uppercase());
        }
        text
    }

    #[test]
    fn status_with_unknown_domain_or_reason_has_no_error_reason() {
        assert_eq!(reason_of(&Status::unavailable("connection reset")), None);
        let foreign = ErrorDetails::with_error_info("ROOM_NOT_FOUND", "example.com", HashMap::new());
        assert_eq!(reason_of(&Status::with_error_details(Code::NotFound, "", foreign)), None);
        let later = ErrorDetails::with_error_info("FROM_THE_FUTURE", DOMAIN, HashMap::new());
        assert_eq!(reason_of(&Status::with_error_details(Code::NotFound, "", later)), None);
    }

    #[test]
    fn too_large_error_names_the_field_its_limit_and_its_actual_size() {
        let status = Status::from(ApiError::too_large("items[0].body", 262_144, 300_000));
        assert_eq!(status.code(), Code::InvalidArgument);
        for part in ["items[0].body", "262144", "300000"] {
            assert!(status.message().contains(part), "{}", status.message());
        }
        let whole = ApiError::request_too_large("frame", 1 << 20, 2 << 20);
        assert_eq!((whole.code, whole.reason), (Code::ResourceExhausted, ErrorReason::TooLarge));
    }

    #[test]
    fn errors_carry_their_details_as_metadata() {
        let told = |error: ApiError| -> Vec<(&str, String)> { error.metadata.into_iter().collect() };
        let pair = |key, value: &str| (key, value.to_owned());
        assert_eq!(
            told(ApiError::cursor_ahead(9, 7)),
            [pair("after_revision", "9"), pair("field", "after_revision"), pair("revision", "7")]
        );
        assert_eq!(told(ApiError::document_too_large(10, 11)), [pair("actual", "11"), pair("limit", "10")]);
        assert_eq!(told(ApiError::subscription_limit_reached()), [pair("limit", "1000")]);
        assert_eq!(told(ApiError::participant_limit_reached()), [pair("limit", "1000")]);
        assert_eq!(told(ApiError::participant_not_found("ada")), [pair("participant", "ada")]);
        assert_eq!(told(ApiError::participant_name_in_use("ada")), [pair("participant", "ada")]);
        let invalid = ApiError::update_invalid("update", "must be a Yjs v1 update");
        assert_eq!(invalid.message, "update must be a Yjs v1 update");
        assert_eq!(told(invalid), [pair("field", "update"), pair("rule", "must be a Yjs v1 update")]);
    }

    #[test]
    fn not_leader_error_names_the_leader_only_if_it_is_known() {
        let known = metadata_of(&ApiError::not_leader(Some("127.0.0.1:7000"), 4).into());
        assert_eq!((known["leader"].as_str(), known["term"].as_str()), ("127.0.0.1:7000", "4"));
        assert!(!metadata_of(&ApiError::not_leader(None, 4).into()).contains_key("leader"));
    }
}
