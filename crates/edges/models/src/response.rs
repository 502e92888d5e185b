//! Builds the response to an HTTP request from the pieces of its answer.
//!
//! A client never takes a part of an answer for the whole:
//!
//! | answer | if the provider breaks off |
//! | --- | --- |
//! | JSON | the status 502 |
//! | events | an `error` event after the last whole event |
//! | other, such as audio | the response is aborted |

use std::sync::Arc;

use bytes::Bytes;
use conclave_edge::{Account, Body, web};
use futures::stream;
use http::Response;
use http::response::Parts;
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::limits::KEEP_ALIVE;
use crate::provider::response_headers;

const COMMENT: &str = ": keep-alive\n\n";

/// An answer is `Whole`, or it is a head, `Data` and `End`.
pub enum Piece {
    Whole(Parts, String),
    EventsHead(Parts),
    BytesHead(Parts),
    Data(Bytes),
    End,
    Failed(Failure),
}

/// The client's end of an answer. Dropping it tells the other end that the client has left.
pub struct Pieces {
    pub receiver: mpsc::Receiver<Piece>,
    pub _connection: Option<Arc<dyn Account>>,
}

impl Pieces {
    /// Begins the stream by itself if the provider holds back even its head.
    pub async fn into_streamed_response(mut self) -> Result<Response<Body>, Failure> {
        match timeout(KEEP_ALIVE, self.next()).await {
            Ok(first) => self.respond(first),
            Err(_) => Ok(self.events()),
        }
    }

    pub async fn into_response(mut self) -> Result<Response<Body>, Failure> {
        let first = self.next().await;
        self.respond(first)
    }

    fn respond(self, first: Piece) -> Result<Response<Body>, Failure> {
        let (head, mut response) = match first {
            Piece::Whole(head, text) => (head, Response::new(Body::new(Full::new(Bytes::from(text))))),
            Piece::EventsHead(head) => (head, self.events()),
            Piece::BytesHead(head) => (head, self.bytes()),
            other => return Err(other.into_failure()),
        };
        *response.status_mut() = head.status;
        response.headers_mut().extend(response_headers(&head.headers));
        Ok(response)
    }

    fn events(self) -> Response<Body> {
        web::event_stream(stream::unfold(Some(self), async |pieces| {
            let mut pieces = pieces?;
            Some(match timeout(KEEP_ALIVE, pieces.next()).await {
                Ok(Piece::Data(event)) => (event, Some(pieces)),
                Ok(Piece::EventsHead(_) | Piece::BytesHead(_)) | Err(_) => (COMMENT.into(), Some(pieces)),
                Ok(Piece::End) => return None,
                Ok(other) => (web::event(None, Some("error"), &other.into_failure().json().to_string()), None),
            })
        }))
    }

    fn bytes(self) -> Response<Body> {
        let frames = stream::try_unfold(self, async |mut pieces| match pieces.next().await {
            Piece::Data(chunk) => Ok(Some((Frame::data(chunk), pieces))),
            Piece::End => Ok(None),
            other => Err(other.into_failure()),
        });
        Response::new(Body::new(StreamBody::new(frames)))
    }

    async fn next(&mut self) -> Piece {
        self.receiver.recv().await.unwrap_or_else(|| Piece::Failed(Failure::broke_off()))
    }
}

impl Piece {
    fn into_failure(self) -> Failure {
        match self {
            Piece::Failed(failure) => failure,
            Piece::Whole(head, text) => Failure::answered(head.status, &text),
            _ => Failure::broke_off(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::next_chunk;

    #[tokio::test(start_paused = true)]
    async fn silent_stream_gets_comments_and_a_late_refusal_becomes_an_event() {
        let (sender, receiver) = mpsc::channel(1);
        let start = tokio::time::Instant::now();
        let mut body = Pieces { receiver, _connection: None }.into_streamed_response().await.unwrap().into_body();
        assert_eq!(next_chunk(&mut body).await.unwrap().unwrap(), COMMENT);
        assert!(start.elapsed().as_secs() < 60);
        let (head, ()) = Response::builder().status(429).body(()).unwrap().into_parts();
        assert!(sender.send(Piece::Whole(head, "busy".into())).await.is_ok());
        assert!(next_chunk(&mut body).await.unwrap().unwrap().starts_with(b"event: error"));
        assert_eq!(next_chunk(&mut body).await, Ok(None));
    }
}
