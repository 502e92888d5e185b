//! Secrets and signatures by the specification of Standard Webhooks.

use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::hmac;

pub const ID: &str = "webhook-id";
pub const TIMESTAMP: &str = "webhook-timestamp";
pub const SIGNATURE: &str = "webhook-signature";
const SECRET_PREFIX: &str = "whsec_";
const KEY_BYTES: RangeInclusive<usize> = 24..=64;

pub fn secret_of(key: &[u8]) -> String {
    format!("{SECRET_PREFIX}{}", STANDARD.encode(key))
}

/// Returns `None` if the secret is malformed.
pub fn key_of(secret: &str) -> Option<hmac::Key> {
    let key = STANDARD.decode(secret.strip_prefix(SECRET_PREFIX).unwrap_or(secret)).ok()?;
    KEY_BYTES.contains(&key.len()).then(|| hmac::Key::new(hmac::HMAC_SHA256, &key))
}

pub fn signed_content(id: &str, timestamp: &str, body: &[u8]) -> Vec<u8> {
    [format!("{id}.{timestamp}.").as_bytes(), body].concat()
}

/// Returns the value of the header [`SIGNATURE`].
pub fn sign(key: &hmac::Key, id: &str, timestamp: &str, body: &[u8]) -> String {
    format!("v1,{}", STANDARD.encode(hmac::sign(key, &signed_content(id, timestamp, body))))
}

/// Returns the signatures in the header [`SIGNATURE`].
pub fn signatures(header: &str) -> Vec<Vec<u8>> {
    header.split(' ').filter_map(|part| STANDARD.decode(part.strip_prefix("v1,")?).ok()).collect()
}
