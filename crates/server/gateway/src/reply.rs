//! Defines [`Reply`], which the handler of a call returns. A call stops counting towards the gateway's concurrency
//! limit when its handler returns.

use http::Response;
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;

use crate::wire;

/// A handler's result: either a finished response, or a server stream that is waiting for a host to accept it. While
/// the stream waits, it does not count towards the limit on concurrent calls.
pub enum Reply {
    Ready(Response<Body>),
    Pending(PendingStream),
}

/// A server stream whose response headers the gateway holds back until a host has accepted the stream.
///
/// A gRPC client retries a call automatically only if it has not received response headers. To keep that retry
/// possible, a stream that fails at once gets only an error status and no headers.
pub struct PendingStream {
    /// Receives the error status if the stream is rejected. When a host accepts the stream, the sender is dropped
    /// without sending.
    pub refused: oneshot::Receiver<Status>,
    pub body: Body,
}

impl From<Response<Body>> for Reply {
    fn from(response: Response<Body>) -> Self {
        Reply::Ready(response)
    }
}

impl Reply {
    /// Returns the HTTP response. For a server stream, first waits until the stream is accepted or rejected.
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
