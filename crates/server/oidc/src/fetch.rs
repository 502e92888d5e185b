//! Fetches a provider's discovery document and public keys over HTTP.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use conclave_outgoing::{Bounds, Outgoing};
use http::header::ACCEPT;
use http::{Request, StatusCode, Uri};
use serde::Deserialize;
use serde::de::DeserializeOwned;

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

/// Fetches keys from any address, because a provider often runs in the operator's own network.
#[derive(Debug)]
pub struct Fetcher(Outgoing);

impl Default for Fetcher {
    fn default() -> Self {
        Fetcher(Outgoing::unrestricted())
    }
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
        json.map_err(|error| FetchError::Request { url: url.to_string(), cause: error.to_string() })
    }

    async fn get(&self, url: &Uri) -> Result<Bytes, AnyError> {
        let request = Request::get(url).header(ACCEPT, "application/json, application/jwk-set+json");
        let request = request.body(Bytes::new())?;
        let bounds = Bounds { max_response_bytes: MAX_DOCUMENT_BYTES, ..Bounds::default() };
        let response = self.0.send_within(request, bounds).await?;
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
        Ok(response.into_body())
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
