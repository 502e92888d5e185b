//! Builds the errors of the API.

use conclave_backends::BackendError;
use conclave_client::ClientError;
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;

use crate::Result;

/// An engine's message may quote the request, and must fit in an HTTP header.
const MAX_MESSAGE_BYTES: usize = 1024;

pub fn failure(reason: ErrorReason, message: &str) -> ClientError {
    refusal(ApiError::new(reason, &message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)]))
}

pub fn invalid(field: &str, rule: &str) -> ClientError {
    refusal(ApiError::field_invalid(field, &rule[..rule.floor_char_boundary(MAX_MESSAGE_BYTES)]))
}

pub fn at_most(field: &str, limit: usize, actual: usize) -> Result<()> {
    if actual > limit { Err(refusal(ApiError::too_large(field, limit, actual))) } else { Ok(()) }
}

pub fn need(granted: bool, scope: &str) -> Result<()> {
    if granted { Ok(()) } else { Err(refusal(ApiError::scope_missing(scope))) }
}

pub fn limit_reached(limit: usize, message: &str) -> ClientError {
    refusal(ApiError::new(ErrorReason::RecordLimit, message).with("limit", limit))
}

pub fn of_backend(error: BackendError) -> ClientError {
    tracing::debug!(?error, "a call to the container back end has failed");
    let reason = match &error {
        BackendError::Invalid { field, problem } => return invalid(field, problem),
        // A container appears during a start only if an earlier, interrupted start is still under way in the engine.
        BackendError::Unavailable(_) | BackendError::Exists => ErrorReason::EngineUnavailable,
        BackendError::NotFound => ErrorReason::RecordNotFound,
        BackendError::NotRunning | BackendError::NotListening(_) => ErrorReason::ContainerUnreachable,
        BackendError::NoImage { .. } => ErrorReason::ImageNotFound,
        BackendError::Unsupported { .. } => ErrorReason::ContainersUnsupported,
        BackendError::Failed(_) => ErrorReason::ContainerFailed,
    };
    failure(reason, &error.to_string())
}
