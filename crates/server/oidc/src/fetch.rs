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
use hyper_util::rt::TokioExecutor;
use rustls::{ClientConfig, RootCertStore};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::OnceCell;

use crate::key_set::{KeySet, KeySetJson};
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
        let json = self.get(url).await.and_then(|body| Ok(serde_json::from_slice(&body)?));
        json.map_err(|error| FetchError::Request { url: url.to_string(), cause: describe_with_causes(&*error) })
    }

    async fn get(&self, url: &Uri) -> Result<Bytes, AnyError> {
        let request = Request::get(url).header(ACCEPT, "application/json, application/jwk-set+json");
        let request = request.header(USER_AGENT, "conclave").body(Empty::<Bytes>::new())?;
        let mut client = Client::builder(TokioExecutor::new());
        client.pool_max_idle_per_host(0);
        let response = if is_https(url) {
            let tls = self.tls.get_or_try_init(load_tls_config).await?.clone();
            let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_only().enable_http1().build();
            client.build(connector).request(request)
        } else {
            client.build_http().request(request)
        };
        let response = response.await?;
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
    use super::*;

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
