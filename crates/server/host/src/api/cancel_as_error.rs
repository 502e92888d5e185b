//! Distinguishes a cancelled request stream from one that ended normally.
//!
//! A dropped HTTP/2 client resets its stream with CANCEL, and tonic reports this reset as a normal end of stream. A
//! session must tell the two apart. A client that ends its stream normally leaves the room at once. A client that
//! disconnects remains present in the room until its lease expires.

use std::task::{Context, Poll};

use http::Request;
use http_body_util::BodyExt;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Code, Status};
use tower::Service;

/// Wraps a service so that a cancellation by the peer appears as a stream error.
#[derive(Clone)]
pub struct PeerCancellationAsStreamError<S>(pub S);

impl<S: NamedService> NamedService for PeerCancellationAsStreamError<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Request<Body>>> Service<Request<Body>> for PeerCancellationAsStreamError<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> S::Future {
        self.0.call(request.map(|body| Body::new(body.map_err(cancelled_to_unavailable))))
    }
}

/// Maps CANCELLED to UNAVAILABLE, because tonic treats CANCELLED as a normal end of stream.
fn cancelled_to_unavailable(status: Status) -> Status {
    match status.code() {
        Code::Cancelled => Status::unavailable("the peer has broken the stream off"),
        _ => status,
    }
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, stream};
    use http_body_util::StreamBody;
    use tonic::Streaming;
    use tonic::codec::{DecodeBuf, Decoder};
    use tower::service_fn;

    use super::*;

    struct NoOpDecoder;

    impl Decoder for NoOpDecoder {
        type Item = ();
        type Error = Status;

        fn decode(&mut self, _: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
            Ok(None)
        }
    }

    /// Returns the error code, if any, that the wrapped service sees when the request stream ends with `end`.
    async fn seen(end: Option<Code>) -> Option<Code> {
        let end = end.map(|code| Err::<http_body::Frame<bytes::Bytes>, _>(Status::new(code, "reset")));
        let body = Body::new(StreamBody::new(stream::iter(end)));
        let service = service_fn(async |request: Request<Body>| {
            let mut frames = Streaming::new_request(NoOpDecoder, request.into_body(), None, None);
            Ok::<_, Status>(frames.next().await.map(|next| next.expect_err("an error").code()))
        });
        PeerCancellationAsStreamError(service).call(Request::new(body)).await.expect("never fails")
    }

    #[tokio::test]
    async fn stream_cancelled_by_peer_yields_an_error() {
        assert_eq!(seen(Some(Code::Cancelled)).await, Some(Code::Unavailable));
        assert_eq!(seen(Some(Code::Internal)).await, Some(Code::Internal));
        assert_eq!(seen(None).await, None);
    }
}
