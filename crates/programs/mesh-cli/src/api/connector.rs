//! Opens TCP and TLS connections to a gateway, directly or through a proxy.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_types::text::clean_pem;
use http::{Request, Uri};
use http_body_util::Full;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::TokioExecutor;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};

use super::IDLE_LIMIT;
use crate::proxy::{ProxySettings, tunnel};

const CA_VARIABLE: &str = "CONCLAVE_TLS_CA";
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// Idle time after which TCP sends keepalive probes. The probes end a long-running call that has lost its network, for
/// example after a laptop slept.
const KEEPALIVE: Duration = Duration::from_secs(30);

/// An HTTP client for one gateway.
#[derive(Clone)]
pub(super) enum Route {
    Direct(Arc<Client<HttpsConnector<HttpConnector>, Full<Bytes>>>),
    Proxied { client: Arc<TunnelClient>, proxy: Uri },
}

type TunnelClient = Client<HttpsConnector<Tunnel<HttpConnector>>, Full<Bytes>>;

impl Route {
    pub fn request(&self, request: Request<Full<Bytes>>) -> ResponseFuture {
        match self {
            Route::Direct(client) => client.request(request),
            Route::Proxied { client, .. } => client.request(request),
        }
    }
}

/// Returns an HTTP client for `address`. Reads the root certificates only for an `https` address.
pub(super) fn for_address(address: &str) -> Result<Route> {
    let roots = if address.starts_with("https://") { trusted_roots()? } else { RootCertStore::empty() };
    route(address, roots, &ProxySettings::from_environment())
}

pub(super) fn route(address: &str, roots: RootCertStore, proxies: &ProxySettings) -> Result<Route> {
    let target: Uri = address.parse().context("the gateway's address is not a URL; check --address")?;
    #[expect(deprecated, reason = "Cargo.toml says why TLS uses ring")]
    let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_LIMIT));
    tcp.set_keepalive(Some(KEEPALIVE));
    let https = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1();
    let mut client = Client::builder(TokioExecutor::new());
    client.pool_idle_timeout(IDLE_LIMIT);
    Ok(match proxies.proxy_for(&target).map_err(anyhow::Error::msg)? {
        Some(proxy) => Route::Proxied {
            client: Arc::new(client.build(https.wrap_connector(tunnel(&proxy, tcp)))),
            proxy: proxy.uri().clone(),
        },
        None => Route::Direct(Arc::new(client.build(https.wrap_connector(tcp)))),
    })
}

/// Loads the certificates that `CONCLAVE_TLS_CA` names, else the system's.
fn trusted_roots() -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    let Some(file) = std::env::var_os(CA_VARIABLE).filter(|file| !file.is_empty()).map(PathBuf::from) else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        ensure!(!roots.is_empty(), "found no root certificates; install the system's, or set {CA_VARIABLE}");
        return Ok(roots);
    };
    let pem =
        std::fs::read(&file).with_context(|| format!("cannot read {}, which {CA_VARIABLE} names", file.display()))?;
    roots.add_parsable_certificates(parse_certificates(&pem));
    ensure!(!roots.is_empty(), "{} has no certificate; {CA_VARIABLE} must name a PEM file", file.display());
    Ok(roots)
}

fn parse_certificates(pem: &[u8]) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(clean_pem(pem).as_bytes()).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_marks_and_utf16_hide_no_certificate() {
        let pem = "\u{feff}-----BEGIN CERTIFICATE-----\r\nAQID\r\n-----END CERTIFICATE-----\r\n".repeat(2);
        let utf16: Vec<u8> = pem.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [pem.as_bytes(), &utf16] {
            assert_eq!(parse_certificates(bytes), vec![CertificateDer::from(vec![1, 2, 3]); 2]);
        }
    }
}
