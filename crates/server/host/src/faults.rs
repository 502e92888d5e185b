//! Builds the API errors that are specific to a host. The error type and codes are defined in `conclave_proto::status`.

use std::time::Duration;

pub use conclave_proto::status::ApiError as Fault;
use conclave_proto::v1::ErrorReason;
use conclave_types::RoomName;
use tonic::Status;
use tracing::error;

/// Retry delay suggested to clients of an overloaded shard: about the time that committing a few log entries takes.
pub const OVERLOADED_RETRY: Duration = Duration::from_millis(100);

pub fn room_not_found(name: &RoomName) -> Fault {
    Fault::new(ErrorReason::RoomNotFound, format!("room {name} does not exist"))
}

/// Logs and returns an internal error. Called when `operation` returned an outcome that belongs to a different
/// operation, which is a bug.
pub fn unexpected_outcome(operation: &'static str, outcome: &conclave_room::Outcome) -> Fault {
    error!(operation, ?outcome, "an operation returned the outcome of a different operation");
    Fault::internal(operation)
}

pub fn storage() -> Fault {
    Fault::internal("storage")
}

/// Converts a failure to read a client's stream into an API error. The cause is an oversized frame, undecodable bytes,
/// or a lost connection.
pub fn inbound(status: &Status) -> Fault {
    match status.code() {
        tonic::Code::OutOfRange | tonic::Code::ResourceExhausted => {
            let limit = conclave_types::limits::MAX_FRAME_BYTES;
            let message = format!("a frame is over its limit of {limit} bytes: {}", status.message());
            let fault = Fault::new(ErrorReason::TooLarge, message).with("field", "frame").with("limit", limit);
            Fault { code: tonic::Code::ResourceExhausted, ..fault }
        }
        _ => Fault::new(ErrorReason::Malformed, format!("the stream cannot be read on: {}", status.message())),
    }
}

/// True if the error is caused by the leader's condition, such as lost leadership or overload, and not by the request.
/// The host ends the session's stream on these errors, and the gateway retries the failed frame on a new stream.
pub fn ends_session_stream(fault: &Fault) -> bool {
    matches!(
        fault.reason,
        ErrorReason::NotLeader
            | ErrorReason::NoLeader
            | ErrorReason::OutcomeUnknown
            | ErrorReason::StaleEpoch
            | ErrorReason::Draining
            | ErrorReason::Overloaded
            | ErrorReason::Internal
    )
}

/// Logs and returns an internal error for a stored item that no longer decodes, which means a bug or corruption.
pub fn unreadable(reason: &conclave_proto::wire::Malformed) -> Fault {
    error!(%reason, "a stored item cannot be read");
    Fault::internal("item")
}
