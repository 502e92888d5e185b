//! Pools the gateway's HTTP/2 connections to hosts.
//!
//! A pool has up to four connections to each host. The h2 crate guards a connection with one lock, so a single
//! connection can use only one core. But frames share a system call only within a connection, so calls are spread over
//! no more connections than the runtime has workers, until these are crowded. Connections are opened lazily and
//! reopened after a failure. The gateway pings idle connections, so that calls do not hang on a connection to a
//! host that has vanished.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use conclave_network::{HTTP2_FRAME_BYTES, Network};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tonic::body::Body;
use tonic::transport::{Channel, Endpoint};
use tower::ServiceExt;

use crate::bundles::Bundler;
use crate::retry::Failure;

const CONNECTIONS_PER_HOST: usize = 4;
/// Number of streams from which a connection is crowded. A host allows four times as many.
const CROWDED_STREAMS: usize = 1_024;
/// HTTP/2 flow-control window of one stream. Limits how much of a host's response the gateway buffers for a client that
/// has stopped reading.
pub const STREAM_WINDOW_BYTES: u32 = 256 << 10;
/// The largest window of HTTP/2. With less, the streams and sessions of a few clients that have stopped reading would
/// fill it, and stop all other calls of their connection.
const CONNECTION_WINDOW_BYTES: u32 = i32::MAX as u32;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const PING_INTERVAL: Duration = Duration::from_secs(5);
const PING_TIMEOUT: Duration = Duration::from_secs(3);
/// When the pool holds this many host addresses, it drops the connections to all hosts that have no open streams. Old
/// addresses accumulate because a restarted host may have a new address.
const MAX_HOSTS: usize = 1_024;

/// Connections to every host that was called.
#[derive(Debug)]
pub struct Pool {
    network: Network,
    hosts: Mutex<HashMap<Arc<str>, Arc<HostConnections>>>,
}

#[derive(Debug)]
pub struct HostConnections {
    address: Arc<str>,
    pub bundler: Bundler,
    connections: Vec<Connection>,
    /// Number of the first connections that take all calls until they are crowded.
    preferred: usize,
}

#[derive(Debug)]
struct Connection {
    channel: Channel,
    streams: Arc<AtomicUsize>,
}

/// Counts one open stream on a connection until it is dropped.
#[derive(Debug)]
pub struct OpenStreamGuard(Arc<AtomicUsize>);

impl Drop for OpenStreamGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A host's response whose headers have arrived, and a guard that counts the response as an open stream of its
/// connection. Hold the guard until the body has been read.
pub type Opened = (http::Response<Body>, OpenStreamGuard);

impl Pool {
    pub fn new(network: Network) -> Self {
        Pool { network, hosts: Mutex::default() }
    }

    /// Sends one request to a host (`host:port`) and waits for the response headers.
    pub async fn call(&self, address: &Arc<str>, request: http::Request<Body>) -> Result<Opened, Failure> {
        let Some(host) = self.host(address) else {
            tracing::warn!(address = %address, "host address is not a valid URI");
            return Err(Failure::NotSent);
        };
        host.call(request).await
    }

    pub fn host(&self, address: &Arc<str>) -> Option<Arc<HostConnections>> {
        let mut hosts = self.hosts.lock();
        if let Some(host) = hosts.get(address) {
            return Some(host.clone());
        }
        if hosts.len() >= MAX_HOSTS {
            hosts.retain(|_, host| host.connections.iter().any(|one| one.streams.load(Ordering::Relaxed) > 0));
        }
        let host = Arc::new(HostConnections::new(address, self)?);
        hosts.insert(address.clone(), host.clone());
        Some(host)
    }
}

impl HostConnections {
    fn new(address: &Arc<str>, Pool { network, .. }: &Pool) -> Option<Self> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .ok()?
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(HTTP2_FRAME_BYTES)
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true);
        let connection = || Connection {
            channel: network.connect_lazy_coalescing(&endpoint, network.connect_timeout(CONNECT_TIMEOUT)),
            streams: Arc::default(),
        };
        Some(HostConnections {
            address: address.clone(),
            bundler: Bundler::default(),
            connections: (0..CONNECTIONS_PER_HOST).map(|_| connection()).collect(),
            preferred: Handle::current().metrics().num_workers().min(CONNECTIONS_PER_HOST),
        })
    }

    pub async fn call(&self, request: http::Request<Body>) -> Result<Opened, Failure> {
        let (channel, guard) = self.least_loaded_connection();
        match channel.oneshot(request).await {
            Ok(response) => Ok((response, guard)),
            Err(error) => {
                tracing::debug!(address = %self.address, error = %DisplayErrorChain(&error), "call to host failed");
                Err(failure(&error))
            }
        }
    }

    fn least_loaded_connection(&self) -> (Channel, OpenStreamGuard) {
        let streams = |connection: &&Connection| connection.streams.load(Ordering::Relaxed);
        let least_loaded = |count| self.connections.iter().take(count).min_by_key(streams);
        let connection = least_loaded(self.preferred)
            .filter(|connection| streams(connection) < CROWDED_STREAMS)
            .or_else(|| least_loaded(CONNECTIONS_PER_HOST))
            .expect("a host has connections");
        connection.streams.fetch_add(1, Ordering::Relaxed);
        (connection.channel.clone(), OpenStreamGuard(connection.streams.clone()))
    }
}

/// Classifies a transport error by whether the request may have reached the host.
fn failure(error: &(dyn std::error::Error + 'static)) -> Failure {
    let mut next = Some(error);
    while let Some(error) = next {
        // hyper reports "canceled" only for a request that it never sent.
        let unsent = error.is::<tonic::ConnectError>()
            || error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled);
        if unsent {
            return Failure::NotSent;
        }
        next = error.source();
    }
    Failure::Cut
}

/// Displays an error and its chain of sources on one line.
struct DisplayErrorChain<'a>(&'a (dyn std::error::Error + 'static));

impl std::fmt::Display for DisplayErrorChain<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)?;
        let mut next = self.0.source();
        while let Some(error) = next {
            write!(f, ": {error}")?;
            next = error.source();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn refused_connection_is_reported_as_not_sent() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address: Arc<str> = listener.local_addr().unwrap().to_string().into();
        drop(listener);
        let request = || http::Request::post("/conclave.v1.RoomService/GetRoom").body(Body::empty()).unwrap();
        let pool = Pool::new(Network::System);
        for _ in 0..2 {
            assert_eq!(pool.call(&address, request()).await.unwrap_err(), Failure::NotSent);
        }
    }

    #[tokio::test]
    async fn call_whose_connection_attempt_times_out_is_reported_as_not_sent() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        // Linux ignores further connection attempts once one connection waits in a backlog of size 0.
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let _waiting = tokio::net::TcpStream::connect(address).await.unwrap();
        let request = http::Request::post("/conclave.v1.RoomService/GetRoom").body(Body::empty()).unwrap();
        assert_eq!(
            Pool::new(Network::System).call(&address.to_string().into(), request).await.unwrap_err(),
            Failure::NotSent
        );
    }

    #[tokio::test]
    async fn connection_closed_during_a_call_is_reported_as_possibly_sent() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address: Arc<str> = listener.local_addr().unwrap().to_string().into();
        let host = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let empty_settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
            tokio::io::AsyncWriteExt::write_all(&mut stream, &empty_settings).await.unwrap();
            // Read until the request headers have arrived, then close the connection.
            let mut seen = Vec::new();
            while !contains_headers_frame(&seen) {
                let mut part = [0; 1_024];
                let read = tokio::io::AsyncReadExt::read(&mut stream, &mut part).await.unwrap();
                assert_ne!(read, 0, "the caller stays");
                seen.extend_from_slice(&part[..read]);
            }
        });
        let request = http::Request::post("/conclave.v1.RoomService/GetRoom").body(Body::empty()).unwrap();
        assert_eq!(Pool::new(Network::System).call(&address, request).await.unwrap_err(), Failure::Cut);
        host.await.unwrap();
    }

    /// True if the bytes after the HTTP/2 preface contain a HEADERS frame. A frame starts with length (24 bits), type,
    /// flags and stream id.
    fn contains_headers_frame(bytes: &[u8]) -> bool {
        const PREFACE_BYTES: usize = 24;
        const HEADERS: u8 = 1;
        let mut rest = bytes.get(PREFACE_BYTES..).unwrap_or_default();
        while let [high, middle, low, kind, ..] = *rest {
            if kind == HEADERS {
                return true;
            }
            let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
            rest = rest.get(9 + length..).unwrap_or_default();
        }
        false
    }

    #[tokio::test]
    async fn one_worker_uses_one_connection_until_it_is_crowded() {
        let host = HostConnections::new(&"127.0.0.1:1".into(), &Pool::new(Network::System)).unwrap();
        let open = |count| (0..count).map(|_| host.least_loaded_connection().1).collect::<Vec<_>>();
        let streams = || host.connections.iter().map(|one| one.streams.load(Ordering::Relaxed)).collect::<Vec<_>>();
        let guards = (open(CROWDED_STREAMS), streams(), open(6));
        assert_eq!(guards.1, [CROWDED_STREAMS, 0, 0, 0]);
        assert_eq!(streams(), [CROWDED_STREAMS, 2, 2, 2]);
        drop(guards);
        assert_eq!(streams(), [0; CONNECTIONS_PER_HOST]);
    }
}
