//! Sorts the failures of requests by what a caller can do about them.

use std::error::Error;

use crate::trust;

/// The reason why a request failed. A failed write may still take effect.
///
/// A text may name the store's address, so it belongs in a log and not in an answer to a client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ObjectError {
    #[error("the object does not exist")]
    NotFound,
    #[error("no answer came in time")]
    Timeout,
    /// The store would refuse the same request again.
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Failed(String),
}

impl From<object_store::Error> for ObjectError {
    fn from(error: object_store::Error) -> ObjectError {
        let mut text = error.to_string();
        // Only the innermost cause says why a connection failed.
        let cause = std::iter::successors(error.source(), |&cause| cause.source()).last().map(ToString::to_string);
        if let Some(cause) = cause.filter(|cause| !text.contains(cause)) {
            text = format!("{text}: {cause}");
        }
        // The library gives most statuses only as text.
        let status = text.split_once("status code: ").and_then(|(_, rest)| rest.get(..3)?.parse::<u16>().ok());
        match (error, status) {
            _ if text.contains("NoSuchBucket") => ObjectError::Refused("the bucket does not exist".into()),
            _ if text.contains(trust::SUBJECT) => ObjectError::Refused(text),
            (object_store::Error::NotFound { .. }, _) => ObjectError::NotFound,
            (_, Some(status)) if is_final(status, &text) => ObjectError::Refused(text),
            _ => ObjectError::Failed(text),
        }
    }
}

/// True if the store would refuse the same request again.
pub fn is_final(status: u16, text: &str) -> bool {
    // Amazon reports a stalled upload with the status 400.
    matches!(status, 400..=407 | 410..=428 | 501) && !text.contains("RequestTimeout")
}
