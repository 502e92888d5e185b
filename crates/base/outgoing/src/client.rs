//! Sends one request to a checked address, within bounds of time and size.

#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::error::Error;
use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::USER_AGENT;
use http::{HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioExecutor;
use rustls::{ClientConfig, RootCertStore};
use tokio::sync::{OnceCell, Semaphore};

use crate::AddressRule;
use crate::proxy::{ProxySettings, tunnel};

/// Maximum number of requests in flight. Further requests wait within their own time limit.
const MAX_REQUESTS: usize = 256;
/// Time for connecting to one of several addresses. It allows for one lost packet.
const CONNECT_TURN: Duration = Duration::from_millis(2_500);
/// Time for connecting to the only address of its family.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// EAGAIN, ENOMEM, ENFILE, EMFILE, EADDRINUSE and ENOBUFS on Linux.
const OUT_OF_RESOURCES: [i32; 6] = [11, 12, 23, 24, 98, 105];

type AnyError = Box<dyn Error + Send + Sync>;

/// An HTTP client that follows no redirects and keeps no connections. It honours `HTTPS_PROXY` and `NO_PROXY`.
pub struct Outgoing {
    /// `None` allows every address.
    rule: Option<AddressRule>,
    proxies: ProxySettings,
    /// Loaded at the first https request.
    tls: OnceCell<ClientConfig>,
    requests: Semaphore,
}

/// The limits of one request.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Time until the last byte of the response. Default 10 s.
    pub timeout: Duration,
    /// Maximum size of the response's body. Default 1 MiB.
    pub max_response_bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Bounds { timeout: Duration::from_secs(10), max_response_bytes: 1 << 20 }
    }
}

/// The reason why a request got no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OutgoingError {
    #[error("the URL must have the form http[s]://HOST[:PORT]/PATH, without a user name")]
    UrlInvalid,
    /// Nothing was sent. The message omits the address, which would reveal the operator's network.
    #[error("{host} has no public address; the operator can allow its range in the setting gateway.outgoing_allow")]
    AddressRefused { host: String },
    #[error("the server did not answer within {0:?}")]
    Timeout(Duration),
    #[error("the response is larger than the limit of {limit} bytes")]
    TooLarge { limit: usize },
    #[error("{0}")]
    Failed(String),
}

impl Outgoing {
    /// Returns a client that connects only to the addresses that `rule` allows.
    pub fn new(rule: AddressRule) -> Outgoing {
        Outgoing { rule: Some(rule), ..Outgoing::unrestricted() }
    }

    /// Returns a client that connects to any address.
    pub fn unrestricted() -> Outgoing {
        let proxies = ProxySettings::from_environment();
        Outgoing { rule: None, proxies, tls: OnceCell::new(), requests: Semaphore::new(MAX_REQUESTS) }
    }

    /// Fails if a URL is malformed, or has a forbidden IP address as its host. Resolves no name.
    pub fn check(&self, url: &Uri) -> Result<(), OutgoingError> {
        let (host, _) = host_and_port(url).ok_or(OutgoingError::UrlInvalid)?;
        match (&self.rule, host.parse()) {
            (Some(rule), Ok(ip)) if !rule.allows(ip) => Err(OutgoingError::AddressRefused { host: host.into() }),
            _ => Ok(()),
        }
    }

    /// Sends a request within the default [`Bounds`]. Returns the response whatever its status is.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, OutgoingError> {
        self.send_within(request, Bounds::default()).await
    }

    pub async fn send_within(&self, request: Request<Bytes>, bounds: Bounds) -> Result<Response<Bytes>, OutgoingError> {
        let exchange = Box::pin(self.exchange(request, bounds.max_response_bytes));
        tokio::time::timeout(bounds.timeout, exchange).await.map_err(|_| OutgoingError::Timeout(bounds.timeout))?
    }

    /// Sends a request, and returns as soon as the response's head has arrived. A response with the status 101 can be
    /// upgraded. The caller must bound the time, the body, and the number of such requests.
    pub async fn open(&self, mut request: Request<Bytes>) -> Result<Response<Incoming>, OutgoingError> {
        request.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static("conclave"));
        let proxy = self.proxies.proxy_for(request.uri()).map_err(|rule| OutgoingError::Failed(rule.into()))?;
        let addresses = self.resolve(request.uri(), proxy.as_ref()).await?;
        let response = self.start(request.map(Full::new), addresses, proxy.as_ref()).await?;
        response.await.map_err(|error| {
            let cause = describe_with_causes(&error);
            OutgoingError::Failed(match &proxy {
                // Tenants read this text, so it omits the proxy's address.
                Some(_) => format!("{cause}; the request went to a proxy: check HTTPS_PROXY and NO_PROXY"),
                None => cause,
            })
        })
    }

    async fn exchange(&self, request: Request<Bytes>, limit: usize) -> Result<Response<Bytes>, OutgoingError> {
        let _permit = self.requests.acquire().await;
        let (head, body) = self.open(request).await?.into_parts();
        match Limited::new(body, limit).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(error) if error.is::<LengthLimitError>() => Err(OutgoingError::TooLarge { limit }),
            Err(error) => Err(OutgoingError::Failed(describe_with_causes(&*error))),
        }
    }

    /// Returns the allowed addresses of the URL's host.
    async fn resolve(&self, url: &Uri, proxy: Option<&Intercept>) -> Result<Vec<SocketAddr>, OutgoingError> {
        let (host, port) = host_and_port(url).ok_or(OutgoingError::UrlInvalid)?;
        if proxy.is_some() && self.rule.is_none() {
            return Ok(Vec::new());
        }
        let found = tokio::net::lookup_host((host, port)).await;
        let found = found.map_err(|error| OutgoingError::Failed(format!("cannot resolve {host}: {error}")))?;
        let (mut allowed, mut refused) = (Vec::new(), Vec::new());
        for address in found {
            let is_allowed = match &self.rule {
                Some(rule) => rule.allows_from(ipv6_source_for(address)?, address.ip()),
                None => true,
            };
            if is_allowed { &mut allowed } else { &mut refused }.push(address);
        }
        // A proxy resolves the name again, and may pick any of its addresses.
        if allowed.is_empty() || (proxy.is_some() && !refused.is_empty()) {
            return Err(OutgoingError::AddressRefused { host: host.into() });
        }
        Ok(allowed)
    }

    async fn start(
        &self,
        request: Request<Full<Bytes>>,
        addresses: Vec<SocketAddr>,
        proxy: Option<&Intercept>,
    ) -> Result<ResponseFuture, OutgoingError> {
        let connect_timeout = connect_timeout(&addresses);
        // Connect to the checked addresses. A second lookup could give others.
        let resolver = move |_: Name| std::future::ready(Ok::<_, Infallible>(addresses.clone().into_iter()));
        let mut tcp = HttpConnector::new_with_resolver(tower::service_fn(resolver));
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(connect_timeout));
        let mut client = Client::builder(TokioExecutor::new());
        client.pool_max_idle_per_host(0);
        if request.uri().scheme_str() == Some("http") {
            return Ok(client.build(tcp).request(request));
        }
        let tls = self.tls.get_or_try_init(load_tls_config).await;
        let tls = tls.map_err(|error| OutgoingError::Failed(error.to_string()))?.clone();
        let https = HttpsConnectorBuilder::new().with_tls_config(tls).https_only().enable_http1();
        Ok(match proxy {
            Some(proxy) => client.build(https.wrap_connector(tunnel(proxy, HttpConnector::new()))).request(request),
            None => client.build(https.wrap_connector(tcp)).request(request),
        })
    }
}

impl std::fmt::Debug for Outgoing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Outgoing").field("rule", &self.rule).finish_non_exhaustive()
    }
}

/// Returns the IPv6 address from which this machine would connect to `target`, if it has a route. Sends nothing.
fn ipv6_source_for(target: SocketAddr) -> Result<Option<Ipv6Addr>, OutgoingError> {
    if target.ip().to_canonical().is_ipv4() {
        return Ok(None);
    }
    match UdpSocket::bind("[::]:0").and_then(|socket| socket.connect(target).and_then(|()| socket.local_addr())) {
        Ok(SocketAddr::V6(source)) => Ok(Some(*source.ip())),
        // The connection might still get a socket, and must not be made unchecked.
        Err(error) if error.raw_os_error().is_some_and(|code| OUT_OF_RESOURCES.contains(&code)) => {
            Err(OutgoingError::Failed(error.to_string()))
        }
        _ => Ok(None),
    }
}

/// The connector tries both families at once, and divides this time between the addresses of each.
fn connect_timeout(addresses: &[SocketAddr]) -> Duration {
    let ipv4 = addresses.iter().filter(|address| address.is_ipv4()).count();
    match ipv4.max(addresses.len() - ipv4) {
        0 | 1 => CONNECT_TIMEOUT,
        most => CONNECT_TURN * most as u32,
    }
}

fn host_and_port(url: &Uri) -> Option<(&str, u16)> {
    let default_port = match url.scheme_str()? {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    let authority = url.authority().filter(|authority| !authority.as_str().contains('@'))?;
    let port = if authority.as_str() == authority.host() { default_port } else { authority.port_u16()? };
    Some((authority.host().trim_matches(['[', ']']), port))
}

/// Loads the system's root certificates, or those that `SSL_CERT_FILE` and `SSL_CERT_DIR` name.
async fn load_tls_config() -> Result<ClientConfig, AnyError> {
    let found = tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        return Err("found no root certificates: install the system's, or set SSL_CERT_FILE to a PEM file".into());
    }
    #[expect(deprecated, reason = "Cargo.toml says why TLS uses ring")]
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
}

/// Joins an error with its sources, because the HTTP client's own message does not say why a connection failed.
fn describe_with_causes(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
