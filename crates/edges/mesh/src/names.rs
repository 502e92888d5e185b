//! Validates names, such as those of agents and their meshworks, and generates ids.

use sha2::{Digest, Sha256};

use crate::error::{Error, Result};

/// True if the text can name a meshwork or an agent.
pub(crate) fn is_valid_name(name: &str) -> bool {
    (1..=63).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
        && !name.starts_with('-')
        && !name.ends_with('-')
}

/// Refuses an argument that cannot name a meshwork or an agent.
pub(crate) fn check(field: &str, name: &str) -> Result<()> {
    let rule = "must be 1 to 63 lower case letters, digits and hyphens, without a hyphen at either end";
    if is_valid_name(name) { Ok(()) } else { Err(Error::invalid(field, rule)) }
}

/// Returns 32 random hexadecimal digits.
pub(crate) fn random_id() -> String {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the gateway has already read random bytes at its start");
    hex::encode(bytes)
}

/// Returns a hash of the list `parts`, as 32 hexadecimal digits.
pub(crate) fn digest(parts: &[&str]) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hex::encode(&hash.finalize()[..16])
}

/// Cuts a text to about `bytes` bytes, and marks the cut with an ellipsis.
pub(crate) fn shorten(text: &str, bytes: usize) -> String {
    if text.len() <= bytes { text.to_owned() } else { format!("{}…", &text[..text.floor_char_boundary(bytes)]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lowercase_dns_labels_are_valid_names() {
        for name in ["a", "a-1", &"a".repeat(63)] {
            assert!(is_valid_name(name), "{name}");
        }
        for name in ["", "a/b", "*", "-a", "a-", "A", "a.b", "é", &"a".repeat(64)] {
            assert!(!is_valid_name(name), "{name}");
        }
    }

    #[test]
    fn digest_tells_apart_lists_with_the_same_concatenation() {
        assert_ne!(digest(&["ab", "c"]), digest(&["a", "bc"]));
    }

    #[test]
    fn shortening_a_text_never_splits_a_multibyte_character() {
        assert_eq!(shorten("ééé", 3), "é…");
        assert_eq!(shorten("ééé", 6), "ééé");
    }
}
