//! Fetches a provider's discovery document and public keys over HTTP.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, USER_AGENT};
use http::{Request, StatusCode, Uri};
use http_body_util::{BodyExt, Empty, Limited};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use rustls::{ClientConfig, RootCertStore};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::OnceCell;

use crate::key_set::{KeySet, KeySetJson};
use crate::proxy::{ProxySettings, tunnel};
use crate::url::{URL_RULE, is_https, parse_url};

/// Total time limit for fetching a provider's discovery document and its keys.
pub const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a discovery document or a JWKS. Leaves room for many keys with certificate chains.
pub const MAX_DOCUMENT_BYTES: usize = 512 << 10;

type AnyError = Box<dyn Error + Send + Sync>;

/// The settings of an identity provider that say where to fetch its public keys.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct KeySource {
    pub issuer: String,
    /// URL of the provider's keys. Empty if the URL is to be read from the provider's discovery document.
    pub jwks_uri: String,
}

#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("the provider did not answer within {FETCH_TIMEOUT:?}")]
    Timeout,
    #[error("{0} {URL_RULE}")]
    UrlInvalid(&'static str),
    #[error("the discovery document has the issuer {0:?}; the configured issuer must be exactly the same")]
    OtherIssuer(String),
    #[error("the discovery document of an https issuer must have an https jwks_uri")]
    KeysWithoutTls,
    #[error("cannot read {url}: {cause}")]
    Request { url: String, cause: String },
}

/// An HTTP client that follows no redirects and keeps no connections.
#[derive(Debug, Default)]
pub struct Fetcher {
    /// Loaded at the first https request.
    tls: OnceCell<ClientConfig>,
}

impl Fetcher {
    pub async fn fetch_keys(&self, source: &KeySource) -> Result<KeySet, FetchError> {
        let fetch = async {
            let url = match source.jwks_uri.as_str() {
                "" => self.discover_keys_url(&source.issuer).await?,
                configured => parse_url(configured).ok_or(FetchError::UrlInvalid("jwks_uri"))?,
            };
            self.get_json::<KeySetJson>(&url).await.map(KeySet::from)
        };
        tokio::time::timeout(FETCH_TIMEOUT, fetch).await.map_err(|_| FetchError::Timeout)?
    }

    async fn discover_keys_url(&self, issuer: &str) -> Result<Uri, FetchError> {
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let url = parse_url(&url).ok_or(FetchError::UrlInvalid("the address of the discovery document"))?;
        self.get_json::<Discovery>(&url).await?.keys_url(issuer)
    }

    async fn get_json<T: DeserializeOwned>(&self, url: &Uri) -> Result<T, FetchError> {
        let proxies = ProxySettings::from_environment();
        let json = self.get(url, &proxies).await.and_then(|body| Ok(serde_json::from_slice(&body)?));
        json.map_err(|error| FetchError::Request { url: url.to_string(), cause: describe_with_causes(&*error) })
    }

    async fn get(&self, url: &Uri, proxies: &ProxySettings) -> Result<Bytes, AnyError> {
        let request = Request::get(url).header(ACCEPT, "application/json, application/jwk-set+json");
        let request = request.header(USER_AGENT, "conclave").body(Empty::<Bytes>::new())?;
        let mut client = Client::builder(TokioExecutor::new());
        client.pool_max_idle_per_host(0);
        let proxy = proxies.proxy_for(url)?;
        let response = if is_https(url) {
            let tls = self.tls.get_or_try_init(load_tls_config).await?.clone();
            let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_only().enable_http1();
            match &proxy {
                Some(proxy) => {
                    client.build(connector.wrap_connector(tunnel(proxy, HttpConnector::new()))).request(request)
                }
                None => client.build(connector.build()).request(request),
            }
        } else {
            client.build_http().request(request)
        };
        let response = response.await.map_err(|error| {
            let cause = describe_with_causes(&error);
            match &proxy {
                Some(proxy) => format!("{cause}; the proxy is {}: check HTTPS_PROXY and NO_PROXY", proxy.uri()),
                None => cause,
            }
        })?;
        if matches!(response.status().as_u16(), 401 | 403) {
            return Err(format!(
                "the status is {}; if the keys are not public, put them in the setting jwks",
                response.status()
            )
            .into());
        }
        if response.status() != StatusCode::OK {
            return Err(format!("the status is {}; only 200 is accepted", response.status()).into());
        }
        Ok(Limited::new(response.into_body(), MAX_DOCUMENT_BYTES).collect().await?.to_bytes())
    }
}

/// The fields of an OpenID Connect discovery document that Conclave needs.
#[derive(Debug, Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl Discovery {
    fn keys_url(&self, issuer: &str) -> Result<Uri, FetchError> {
        if self.issuer != issuer {
            return Err(FetchError::OtherIssuer(self.issuer.chars().take(256).collect()));
        }
        let url = parse_url(&self.jwks_uri).ok_or(FetchError::UrlInvalid("the discovery document's jwks_uri"))?;
        if parse_url(issuer).is_some_and(|issuer| is_https(&issuer)) && !is_https(&url) {
            return Err(FetchError::KeysWithoutTls);
        }
        Ok(url)
    }
}

/// Loads the system's root certificates, or those that `SSL_CERT_FILE` and `SSL_CERT_DIR` name.
async fn load_tls_config() -> Result<ClientConfig, AnyError> {
    let found = tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        return Err("found no root certificates: install the system's, or set SSL_CERT_FILE to a PEM file".into());
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
}

/// Joins an error with its sources, because the HTTP client's own message does not say why a connection failed.
fn describe_with_causes(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};

    use rustls::pki_types::PrivateKeyDer;
    use rustls::{ServerConfig, ServerConnection, StreamOwned};

    use super::*;

    fn read_head(stream: impl Read) -> Vec<String> {
        BufReader::new(stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect()
    }

    fn tls_configs(host: &str) -> (ClientConfig, ServerConfig) {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::new(vec![host.to_owned()]).unwrap().self_signed(&key).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(certificate.der().clone()).unwrap();
        let crypto = Arc::new(rustls::crypto::ring::default_provider());
        let client = ClientConfig::builder_with_provider(crypto.clone()).with_safe_default_protocol_versions().unwrap();
        let server = ServerConfig::builder_with_provider(crypto).with_safe_default_protocol_versions().unwrap();
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let server = server.with_no_client_auth().with_single_cert(vec![certificate.der().clone()], key).unwrap();
        (client.with_root_certificates(roots).with_no_client_auth(), server)
    }

    #[tokio::test]
    async fn fetch_goes_through_the_proxy_and_only_the_proxy_sees_its_password() {
        let (client, server) = tls_configs("id.invalid");
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://ada:pw@{}", listener.local_addr().unwrap());
        // The proxy also plays the provider at the far end of the tunnel.
        let proxy = tokio::spawn(async move {
            let mut tcp = listener.accept().await.unwrap().0.into_std().unwrap();
            tcp.set_nonblocking(false).unwrap();
            let serve = move || {
                let connect = read_head(&mut tcp);
                tcp.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
                let mut tls = StreamOwned::new(ServerConnection::new(Arc::new(server)).unwrap(), tcp);
                let request = read_head(&mut tls);
                tls.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nkeys").unwrap();
                tls.flush().unwrap();
                (connect, request, tls)
            };
            tokio::task::spawn_blocking(serve).await.unwrap()
        });
        let fetcher = Fetcher { tls: OnceCell::from(client) };
        let proxies = ProxySettings { url, ..Default::default() };
        assert_eq!(fetcher.get(&Uri::from_static("https://id.invalid/keys"), &proxies).await.unwrap(), "keys");
        let (connect, request, _connection) = proxy.await.unwrap();
        assert_eq!(connect[0], "CONNECT id.invalid:443 HTTP/1.1");
        assert_eq!(request[0], "GET /keys HTTP/1.1");
        assert!(connect.concat().contains("YWRhOnB3") && !request.concat().contains("YWRhOnB3"));
    }

    #[test]
    fn discovered_keys_url_must_be_at_least_as_secure_as_the_issuer_url() {
        let keys_url = |issuer: &str, jwks_uri: &str| {
            Discovery { issuer: issuer.into(), jwks_uri: jwks_uri.into() }.keys_url(issuer)
        };
        assert!(keys_url("https://id.example", "https://keys.example/jwks").is_ok());
        assert!(matches!(keys_url("https://id.example", "http://127.0.0.1/jwks"), Err(FetchError::KeysWithoutTls)));
        assert!(matches!(keys_url("http://127.0.0.1", "http://keys.example/jwks"), Err(FetchError::UrlInvalid(_))));
    }
}
