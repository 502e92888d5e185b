//! Serves gRPC connections that start in the gateway's own process. Additional HTTP services that run inside the
//! gateway use these connections to call the gateway's API.

use std::io;
use std::sync::Arc;

use conclave_network::{Connection, Dial, Dialing, HTTP2_FRAME_BYTES, Network, Peer};
use http::Request;
use hyper::server::conn::http2::Builder;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::body::Body;
use tower::ServiceExt;

use crate::entrance::Entrance;
use crate::pool::STREAM_WINDOW_BYTES;
use crate::server::CuttableStreams;

/// Number of connections that can wait to be accepted. A further dial waits until the gateway accepts one.
const BACKLOG: usize = 16;
/// Maximum number of unread bytes in each direction of a connection.
const BUFFER_BYTES: usize = 256 << 10;
/// The largest window of HTTP/2, so that a few stalled sessions cannot block the others on their connection.
const CONNECTION_WINDOW_BYTES: u32 = u32::MAX / 2;
/// Maximum size of a call's headers. An edge's credential can contain its caller's, and a list of scopes.
const MAX_HEADER_BYTES: u32 = 64 << 10;

/// The extension of each request that arrived on an in-memory connection.
#[derive(Clone)]
pub struct FromThisProcess;

/// Accepts the in-memory connections that are dialed through [`InProcessListener::network`].
pub struct InProcessListener {
    dialer: Dialer,
    dialed: mpsc::Receiver<DuplexStream>,
}

#[derive(Clone)]
struct Dialer(mpsc::Sender<DuplexStream>);

impl InProcessListener {
    pub fn new() -> Self {
        let (dialer, dialed) = mpsc::channel(BACKLOG);
        InProcessListener { dialer: Dialer(dialer), dialed }
    }

    /// Returns a network in which every address leads to this listener.
    pub fn network(&self) -> Network {
        Network::Other(Arc::new(self.dialer.clone()))
    }

    /// Serves connections, and never returns. Dropping the future closes all connections at once.
    pub async fn serve(mut self, entrance: Entrance) {
        let builder = builder();
        let mut connections = JoinSet::new();
        // The channel never closes, because `self` holds a sender.
        while let Some(connection) = self.dialed.recv().await {
            while connections.try_join_next().is_some() {}
            let entrance = Arc::new(entrance.clone());
            let service = tower::service_fn(move |mut request: Request<hyper::body::Incoming>| {
                request.extensions_mut().insert(FromThisProcess);
                Peer::from_headers(request.headers()).scope(Entrance::clone(&entrance).oneshot(request.map(Body::new)))
            });
            let served = builder.serve_connection(TokioIo::new(connection), TowerToHyperService::new(service));
            connections.spawn(async move {
                if let Err(error) = served.await {
                    tracing::debug!(%error, "an in-process connection broke");
                }
            });
        }
    }
}

impl Dial for Dialer {
    fn dial(&self, _address: &str) -> Dialing {
        let listener = self.0.clone();
        Box::pin(async move {
            let (client, server) = duplex(BUFFER_BYTES);
            let stopped = |_| io::Error::new(io::ErrorKind::ConnectionRefused, "the gateway has stopped");
            listener.send(server).await.map_err(stopped)?;
            Ok(Box::new(client) as Box<dyn Connection>)
        })
    }
}

/// Returns HTTP/2 settings without pings, and without limits on the numbers of open and of cancelled calls. A service
/// that runs inside the gateway sends the calls of all its clients over one connection. A limit for that connection
/// would let some clients block all others. The gateway's own limits on calls, streams and sessions still apply.
fn builder() -> Builder<CuttableStreams> {
    let mut builder = Builder::new(CuttableStreams);
    builder
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP2_FRAME_BYTES)
        .max_header_list_size(MAX_HEADER_BYTES)
        .max_concurrent_streams(u32::MAX)
        .max_pending_accept_reset_streams(usize::MAX)
        .max_local_error_reset_streams(None);
    builder
}
