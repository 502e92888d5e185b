//! Decides which URLs a gateway may fetch keys from.

use conclave_outgoing::proxy::is_loopback;
use http::Uri;
use http::uri::Scheme;

const MAX_URL_BYTES: usize = 2 << 10;
/// Describes the URLs that [`parse_url`] accepts. Error messages put this text after the name of the invalid field.
pub const URL_RULE: &str =
    "must be an https URL, or an http URL on loopback, of at most 2048 bytes and without user name or fragment";

/// Parses a URL. Returns `None` if the URL breaks [`URL_RULE`].
pub fn parse_url(text: &str) -> Option<Uri> {
    if text.len() > MAX_URL_BYTES || text.contains('#') {
        return None;
    }
    let url: Uri = text.parse().ok()?;
    let authority = url.authority()?;
    let host = authority.host();
    // Reject a URL that has a user name, or whose port is not a number.
    let is_host_and_port = !authority.as_str().contains('@') && (authority.as_str() == host || url.port().is_some());
    let is_protected = is_https(&url) || (url.scheme() == Some(&Scheme::HTTP) && is_loopback(host));
    (!host.is_empty() && is_host_and_port && is_protected).then_some(url)
}

pub fn is_https(url: &Uri) -> bool {
    url.scheme() == Some(&Scheme::HTTPS)
}
