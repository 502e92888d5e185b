//! Accepts client connections and serves HTTP/2 for gRPC and HTTP/1 for WebSockets and edges. The first bytes select
//! the protocol.

mod lenient;
mod request_lines;
mod uncounted;
mod unread;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use conclave_budget::{SharedConnection, cuttable};
use conclave_network::{HTTP2_FRAME_BYTES, Incoming, Peer};
use futures::{StreamExt, TryFutureExt};
use http::header::{CONNECTION, USER_AGENT};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Version};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;
use tower::{Service, ServiceExt};

use self::lenient::LenientQueries;
use self::uncounted::Account;
pub use self::unread::discard;
use self::unread::discard_if_unread;
use crate::pool::STREAM_WINDOW_BYTES;

/// Maximum number of concurrent HTTP/2 streams per client connection, shared by sessions, server streams and waiting
/// receives.
const MAX_STREAMS: u32 = 4_096;
/// Limits the unread input of all streams of one HTTP/2 connection.
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;
/// Maximum size of the read buffer and of the write buffer of an HTTP/1 connection, and so of a request's head.
const HTTP1_BUFFER_BYTES: usize = 128 << 10;
/// Timeout for a connection's first bytes, and for the headers of an HTTP/1 request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// Length of the HTTP/2 connection preface. The server closes a connection that has not sent this many bytes within
/// `HEADER_TIMEOUT`. This rule does not harm a shorter HTTP/1 request, because the server answers it long before the
/// timeout.
const PREFACE_BYTES: usize = 24;
/// Pause after a failed `accept`. Errors such as "too many open files" persist, so retrying at once would waste CPU.
const NOT_ACCEPTED_PAUSE: Duration = Duration::from_millis(10);
const PING_INTERVAL: Duration = Duration::from_secs(20);
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Size of a read buffer from which its connection counts as costly.
const GROWN_BUFFER_BYTES: usize = 16 << 10;
/// Number of ordinary connections that cost as much as one with a full read buffer.
const GROWN_WEIGHT: usize = 8;

/// Marks a request over HTTP/1.
#[derive(Clone, Copy)]
pub struct OwnConnection {
    /// The size to which its body makes the read buffer grow.
    pub buffer_bytes: usize,
}

/// Serves until `cancel` fires, then stops accepting and waits for the open connections to end. `max_age` is called
/// once per connection, and returns how long that connection may stay open; see
/// [`GatewayOptions::max_connection_age`](crate::GatewayOptions::max_connection_age). Beyond `max_kept` connections,
/// those of HTTP/1 are closed after their answer, because no project's share pays for an idle one. For those of HTTP/2,
/// see [`uncounted`].
pub async fn serve<S>(
    service: S,
    mut incoming: Incoming,
    max_age: impl Fn() -> Duration,
    max_idle: Duration,
    max_kept: usize,
    cancel: CancellationToken,
) where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible> + Clone + Send + Sync + 'static,
    S::Future: Send,
{
    let builder = builder(max_idle);
    let service = Arc::new(service);
    let connections = TaskTracker::new();
    let closing = CancellationToken::new();
    loop {
        let connection = tokio::select! {
            () = cancel.cancelled() => break,
            connection = incoming.next() => connection,
        };
        let connection = match connection {
            Some(Ok(connection)) => connection,
            // Accepting failed, either because of this one connection or because too many files are open. Keep
            // accepting, because later connections may succeed.
            Some(Err(error)) => {
                tracing::debug!(%error, "a connection was not accepted");
                tokio::time::sleep(NOT_ACCEPTED_PAUSE).await;
                continue;
            }
            None => break,
        };
        let handles_goaway = Arc::new(AtomicBool::new(false));
        let noted = handles_goaway.clone();
        let address = connection.peer_address();
        let (service, open) = (service.clone(), connections.clone());
        let account = Account::default();
        let charged = account.clone();
        let service = tower::service_fn(move |mut request: Request<hyper::body::Incoming>| {
            charged.note_request(&mut request);
            if is_from_official_grpc_library(request.headers()) {
                noted.store(true, Ordering::Relaxed);
            }
            let must_close = mark_own_connection(&mut request).is_some_and(|weight| open.len() > max_kept / weight);
            let peer = Peer::of_request(address, request.headers());
            peer.scope(S::clone(&service).oneshot(discard_if_unread(request))).map_ok(
                move |mut response: Response<Body>| {
                    if must_close && response.status() != StatusCode::SWITCHING_PROTOCOLS {
                        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                    }
                    response
                },
            )
        });
        let heard = Arc::new(AtomicUsize::new(0));
        let counted = heard.clone();
        let connection = InspectReader::new(LenientQueries::new(connection), move |bytes: &[u8]| {
            counted.fetch_add(bytes.len(), Ordering::Relaxed);
        });
        let served =
            builder.serve_connection_with_upgrades(TokioIo::new(connection), TowerToHyperService::new(service));
        // Box the connection to keep the task small. Otherwise each nested future would reserve space for its own copy
        // of the connection.
        let mut served = Box::pin(served.into_owned());
        let (closing, open) = (closing.clone(), connections.clone());
        let max_age = max_age();
        connections.spawn(cuttable(async move {
            let served = async {
                let is_unwanted = tokio::select! {
                    served = served.as_mut() => return served,
                    () = closing.cancelled() => false,
                    () = wait_until_goaway_is_due(max_age, &handles_goaway) => false,
                    () = account.wait_until_unwanted(|| open.len() > max_kept / SharedConnection::WEIGHT) => true,
                };
                // Sends GOAWAY and serves the open streams to their end.
                served.as_mut().graceful_shutdown();
                tokio::select! {
                    served = served => served,
                    () = account.wait_for_last_answers(), if is_unwanted => Ok(()),
                }
            };
            tokio::select! {
                served = served => if let Err(error) = served {
                    tracing::debug!(%error, "a connection broke");
                },
                () = silence(&heard) => tracing::debug!("connection sent no request in time"),
            }
        }));
    }
    drop(incoming);
    closing.cancel();
    connections.close();
    connections.wait().await;
}

/// Returns the weight of the request's connection, or `None` for HTTP/2.
fn mark_own_connection(request: &mut Request<hyper::body::Incoming>) -> Option<usize> {
    if request.version() >= Version::HTTP_2 {
        return None;
    }
    let body_bytes = http_body::Body::size_hint(request.body()).upper().unwrap_or(u64::MAX);
    let buffer_bytes = body_bytes.min(HTTP1_BUFFER_BYTES as u64) as usize;
    request.extensions_mut().insert(OwnConnection { buffer_bytes });
    Some(if buffer_bytes < GROWN_BUFFER_BYTES { 1 } else { GROWN_WEIGHT })
}

/// Returns true if the client uses an official gRPC library. After an HTTP/2 GOAWAY, the official libraries open a new
/// connection and retry the unsent requests. A client that uses tonic, which is built on hyper, fails its next request
/// instead.
fn is_from_official_grpc_library(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    agent.split(' ').any(|word| word.starts_with("grpc-"))
}

/// Returns once the connection is older than `max_age` and has carried a call from a client that handles GOAWAY. If
/// there was no such call, checks again every `max_age`. A proxy shares one connection among clients, so such a call
/// may still come.
async fn wait_until_goaway_is_due(max_age: Duration, handles_goaway: &AtomicBool) {
    loop {
        tokio::time::sleep(max_age).await;
        if handles_goaway.load(Ordering::Relaxed) {
            return;
        }
    }
}

/// Completes if the client has not sent its first bytes within `HEADER_TIMEOUT`. Never completes if the bytes arrived
/// in time. hyper has no timeout of its own for a connection's first bytes.
async fn silence(heard: &AtomicUsize) {
    tokio::time::sleep(HEADER_TIMEOUT).await;
    if heard.load(Ordering::Relaxed) >= PREFACE_BYTES {
        std::future::pending().await
    }
}

/// Runs each HTTP/2 stream in a task that is dropped when its request is cut, which resets only that stream.
#[derive(Clone)]
pub struct CuttableStreams;

impl<F: Future + Send + 'static> hyper::rt::Executor<F> for CuttableStreams {
    fn execute(&self, stream: F) {
        tokio::spawn(conclave_network::share_task(cuttable(stream)));
    }
}

fn builder(max_idle: Duration) -> Builder<CuttableStreams> {
    let mut builder = Builder::new(CuttableStreams);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP2_FRAME_BYTES)
        .max_concurrent_streams(MAX_STREAMS)
        // All calls of a connection may reach their deadline while this process is paused.
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT);
    // This timer starts before the first byte of a request. `LenientQueries` limits the time from that byte on.
    builder.http1().timer(TokioTimer::new()).header_read_timeout(max_idle).max_buf_size(HTTP1_BUFFER_BYTES);
    builder
}

#[cfg(test)]
mod tests {
    use conclave_network::Connection;
    use http_body_util::BodyExt;
    use hyper::client::conn::http2;
    use hyper_util::rt::TokioExecutor;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::task::JoinHandle;
    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    /// Response delay of the test service. Longer than the header timeout.
    const ANSWERED_AFTER: Duration = Duration::from_secs(100);
    const MAX_IDLE: Duration = Duration::from_secs(70);
    const MAX_AGE: Duration = Duration::from_secs(60);

    /// Serves one connection; calls are answered after [`ANSWERED_AFTER`].
    fn serving(connection: DuplexStream, max_kept: usize) -> JoinHandle<()> {
        let connection: std::io::Result<Box<dyn Connection>> = Ok(Box::new(connection));
        let connections = futures::stream::once(async { connection }).chain(futures::stream::pending());
        let service = tower::service_fn(async |_: Request<Body>| {
            sleep(ANSWERED_AFTER).await;
            Ok(Response::new(Body::empty()))
        });
        let incoming = Incoming::Other(connections.boxed());
        tokio::spawn(serve(service, incoming, || MAX_AGE, MAX_IDLE, max_kept, CancellationToken::new()))
    }

    #[tokio::test(start_paused = true)]
    async fn connection_with_a_grown_buffer_is_not_kept_while_many_are_open() {
        let post = |bytes: usize| format!("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: {bytes}\r\n\r\n");
        for (bytes, is_closed) in [(0, false), (GROWN_BUFFER_BYTES, true)] {
            let (near, mut far) = duplex(2 * GROWN_BUFFER_BYTES);
            let _serving = serving(near, 1);
            far.write_all((post(bytes) + &" ".repeat(bytes)).as_bytes()).await.unwrap();
            let mut answer = String::new();
            far.read_to_string(&mut answer).await.unwrap();
            assert_eq!(answer.contains("connection: close"), is_closed, "{answer}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn http2_connection_without_a_call_is_closed_while_many_are_open() {
        let preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        assert_eq!(connection_lifetime_after_sending_text(preface, 1).await.as_secs(), 6);
    }

    /// Sends `said` on a new connection and returns how long the connection stays open.
    async fn connection_lifetime_after_sending_text(said: &str, max_kept: usize) -> Duration {
        let (near, mut far) = duplex(1 << 10);
        let serving = serving(near, max_kept);
        let began = Instant::now();
        far.write_all(said.as_bytes()).await.unwrap();
        // If the server never closes the connection, this timeout ends the wait.
        let _ = tokio::time::timeout(2 * ANSWERED_AFTER, far.read_to_end(&mut Vec::new())).await;
        serving.abort();
        began.elapsed()
    }

    /// Makes one call with this user agent and returns the time until the connection is closed.
    async fn measure_time_until_connection_closes(agent: &str) -> Duration {
        let (near, far) = duplex(64 << 10);
        let serving = serving(near, usize::MAX);
        let began = Instant::now();
        let (mut calls, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(far)).await.unwrap();
        let connection = tokio::spawn(connection);
        let call = Request::post("http://gateway/").header(USER_AGENT, agent).body(Body::empty()).unwrap();
        assert_eq!(calls.send_request(call).await.unwrap().status(), StatusCode::OK);
        // If the server never closes the connection, this timeout ends the wait.
        let _ = timeout(2 * ANSWERED_AFTER, connection).await;
        serving.abort();
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn connection_past_its_max_age_is_closed_only_for_official_grpc_clients() {
        let rows = [("grpc-go/1.85.0", ANSWERED_AFTER), ("tonic/0.14.9", 3 * ANSWERED_AFTER)];
        for (agent, expected) in rows {
            assert_eq!(measure_time_until_connection_closes(agent).await.as_secs(), expected.as_secs(), "{agent}");
        }
    }

    #[tokio::test]
    async fn unencoded_queries_are_served_on_one_connection_and_bodies_arrive_unchanged() {
        let (near, mut far) = duplex(64 << 10);
        let connection: std::io::Result<Box<dyn Connection>> = Ok(Box::new(near));
        let connections = futures::stream::iter([connection]).chain(futures::stream::pending());
        let echo = tower::service_fn(async |request: Request<Body>| {
            let (head, body) = request.into_parts();
            let body = body.collect().await.unwrap().to_bytes();
            Ok(Response::new(Body::new(format!("|{} {}|", head.uri, String::from_utf8_lossy(&body)))))
        });
        let serving = tokio::spawn(serve(
            echo,
            Incoming::Other(connections.boxed()),
            || MAX_AGE,
            MAX_IDLE,
            usize::MAX,
            CancellationToken::new(),
        ));
        let requests = [
            "POST /a?x>1 HTTP/1.1\r\ncontent-length: 8\r\n\r\nGET /?<>",
            "POST /b?x<1 HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n8\r\nGET /?<>\r\n0\r\n\r\n",
            "GET /c?x==\"y\" HTTP/1.1\r\nconnection: close\r\n\r\n",
        ];
        far.write_all(requests.concat().as_bytes()).await.unwrap();
        let mut answers = String::new();
        far.read_to_string(&mut answers).await.unwrap();
        serving.abort();
        let echoed: Vec<&str> = answers.split('|').skip(1).step_by(2).collect();
        assert_eq!(echoed, ["/a?x%3E1 GET /?<>", "/b?x%3C1 GET /?<>", "/c?x==%22y%22 "]);
    }

    #[tokio::test(start_paused = true)]
    async fn connection_without_a_complete_request_is_closed_after_the_timeout() {
        let rows = [
            ("", HEADER_TIMEOUT),
            ("GET / HTTP/1.1\r\nhost: a\r\n\r\n", ANSWERED_AFTER + MAX_IDLE),
            ("PRI * HTTP/2.0\r\n", HEADER_TIMEOUT),
            ("GET / HTTP/1.1\r\nhost: a\r\n", HEADER_TIMEOUT),
            ("GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n", ANSWERED_AFTER),
        ];
        for (said, expected) in rows {
            let lifetime = connection_lifetime_after_sending_text(said, usize::MAX).await;
            assert_eq!(lifetime.as_secs(), expected.as_secs(), "{said:?}");
        }
    }
}
