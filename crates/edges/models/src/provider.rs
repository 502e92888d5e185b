//! A provider's address and key, and the headers that may pass between it and a client.

use std::str::FromStr;

use bytes::Bytes;
use http::header::{ACCEPT_ENCODING, AUTHORIZATION};
use http::{HeaderMap, HeaderValue, Method, Request, Uri};

use crate::endpoint::{Api, Endpoint};
use crate::failure::Failure;

/// The client's headers that reach a provider.
const REQUEST_HEADERS: [&str; 5] = ["accept", "content-type", "openai-beta", "anthropic-beta", "anthropic-version"];
/// The provider's headers that reach a client. The others describe the operator's account.
const RESPONSE_HEADERS: [&str; 6] =
    ["content-type", "retry-after", "retry-after-ms", "x-should-retry", "x-request-id", "request-id"];
/// Length below which a key is a placeholder, which ordinary words may contain.
const MIN_SECRET_BYTES: usize = 8;
const MAX_KEY_BYTES: usize = 4_096;

/// A server of models.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Provider {
    /// `None` for the servers of the API's maker.
    url: Option<ProviderUrl>,
    /// `None` for a server that needs no key.
    key: Option<ProviderKey>,
}

/// A base URL as the provider's SDK takes it: OpenAI's ends in `/v1`, and Anthropic's does not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProviderUrl(String);

/// The operator's key. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct ProviderKey(String);

impl Provider {
    /// Returns `None` if the operator has set neither.
    pub fn new(url: Option<ProviderUrl>, key: Option<ProviderKey>) -> Option<Provider> {
        (url.is_some() || key.is_some()).then_some(Provider { url, key })
    }

    /// Builds a GET request with the operator's key, from the query and the headers of a client's request.
    pub(crate) fn request(
        &self,
        endpoint: &Endpoint,
        uri: &Uri,
        headers: &HeaderMap,
    ) -> Result<Request<Bytes>, Failure> {
        let (default_url, version, key_header, scheme) = match endpoint.api {
            Api::OpenAi => ("https://api.openai.com/v1", "", AUTHORIZATION, "Bearer "),
            Api::Anthropic => ("https://api.anthropic.com", "/v1", http::HeaderName::from_static("x-api-key"), ""),
        };
        let base = self.url.as_ref().map_or(default_url, |url| url.0.as_str());
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let url = format!("{base}{version}/{}{query}", endpoint.path);
        let request = Request::builder().method(Method::GET).uri(url).body(Bytes::new());
        let mut request = request.map_err(|_| Failure::invalid("the URL is too long: shorten its query"))?;
        *request.headers_mut() = only(&REQUEST_HEADERS, headers);
        // The proxy reads the answer. Without this header, a server may choose any encoding.
        request.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
        if let Some(Ok(mut key)) = self.key.as_ref().map(|key| HeaderValue::try_from(format!("{scheme}{}", key.0))) {
            key.set_sensitive(true);
            request.headers_mut().insert(key_header, key);
        }
        Ok(request)
    }

    /// Removes the key from a provider's text, because errors may quote it.
    pub(crate) fn hide_key(&self, text: String) -> String {
        match &self.key {
            Some(ProviderKey(key)) if key.len() >= MIN_SECRET_BYTES && text.contains(key.as_str()) => {
                text.replace(key.as_str(), "(hidden)")
            }
            _ => text,
        }
    }
}

/// Returns the headers of a provider's response that the client may see.
pub(crate) fn response_headers(headers: &HeaderMap) -> HeaderMap {
    only(&RESPONSE_HEADERS, headers)
}

fn only(names: &[&str], headers: &HeaderMap) -> HeaderMap {
    let listed = headers.iter().filter(|(name, _)| names.contains(&name.as_str()));
    listed.map(|(name, value)| (name.clone(), value.clone())).collect()
}

impl FromStr for ProviderUrl {
    /// The rule that the text breaks.
    type Err = String;

    fn from_str(text: &str) -> Result<ProviderUrl, String> {
        let is_http = text.parse::<Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
        if !is_http || text.contains(['@', '?', '#']) {
            return Err("a URL of the form http[s]://HOST[:PORT][/PATH]".into());
        }
        Ok(ProviderUrl(text.trim_end_matches('/').to_owned()))
    }
}

impl FromStr for ProviderKey {
    /// The rule that the text breaks.
    type Err = String;

    fn from_str(text: &str) -> Result<ProviderKey, String> {
        let key = text.trim();
        if !(1..=MAX_KEY_BYTES).contains(&key.len()) || !key.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!("1 to {MAX_KEY_BYTES} ASCII characters without spaces"));
        }
        Ok(ProviderKey(key.to_owned()))
    }
}

impl std::fmt::Debug for ProviderKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("(hidden)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_has_the_operators_key_and_no_credential_of_the_client() {
        let provider = Provider::new("http://models.test/base/".parse().ok(), "operator-key\n".parse().ok()).unwrap();
        let mut headers = HeaderMap::new();
        for name in ["authorization", "x-api-key", "cookie", "openai-project", "anthropic-version"] {
            headers.insert(name, HeaderValue::from_static("client"));
        }
        let uri = Uri::from_static("/models/anthropic/v1/messages?beta=true");
        let request = provider.request(&Endpoint::find(&Method::POST, uri.path()).unwrap(), &uri, &headers).unwrap();
        assert_eq!(request.uri(), "http://models.test/base/v1/messages?beta=true");
        assert_eq!(request.headers().len(), 3);
        assert_eq!(request.headers()["accept-encoding"], "identity");
        assert_eq!(request.headers()["x-api-key"], "operator-key");
        assert!(!format!("{provider:?} {request:?}").contains("operator-key"));
    }

    #[test]
    fn url_needs_a_scheme_and_has_neither_user_nor_query() {
        for url in ["", "models.test", "ws://models.test", "http://ada@models.test", "http://models.test/?key=1"] {
            assert!(url.parse::<ProviderUrl>().is_err(), "{url}");
        }
    }
}
