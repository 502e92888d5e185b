//! Chooses what an item keeps of its request's head. Senders name the type of an event there, but also their proofs.

use std::collections::BTreeMap;

use http::request::Parts;

/// The headers that are kept first, if not all fit.
const FIRST: [&str; 4] = ["x-github-event", "user-agent", "traceparent", "tracestate"];
/// Parts of the names of headers that may hold a credential.
const SECRET_WORDS: [&str; 13] = [
    "auth",
    "token",
    "secret",
    "signature",
    "hmac",
    "cookie",
    "passw",
    "credential",
    "jwt",
    "session",
    "oidc",
    "assertion",
    "cert",
];
/// Starts of the names of headers that describe the transport, or that Conclave sets on items.
const OMITTED: [&str; 13] = [
    "host",
    "accept",
    "connection",
    "content-",
    "expect",
    "transfer-",
    "forwarded",
    "x-forwarded-",
    "x-original-",
    "x-envoy-",
    "webhook",
    "mail-",
    "schedule",
];
const MAX_HEADERS: usize = 48;
const MAX_HEADERS_BYTES: usize = 8 << 10;
const MAX_NAME_BYTES: usize = 128;
const MAX_VALUE_BYTES: usize = 512;
const MAX_QUERY_BYTES: usize = 4 << 10;

pub fn kept(head: &Parts, secret: &str) -> BTreeMap<String, String> {
    let is_harmless = |name: &str, value: &str| !may_be_secret(name) && !value.contains(secret);
    let mut headers: Vec<_> =
        head.headers.iter().map(|(name, value)| (name.as_str(), String::from_utf8_lossy(value.as_bytes()))).collect();
    headers.retain(|(name, value)| {
        name.len() <= MAX_NAME_BYTES && is_harmless(name, value) && !OMITTED.iter().any(|start| name.starts_with(start))
    });
    headers.sort_by_key(|(name, value)| (!FIRST.contains(name), value.len()));
    let mut kept = BTreeMap::new();
    let mut bytes = 0;
    for (name, value) in headers.into_iter().take(MAX_HEADERS) {
        let value = shortened(&value);
        bytes += name.len() + value.len();
        if bytes <= MAX_HEADERS_BYTES {
            kept.insert(name.to_owned(), value);
        }
    }
    let parameters = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
    let parameters = parameters.filter(|(name, value)| name != "token" && !value.contains(secret));
    let mut query = form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
    query.truncate(MAX_QUERY_BYTES);
    kept.extend((!query.is_empty()).then(|| ("webhook-query".to_owned(), query)));
    kept
}

pub fn shortened(value: &str) -> String {
    value[..value.floor_char_boundary(MAX_VALUE_BYTES)].to_owned()
}

fn may_be_secret(name: &str) -> bool {
    let letters = name.replace(['-', '_'], "");
    let is_key = letters.ends_with("key") && !["event", "idempotency"].iter().any(|word| letters.contains(word));
    is_key || SECRET_WORDS.iter().any(|word| letters.contains(word))
}
