//! Defines the errors that agents and the command line see.

use std::fmt::Display;

use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;
use http::StatusCode;
use serde::Serialize;
use serde_json::{Map, Value, json};

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// The error for a refused call, with a message that tells the caller what to do.
#[derive(Debug, Clone)]
pub(crate) struct Error {
    pub code: Code,
    pub message: String,
    details: Map<String, Value>,
}

/// The kind of an error. Clients see each variant's name in snake case, so a variant must never be renamed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Code {
    AgentLiveElsewhere,
    AgentUnknown,
    ClaimLost,
    Forbidden,
    InboxFull,
    InvalidArguments,
    /// The invite has expired, was revoked or was used.
    InviteGone,
    InviteUsed,
    KeyReused,
    LimitReached,
    MemoryFull,
    MeshworkUnknown,
    MessageTooLong,
    NameTaken,
    NoSlot,
    NotFound,
    NotLinked,
    RateLimited,
    Revoked,
    TaskClosed,
    TaskTaken,
    TaskUnknown,
    /// The task waits for other tasks.
    TaskWaiting,
    TooLarge,
    Unauthorized,
    Unavailable,
    ValueTooLong,
    VersionConflict,
}

impl Error {
    pub fn new(code: Code, message: impl Into<String>) -> Error {
        Error { code, message: message.into(), details: Map::new() }
    }

    /// Returns the error for an argument that has the given problem.
    pub fn invalid(field: &str, problem: impl Display) -> Error {
        Error::new(Code::InvalidArguments, format!("{field} {problem}")).with("field", field)
    }

    /// Returns the error for a failure that may be temporary.
    pub fn unavailable(cause: impl Display) -> Error {
        Error::new(Code::Unavailable, format!("{cause}; try again in a moment"))
    }

    pub fn revoked() -> Error {
        Error::new(Code::Revoked, "your key was revoked or has expired; stop and tell your user")
    }

    /// Adds a field to the error's JSON.
    pub fn with(mut self, key: &str, value: impl Serialize) -> Error {
        self.details.insert(key.to_owned(), json!(value));
        self
    }

    pub fn status(&self) -> StatusCode {
        use Code::*;
        match self.code {
            InvalidArguments | NoSlot => StatusCode::BAD_REQUEST,
            Unauthorized | Revoked => StatusCode::UNAUTHORIZED,
            Forbidden | NotLinked => StatusCode::FORBIDDEN,
            AgentUnknown | MeshworkUnknown | NotFound | TaskUnknown => StatusCode::NOT_FOUND,
            AgentLiveElsewhere | ClaimLost | InviteUsed | KeyReused | LimitReached | MemoryFull | NameTaken
            | TaskClosed | TaskTaken | TaskWaiting | VersionConflict => StatusCode::CONFLICT,
            InviteGone => StatusCode::GONE,
            MessageTooLong | TooLarge | ValueTooLong => StatusCode::PAYLOAD_TOO_LARGE,
            InboxFull | RateLimited => StatusCode::TOO_MANY_REQUESTS,
            Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// Returns the error as one JSON object: the code in `error`, the text in `message`, and all fields of `details`.
    pub fn to_json(&self) -> Map<String, Value> {
        let mut fields = self.details.clone();
        fields.insert("error".into(), json!(self.code));
        fields.insert("message".into(), json!(self.message));
        fields
    }
}

/// Converts the error of a call to a room. This crate makes such calls with its own token, not with the token of its
/// caller.
impl From<ClientError> for Error {
    fn from(error: ClientError) -> Error {
        match error.reason {
            Some(ErrorReason::RoomNotFound) => Error::new(Code::MeshworkUnknown, "the meshwork does not exist"),
            Some(ErrorReason::StateFull | ErrorReason::RoomKeyLimit) => Error::new(Code::LimitReached, error.message),
            Some(ErrorReason::QuotaExceeded) => Error::new(Code::LimitReached, error.message),
            Some(ErrorReason::RateLimited) => Error::new(Code::RateLimited, error.message),
            _ => Error::unavailable(error.message),
        }
    }
}

/// Returns an error with `code` if `text` is longer than `limit` bytes.
pub(crate) fn check_length(code: Code, field: &str, text: &str, limit: usize) -> Result<()> {
    if text.len() <= limit {
        return Ok(());
    }
    let message = format!("{field} has {} bytes, and the limit is {limit}; shorten it or split it", text.len());
    Err(Error::new(code, message).with("field", field).with("limit", limit).with("actual", text.len()))
}

/// Checks that another item may be added: fails if `count` has reached `limit`. The error names the items (`what`) and
/// suggests `remedy`.
pub(crate) fn check_below_limit(what: &str, count: usize, limit: usize, remedy: &str) -> Result<()> {
    if count < limit {
        return Ok(());
    }
    Err(Error::new(Code::LimitReached, format!("a meshwork has at most {limit} {what}; {remedy}")).with("limit", limit))
}
