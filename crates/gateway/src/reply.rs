//! Defines the result that a call returns when it releases its concurrency permit.

use http::Response;
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;

use crate::wire;

/// A response, or a server stream that still waits for a host. Waiting streams do not count as concurrent calls.
pub enum Reply {
    Ready(Response<Body>),
    Pending(PendingStream),
}

/// A server stream whose response headers are held back until a host has accepted it.
///
/// A gRPC client retries a call by itself only as long as it has received no headers. So a stream that fails at once is
/// refused without any.
pub struct PendingStream {
    /// Receives the error status if the stream is rejected. Closed without a value when a host accepts the stream.
    pub refused: oneshot::Receiver<Status>,
    pub body: Body,
}

impl From<Response<Body>> for Reply {
    fn from(response: Response<Body>) -> Self {
        Reply::Ready(response)
    }
}

impl Reply {
    /// Waits until the headers can be sent.
    pub async fn response(self) -> Response<Body> {
        match self {
            Reply::Ready(response) => response,
            Reply::Pending(PendingStream { refused, body }) => match refused.await {
                Ok(status) => wire::refused(&status),
                Err(_accepted) => wire::response(body),
            },
        }
    }
}
