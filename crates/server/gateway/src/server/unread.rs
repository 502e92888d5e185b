//! Discards the body of an HTTP/2 request that is refused without being read.
//!
//! Dropping such a body resets its stream. h2 remembers only 50 reset streams, and counts each late frame of another
//! one as the client's error. After 1,024 errors it closes the connection, with all calls and sessions on it. That
//! limit protects the server, so it stays.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Version};
use http_body::{Body as _, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tonic::body::Body;

/// The stream is reset if its body takes longer to end. The answer does not wait for either.
const DISCARD_TIME: Duration = Duration::from_secs(3);

pub fn discard_if_unread(request: Request<Incoming>) -> Request<Body> {
    if request.version() == Version::HTTP_2 {
        request.map(|body| Body::new(Watched { body: Some(body), is_read: false }))
    } else {
        request.map(Body::new)
    }
}

/// Reads and drops the rest of a refused body, in a task of its own.
pub fn discard(mut body: Body) {
    if let Ok(runtime) = Handle::try_current() {
        runtime.spawn(timeout(DISCARD_TIME, async move { while let Some(Ok(_)) = body.frame().await {} }));
    }
}

struct Watched {
    /// Present until the drop.
    body: Option<Incoming>,
    is_read: bool,
}

impl http_body::Body for Watched {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        self.is_read = true;
        self.body.as_mut().map_or(Poll::Ready(None), |body| Pin::new(body).poll_frame(cx))
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Incoming::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map(Incoming::size_hint).unwrap_or_default()
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        if !self.is_read
            && !self.is_end_stream()
            && let Some(body) = self.body.take()
        {
            discard(Body::new(body));
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_network::Connection;
    use futures::{StreamExt, stream};
    use http::Response;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::Instant;
    use tokio_util::sync::CancellationToken;

    use super::*;

    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const RESET: u8 = 3;
    const SETTINGS: u8 = 4;
    const GOAWAY: u8 = 7;
    const END_STREAM: u8 = 1;
    const END_HEADERS: u8 = 4;
    /// `POST`, `http` and `/` in HPACK's static table.
    const POST: [u8; 3] = [0x83, 0x86, 0x84];

    /// Writes single frames, because a library would not send a body after the stream's reset.
    struct Client(DuplexStream);

    impl Client {
        async fn of_a_server_that_reads_no_body() -> Client {
            let (near, far) = duplex(1 << 20);
            let connection: std::io::Result<Box<dyn Connection>> = Ok(Box::new(near));
            let incoming =
                conclave_network::Incoming::Other(stream::iter([connection]).chain(stream::pending()).boxed());
            let refuse = tower::service_fn(async |_: Request<Body>| Ok(Response::new(Body::empty())));
            let age = Duration::from_secs(600);
            tokio::spawn(crate::server::serve(
                refuse,
                incoming,
                move || age,
                age,
                usize::MAX,
                CancellationToken::new(),
            ));
            let mut client = Client(far);
            client.0.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
            client.send(SETTINGS, 0, 0, &[]).await;
            client
        }

        async fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
            let frame = [&[0, 0, payload.len() as u8, kind, flags], &stream.to_be_bytes()[..], payload].concat();
            self.0.write_all(&frame).await.expect("the connection is open");
        }

        async fn wait_for(&mut self, wanted: u8) {
            loop {
                let mut head = [0; 9];
                self.0.read_exact(&mut head).await.unwrap();
                let mut payload = vec![0; u16::from_be_bytes([head[1], head[2]]).into()];
                self.0.read_exact(&mut payload).await.unwrap();
                assert_ne!(head[3], GOAWAY, "{}", String::from_utf8_lossy(&payload));
                if head[3] == wanted {
                    return;
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn connection_outlives_many_refusals_whose_bodies_arrive_after_their_answers() {
        let mut client = Client::of_a_server_that_reads_no_body().await;
        let streams = (1..4_000).step_by(2);
        for stream in streams.clone() {
            client.send(HEADERS, END_HEADERS, stream, &POST).await;
            client.wait_for(HEADERS).await;
        }
        for stream in streams {
            client.send(DATA, END_STREAM, stream, b"late").await;
        }
        client.send(HEADERS, END_HEADERS | END_STREAM, 4_001, &POST).await;
        client.wait_for(HEADERS).await;
    }

    #[tokio::test(start_paused = true)]
    async fn refusal_is_answered_at_once_and_a_body_without_an_end_is_reset_later() {
        let mut client = Client::of_a_server_that_reads_no_body().await;
        let began = Instant::now();
        client.send(HEADERS, END_HEADERS, 1, &POST).await;
        client.wait_for(HEADERS).await;
        assert_eq!(began.elapsed(), Duration::ZERO);
        client.wait_for(RESET).await;
        assert_eq!(began.elapsed(), DISCARD_TIME);
    }
}
