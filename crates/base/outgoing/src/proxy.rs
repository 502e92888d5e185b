//! Chooses the HTTP proxy for a request.

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

/// The values of `HTTPS_PROXY` and `NO_PROXY`. Does not implement `Debug`, because the URL may hold a password.
#[derive(Default)]
pub struct ProxySettings {
    pub url: String,
    pub exceptions: String,
}

impl ProxySettings {
    pub fn from_environment() -> ProxySettings {
        let first = |names: [&str; 2]| {
            names.into_iter().filter_map(|name| std::env::var(name).ok()).find(|value| !value.is_empty())
        };
        ProxySettings {
            url: first(["HTTPS_PROXY", "https_proxy"]).unwrap_or_default(),
            exceptions: first(["NO_PROXY", "no_proxy"]).unwrap_or_default(),
        }
    }

    /// Returns the proxy for `target`, or `None` for a direct connection. Loopback and plain HTTP are always direct.
    pub fn proxy_for(&self, target: &Uri) -> Result<Option<Intercept>, &'static str> {
        let intercept = |url: &str| Matcher::builder().https(url).no(&self.exceptions).build_lossy().intercept(target);
        // The matcher treats a malformed URL as no proxy. A well-formed placeholder tells that case from an exception.
        if self.url.is_empty() || target.host().is_some_and(is_loopback) || intercept("http://proxy").is_none() {
            return Ok(None);
        }
        let proxy = intercept(&self.url)
            .filter(|proxy| proxy.uri().scheme_str() == Some("http") && !proxy.uri().to_string().contains('@'));
        proxy
            .map(Some)
            .ok_or("HTTPS_PROXY must be http://[USER:PASSWORD@]HOST:PORT; correct it, or add the host to NO_PROXY")
    }

    /// True if connections to `address` go through the proxy.
    pub fn applies_to(&self, address: &str) -> bool {
        address.parse::<Uri>().is_ok_and(|target| matches!(self.proxy_for(&target), Ok(Some(_))))
    }

    pub fn has_credentials(&self) -> bool {
        self.url.contains('@')
    }
}

/// Returns a connector that opens each connection with a CONNECT request to `proxy`.
pub fn tunnel(proxy: &Intercept, tcp: HttpConnector) -> Tunnel<HttpConnector> {
    let tunnel = Tunnel::new(proxy.uri().clone(), tcp);
    match proxy.basic_auth() {
        Some(credentials) => tunnel.with_auth(credentials.clone()),
        None => tunnel,
    }
}

/// True if the host of a URL is `localhost` or a loopback address.
pub fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_remote_https_targets_outside_no_proxy_need_a_valid_proxy() {
        let is_proxied = |url: &str, target: &'static str| {
            let settings = ProxySettings { url: url.into(), exceptions: "other.test, .inside.test".into() };
            settings.proxy_for(&Uri::from_static(target)).map(|proxy| proxy.is_some())
        };
        assert_eq!(is_proxied("proxy.test:3128", "https://a.test"), Ok(true));
        assert_eq!(is_proxied("", "https://a.test"), Ok(false));
        for target in
            ["https://a.inside.test", "https://localhost", "https://127.0.0.1", "https://[::1]", "http://a.test"]
        {
            assert_eq!(is_proxied("http://proxy.test", target), Ok(false), "{target}");
            assert_eq!(is_proxied("not a URL", target), Ok(false), "{target}");
        }
        for url in ["not a URL", "socks5://proxy.test", "http://ada:p@ss@proxy.test"] {
            assert!(is_proxied(url, "https://a.test").unwrap_err().contains("HTTPS_PROXY"), "{url}");
        }
    }
}
