//! Failures of a back end, by what the caller can do about them.

use std::net::{IpAddr, Ipv4Addr};

/// Failure of a call to a back end. The text is meant for the tenant; only `Debug` shows the addresses of machines.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackendError {
    /// The engine is away or did not answer in time. The call may have taken effect. Retry after a backoff.
    #[error("the container engine is unavailable: {}", without_addresses(.0))]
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
    #[error("the image {image} is not available: {}", without_addresses(.reason))]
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
    #[error("{}", without_addresses(.0))]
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

/// Replaces IP addresses other than loopback, because an engine names its machines and name servers in its errors.
fn without_addresses(text: &str) -> String {
    let mut shown = text.to_owned();
    let numbers = text.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    let ipv4 = numbers.map(|word| word.trim_matches('.')).filter(|word| word.parse::<Ipv4Addr>().is_ok());
    let in_brackets = text.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0));
    let mut addresses = Vec::from_iter(ipv4.chain(in_brackets));
    addresses.retain(|word| word.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback()));
    // One address can be a part of another.
    addresses.sort_by_key(|address| std::cmp::Reverse(address.len()));
    for address in addresses {
        shown = shown.replace(address, "ADDRESS");
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_hides_the_addresses_that_an_engine_names() {
        let reason = "runc 1.2.3 at 127.0.0.1: udp 10.0.0.2:9->10.0.0.25:53, [fd00::1]:443, [a] and 10.0.0.7.";
        let shown = "runc 1.2.3 at 127.0.0.1: udp ADDRESS:9->ADDRESS:53, [ADDRESS]:443, [a] and ADDRESS.";
        let no_image = BackendError::NoImage { image: "10.1.1.1/app".into(), reason: reason.into() };
        assert_eq!(no_image.to_string(), format!("the image 10.1.1.1/app is not available: {shown}"));
        for error in [BackendError::Failed(reason.into()), BackendError::Unavailable(reason.into())] {
            assert!(error.to_string().ends_with(shown), "{error}");
        }
    }
}
