//! Turns the failures of SQLite, Arrow and local files into errors of the API.

use std::fmt::Display;
use std::io;

use arrow_schema::ArrowError;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use rusqlite::ErrorCode;

/// Longest quoted message of a library. A status travels in HTTP headers, whose size clients limit.
const MAX_MESSAGE_BYTES: usize = 800;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The failure of a call. It undoes all of the call's changes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct Error(#[from] pub ApiError);

impl Error {
    pub fn invalid(field: &str, rule: impl Display) -> Error {
        Error(ApiError::field_invalid(field, &shortened(rule)))
    }

    /// Returns the error for a statement that cannot run.
    pub fn sql(message: impl Display) -> Error {
        Error::new(ErrorReason::SqlInvalid, message)
    }

    /// Returns the error for a call that needs too much of `field`, such as `time` or `memory`.
    pub fn limit(field: &str, message: impl Display) -> Error {
        Error(Error::new(ErrorReason::SqlLimit, message).0.with("field", field))
    }

    pub fn not_found(what: impl Display) -> Error {
        Error::new(ErrorReason::RecordNotFound, format!("{what} does not exist"))
    }

    pub fn exists(what: impl Display) -> Error {
        Error::new(ErrorReason::RecordExists, format!("{what} already exists"))
    }

    pub fn new(reason: ErrorReason, message: impl Display) -> Error {
        Error(ApiError::new(reason, shortened(message)))
    }
}

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Error {
        if let rusqlite::Error::SqlInputError { msg, offset, .. } = &error {
            return Error::sql(format!("{msg} (at byte {offset})"));
        }
        match error.sqlite_error_code() {
            Some(ErrorCode::ConstraintViolation) => Error::new(ErrorReason::SqlConstraint, error),
            Some(ErrorCode::OperationInterrupted) => {
                Error::limit("time", "the call ran longer than tables.time_limit; add an index, or split the work")
            }
            Some(ErrorCode::OutOfMemory) => {
                Error::limit("memory", "the call needs more than tables.memory_mib; work on fewer rows at once")
            }
            Some(ErrorCode::TooBig) => Error::limit("value", "a value or row exceeds 64 MiB; store it as a file"),
            Some(ErrorCode::DiskFull) => Error::limit(
                "size",
                "the database would exceed 1 GiB, or the table server's disk is full; delete rows, and free the old \
                 versions of a table with `conclave room table optimize --keep 0s`",
            ),
            Some(ErrorCode::SystemIoFailure | ErrorCode::CannotOpen) => io::Error::other(error.to_string()).into(),
            _ => Error::sql(error),
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        error.downcast::<Error>().unwrap_or_else(|error| {
            Error::new(ErrorReason::TablesUnavailable, format!("the table server cannot use its local files: {error}"))
        })
    }
}

impl From<ArrowError> for Error {
    fn from(error: ArrowError) -> Error {
        Error::invalid("data", format!("cannot be converted: {error}"))
    }
}

fn shortened(message: impl Display) -> String {
    let mut text = message.to_string();
    text.truncate(text.floor_char_boundary(MAX_MESSAGE_BYTES));
    text
}
