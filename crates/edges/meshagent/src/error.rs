//! Errors as MeshAgent's clients see them: a numeric code and a text.

use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// MeshAgent's error codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    PermissionDenied = 1001,
    InvalidRequest = 1002,
    NotFound = 1003,
    AlreadyExists = 1004,
    Conflict = 1005,
    InvalidState = 1006,
    DependencyMissing = 1007,
    OperationFailed = 1008,
    Timeout = 1009,
    MemoryNotFound = 2001,
    MemoryExists = 2002,
    FileNotFound = 3001,
    RecursiveRequired = 3002,
    InvalidPath = 3004,
    FileExists = 3005,
    QueueNotFound = 5001,
}

/// The failure of one request. The SDKs raise it as an exception.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    pub code: Code,
    pub text: String,
}

impl Error {
    pub fn new(code: Code, text: impl Into<String>) -> Error {
        Error { code, text: text.into() }
    }

    pub fn invalid(text: impl Into<String>) -> Error {
        Error::new(Code::InvalidRequest, text)
    }

    pub fn too_large(field: &str, limit_bytes: usize, bytes: usize) -> Error {
        Error::invalid(format!("{field} has {bytes} bytes, and the limit is {limit_bytes}: send it in smaller parts"))
    }

    pub fn disconnected() -> Error {
        Error::new(Code::InvalidState, "the connection has ended")
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Error {
        use tonic::Code as Grpc;
        let code = match (error.reason, error.code) {
            (Some(ErrorReason::QueueNotFound), _) => Code::QueueNotFound,
            (Some(ErrorReason::FileNotFound), _) => Code::FileNotFound,
            (Some(ErrorReason::PathConflict), _) => Code::FileExists,
            (Some(ErrorReason::NotYetAvailable), _) | (_, Grpc::Unimplemented) => Code::DependencyMissing,
            (Some(ErrorReason::TooLarge), _) | (_, Grpc::InvalidArgument | Grpc::OutOfRange) => Code::InvalidRequest,
            (_, Grpc::PermissionDenied | Grpc::Unauthenticated) => Code::PermissionDenied,
            (_, Grpc::NotFound) => Code::NotFound,
            (_, Grpc::AlreadyExists) => Code::AlreadyExists,
            (_, Grpc::Aborted) => Code::Conflict,
            (_, Grpc::FailedPrecondition) => Code::InvalidState,
            (_, Grpc::DeadlineExceeded) => Code::Timeout,
            _ => Code::OperationFailed,
        };
        Error::new(code, error.message)
    }
}

/// Quotes the start of a client's text for an error message.
pub fn quoted(text: &str) -> String {
    const MAX_CHARACTERS: usize = 128;
    format!("{:?}", text.chars().take(MAX_CHARACTERS).collect::<String>())
}
