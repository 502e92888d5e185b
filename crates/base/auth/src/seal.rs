//! Signs bytes with the cluster secret. The bytes are not encrypted, but only cluster nodes can sign them.
//!
//! The signature is an HMAC-SHA256 tag over a label and the bytes. The label names the kind of data, so that a
//! signature for one kind is not valid for another. For example, a resume token cannot be passed off as signed claims.

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

const TAG_BYTES: usize = 32;

/// Returns the body followed by its HMAC tag.
pub(crate) fn seal(secret: &[u8; 32], label: &'static [u8], mut body: Vec<u8>) -> Vec<u8> {
    body.extend_from_slice(&tag(secret, label, &body));
    body
}

/// Returns a hash of the parts as 32 hexadecimal digits. It involves no secret.
pub fn digest(parts: &[&[u8]]) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash = hash.chain_update((part.len() as u64).to_be_bytes()).chain_update(part);
    }
    hex::encode(&hash.finalize()[..16])
}

/// Returns the HMAC tag of the body.
pub(crate) fn tag(secret: &[u8; 32], label: &'static [u8], body: &[u8]) -> [u8; TAG_BYTES] {
    mac(secret, label, body).finalize().into_bytes().into()
}

/// Checks in constant time that the body's HMAC tag begins with `start`. The caller must require a fixed length of
/// `start`, because a very short prefix is easy to guess.
pub(crate) fn hmac_tag_has_prefix(secret: &[u8; 32], label: &'static [u8], body: &[u8], start: &[u8]) -> bool {
    mac(secret, label, body).verify_truncated_left(start).is_ok()
}

/// Returns the body if its HMAC tag is valid. Compares in constant time.
pub(crate) fn open<'a>(secret: &[u8; 32], label: &'static [u8], sealed: &'a [u8]) -> Option<&'a [u8]> {
    let (body, tag) = sealed.split_at_checked(sealed.len().checked_sub(TAG_BYTES)?)?;
    mac(secret, label, body).verify_slice(tag).ok()?;
    Some(body)
}

fn mac(secret: &[u8; 32], label: &'static [u8], body: &[u8]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC takes a key of any length");
    // Hash the label's length first. Without the length, label "ab" with body "c" would get the same tag as label "a"
    // with body "bc".
    mac.update(&(label.len() as u64).to_be_bytes());
    mac.update(label);
    mac.update(body);
    mac
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn only_unmodified_bytes_with_the_same_label_verify(secret: [u8; 32], body: Vec<u8>, at: prop::sample::Index, bit in 0..8u8) {
            let mut sealed = seal(&secret, b"label", body.clone());
            prop_assert_eq!(open(&secret, b"label", &sealed), Some(&body[..]));
            prop_assert_eq!(open(&secret, b"other", &sealed), None);
            let at = at.index(sealed.len());
            prop_assert_eq!(open(&secret, b"label", &sealed[..at]), None);
            sealed[at] ^= 1 << bit;
            prop_assert_eq!(open(&secret, b"label", &sealed), None);
        }
    }
}
