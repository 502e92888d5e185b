//! Builds the errors with which a call ends.

use conclave_proto::status::ApiError;
use conclave_proto::v1::call_end::Failure;
use conclave_proto::v1::{CallEnd, ErrorReason};
use conclave_types::limits::{MAX_CALL_ERROR_BYTES, MAX_SERVED_CALLS};

use crate::ToolCall;

/// Returns the end of a failed tool's output. Cuts a message that is too long.
pub fn tool_failure(code: i32, message: &str) -> CallEnd {
    let message = message[..message.floor_char_boundary(MAX_CALL_ERROR_BYTES)].to_owned();
    CallEnd { failure: Failure::Tool.into(), message, code }
}

/// Returns the caller's error for an output that ended with a failure.
pub(crate) fn of_failure(end: CallEnd, call: &ToolCall) -> ApiError {
    let ToolCall { toolkit, tool, .. } = call;
    match end.failure() {
        Failure::Tool if end.code == 0 => ApiError::new(ErrorReason::ToolFailed, end.message),
        Failure::Tool => ApiError::new(ErrorReason::ToolFailed, end.message).with("code", end.code),
        Failure::NotOffered => unavailable(toolkit),
        Failure::NoSuchTool => {
            let message = format!("toolkit {toolkit:?} has no tool {tool:?}: list the toolkits");
            ApiError::new(ErrorReason::ToolNotFound, message).with("toolkit", toolkit).with("tool", tool)
        }
        Failure::Busy => limit("calls that the provider serves", MAX_SERVED_CALLS),
        Failure::Abandoned | Failure::Unspecified => outcome_unknown("the tool stopped without a result"),
    }
}

pub(crate) fn unavailable(toolkit: &str) -> ApiError {
    let message = format!("no connected participant offers toolkit {toolkit:?}, so the call did not run");
    ApiError::new(ErrorReason::ToolUnavailable, message).with("toolkit", toolkit)
}

pub(crate) fn outcome_unknown(cause: &str) -> ApiError {
    ApiError::new(ErrorReason::OutcomeUnknown, format!("{cause}; the call may or may not have run"))
}

pub(crate) fn cancelled(cause: &str) -> ApiError {
    ApiError::new(ErrorReason::CallCancelled, cause)
}

pub(crate) fn timed_out(call: &ToolCall) -> ApiError {
    let limit = call.timeout.unwrap_or_default().as_millis();
    let message = format!("tool {:?} did not finish within the timeout of {limit} ms, and may have run", call.tool);
    ApiError::new(ErrorReason::CallTimeout, message).with("limit_ms", limit)
}

pub(crate) fn limit(field: &str, limit: usize) -> ApiError {
    let message = format!("the {field} have reached their limit of {limit}: wait, or end some");
    ApiError::new(ErrorReason::CallLimit, message).with("field", field).with("limit", limit)
}
