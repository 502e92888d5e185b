//! Failures of a back end, by what the caller can do about them.

/// Failure of a call to a back end. The text is meant for the tenant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackendError {
    /// The engine is away or did not answer in time. The call may have taken effect. Retry after a backoff.
    #[error("the container engine is unavailable: {0}")]
    Unavailable(String),
    /// No container has this id.
    #[error("the container does not exist")]
    NotFound,
    /// A container has this id already.
    #[error("the container exists already")]
    Exists,
    #[error("the container is not running")]
    NotRunning,
    /// The project lacks the image, and it cannot be pulled.
    #[error("the image {image} is not available: {reason}")]
    NoImage { image: String, reason: String },
    /// The container runs, but does not accept connections on the port, perhaps not yet.
    #[error("the container does not listen on port {0}")]
    NotListening(u16),
    /// The request is malformed.
    #[error("{field}: {problem}")]
    Invalid { field: &'static str, problem: String },
    /// This back end never does that.
    #[error("the {backend} back end cannot {operation}: {remedy}")]
    Unsupported { backend: &'static str, operation: &'static str, remedy: &'static str },
    /// The engine tried and failed, for example because the image lacks the program.
    #[error("{0}")]
    Failed(String),
}

impl BackendError {
    /// Adds the root cause, because HTTP clients say only that they could not connect.
    pub(crate) fn unavailable(error: &dyn std::error::Error) -> Self {
        let cause = std::iter::successors(error.source(), |cause| cause.source()).last();
        Self::Unavailable(cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}")))
    }

    pub(crate) fn invalid(field: &'static str, problem: impl Into<String>) -> Self {
        Self::Invalid { field, problem: problem.into() }
    }
}

impl From<std::io::Error> for BackendError {
    fn from(error: std::io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Turns [`BackendError::NotFound`] into `None`.
pub(crate) fn or_gone<T>(result: Result<T, BackendError>) -> Result<Option<T>, BackendError> {
    match result {
        Err(BackendError::NotFound) => Ok(None),
        result => result.map(Some),
    }
}
