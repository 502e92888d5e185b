//! Sends the HTTP requests of `object_store`, whose own transport would add a second HTTP client to the build.

use std::sync::Arc;

use conclave_outgoing::proxy::{ProxySettings, tunnel};
use http_body_util::BodyExt;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector as Tcp;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
    HttpService,
};
use rustls::ClientConfig;

use crate::OpenError;
use crate::trust::Trust;

type Pool<C> = Client<HttpsConnector<C>, HttpRequestBody>;

/// A pool of connections. It honours `HTTPS_PROXY` and `NO_PROXY`.
#[derive(Clone)]
pub struct Transport {
    tls: ClientConfig,
    trust: Trust,
    proxies: Arc<ProxySettings>,
    direct: Pool<Tcp>,
    proxied: std::sync::OnceLock<Pool<Tunnel<Tcp>>>,
}

impl Transport {
    pub fn new(trust: Trust) -> Result<Transport, OpenError> {
        #[expect(deprecated, reason = "Cargo.toml says why TLS uses ring")]
        let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| OpenError::Refused(error.to_string()))?
            .with_root_certificates(trust.roots.clone())
            .with_no_client_auth();
        let direct = pool().build(https(&tls, tcp()));
        let proxies = Arc::new(ProxySettings::from_environment());
        Ok(Transport { tls, trust, proxies, direct, proxied: Default::default() })
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = match self.proxies.proxy_for(request.uri()) {
            Ok(None) => self.direct.request(request),
            Ok(Some(proxy)) => {
                self.proxied.get_or_init(|| pool().build(https(&self.tls, tunnel(&proxy, tcp())))).request(request)
            }
            Err(rule) => return Err(HttpError::new_boxed(HttpErrorKind::InvalidRequest, rule.into())),
        };
        // Every request of this crate is safe to repeat, which the kind `Request` allows.
        let response = response.await.map_err(|error| match self.trust.explain(&error) {
            Some(explanation) => HttpError::new_boxed(HttpErrorKind::Request, explanation.into()),
            None => HttpError::new(HttpErrorKind::Request, error),
        })?;
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl std::fmt::Debug for Transport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Transport")
    }
}

fn pool() -> hyper_util::client::legacy::Builder {
    let mut builder = Client::builder(TokioExecutor::new());
    builder.pool_timer(TokioTimer::new());
    builder
}

fn https<C>(tls: &ClientConfig, connector: C) -> HttpsConnector<C> {
    HttpsConnectorBuilder::new().with_tls_config(tls.clone()).https_or_http().enable_http1().wrap_connector(connector)
}

fn tcp() -> Tcp {
    let mut tcp = Tcp::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp
}
