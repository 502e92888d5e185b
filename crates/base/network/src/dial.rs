//! Opens outgoing connections.

use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint, Error};
use tower::util::MapResponse;
use tower::{Service, service_fn};

use crate::shared_task::OneTask;
use crate::{Coalescing, Connection};

/// A connection that is being made.
pub type Dialing = Pin<Box<dyn Future<Output = io::Result<Box<dyn Connection>>> + Send>>;

/// A replacement for plain TCP, such as TLS or a simulated network.
pub trait Dial: Send + Sync + 'static {
    /// Connects to `host:port`.
    fn dial(&self, address: &str) -> Dialing;
}

/// The network through which a process opens connections.
#[derive(Clone, Default)]
pub enum Network {
    /// The operating system's name resolution and TCP.
    #[default]
    System,
    /// TLS over TCP, even if the URL of the gRPC endpoint starts with `http://`. The endpoint's TCP settings have no
    /// effect.
    Tls(Arc<dyn Dial>),
    /// A custom network. The endpoint's TCP settings have no effect on it.
    Other(Arc<dyn Dial>),
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Network::System => "System",
            Network::Tls(_) => "Tls",
            Network::Other(_) => "Other",
        })
    }
}

impl Network {
    /// Returns the time to allow for connecting, given the longest `round_trip` that must work.
    pub fn connect_timeout(&self, round_trip: Duration) -> Duration {
        match self {
            Network::Tls(_) => 2 * round_trip,
            Network::System | Network::Other(_) => round_trip,
        }
    }

    /// Connects immediately. The endpoint's connect timeout applies to every kind of network.
    pub async fn connect(&self, endpoint: &Endpoint) -> Result<Channel, Error> {
        let endpoint = without_reset_limit(endpoint);
        match self {
            Network::System => endpoint.connect().await,
            Network::Tls(dial) | Network::Other(dial) => endpoint.connect_with_connector(connector(dial.clone())).await,
        }
    }

    /// Returns a channel that connects on first use and reconnects after a lost connection.
    pub fn connect_lazy(&self, endpoint: &Endpoint) -> Channel {
        let endpoint = without_reset_limit(endpoint);
        match self {
            Network::System => endpoint.connect_lazy(),
            Network::Tls(dial) | Network::Other(dial) => endpoint.connect_with_connector_lazy(connector(dial.clone())),
        }
    }

    /// Like [`Network::connect_lazy`], for a connection that carries many small messages of concurrent streams. The
    /// connection [combines](Coalescing) small writes, and its streams share one task. The TCP settings of `endpoint`
    /// are ignored.
    ///
    /// Pass the connect timeout in `connect_timeout`, and do not set one on `endpoint`. This function uses a custom
    /// connector, with which tonic does not report the endpoint's timeout as a `ConnectError`. Without that error, the
    /// caller could not tell that its request was never sent.
    pub fn connect_lazy_coalescing(&self, endpoint: &Endpoint, connect_timeout: Duration) -> Channel {
        let endpoint = without_reset_limit(endpoint).executor(OneTask::default());
        match self {
            Network::System => {
                let mut tcp = HttpConnector::new();
                tcp.set_nodelay(true);
                tcp.set_connect_timeout(Some(connect_timeout));
                let coalescing = |stream: TokioIo<TcpStream>| TokioIo::new(Coalescing::new(stream.into_inner()));
                endpoint.connect_with_connector_lazy(MapResponse::new(tcp, coalescing))
            }
            Network::Tls(dial) => {
                let dial = WriteCoalescingDialer { inner: dial.clone(), connect_timeout };
                endpoint.connect_with_connector_lazy(connector(Arc::new(dial)))
            }
            Network::Other(_) => self.connect_lazy(&endpoint.connect_timeout(connect_timeout)),
        }
    }
}

/// By default, h2 closes a connection after 1,024 frames for streams that it has forgotten. Late answers to cancelled
/// calls are such frames, so one caller's cancellations would end the calls of all who share the connection.
fn without_reset_limit(endpoint: &Endpoint) -> Endpoint {
    endpoint.clone().http2_max_local_error_reset_streams(None)
}

/// Opens connections with a timeout. Each connection combines its small writes into larger ones.
struct WriteCoalescingDialer {
    inner: Arc<dyn Dial>,
    connect_timeout: Duration,
}

impl Dial for WriteCoalescingDialer {
    fn dial(&self, address: &str) -> Dialing {
        let dialing = tokio::time::timeout(self.connect_timeout, self.inner.dial(address));
        Box::pin(async { Ok(Box::new(Coalescing::new(dialing.await??)) as Box<dyn Connection>) })
    }
}

type Connecting = Pin<Box<dyn Future<Output = io::Result<TokioIo<Box<dyn Connection>>>> + Send>>;

fn connector(
    dial: Arc<dyn Dial>,
) -> impl Service<Uri, Response = TokioIo<Box<dyn Connection>>, Error = io::Error, Future = Connecting> + Send + 'static
{
    service_fn(move |uri: Uri| -> Connecting {
        let Some(authority) = uri.authority() else {
            let refused = io::Error::new(io::ErrorKind::InvalidInput, "an address is host:port");
            return Box::pin(async { Err(refused) });
        };
        let dialing = dial.dial(authority.as_str());
        Box::pin(async { Ok(TokioIo::new(dialing.await?)) })
    })
}
