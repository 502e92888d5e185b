//! Gives each user of a provider a participant's name that no other user has.
//!
//! A name is the provider's prefix, followed by a claim of the token. The prefix is chosen when the settings are stored,
//! because rooms and revocations store the names.

use conclave_proto::v1::IdentityProvider;
use sha2::{Digest, Sha256};

use crate::url::parse_url;

/// The value of `participant_prefix` that asks for names without a prefix.
const NO_PREFIX: &str = "-";
/// Maximum length of the issuer's host in a default prefix. A longer one would leave too little of a name to the claim.
const HOST_CHARACTERS: usize = 24;
/// Size of the hash in a default prefix. It tells apart the issuers that share a host, or the start of one.
const HASH_BYTES: usize = 6;

/// Returns the prefix to store for the `requested` settings, which replace the `stored` ones.
pub fn prefix_to_store(requested: &IdentityProvider, stored: Option<&IdentityProvider>) -> String {
    match (requested.participant_prefix.as_str(), stored) {
        // Release 0.4.0 stored this prefix like any other.
        (NO_PREFIX, Some(stored)) if stored.participant_prefix == NO_PREFIX => NO_PREFIX.into(),
        (NO_PREFIX, _) => String::new(),
        // Addresses need no prefix, but the claim that replaces them does.
        ("", Some(stored)) if !stored.participant_prefix.is_empty() || !is_email(name_claim(stored)) => {
            stored.participant_prefix.clone()
        }
        ("", _) if is_email(name_claim(requested)) => String::new(),
        ("", _) => default_prefix(requested),
        (prefix, _) => prefix.into(),
    }
}

fn default_prefix(provider: &IdentityProvider) -> String {
    let url = parse_url(&provider.issuer).unwrap_or_default();
    let host: String = url.host().unwrap_or_default().chars().take(HOST_CHARACTERS).collect();
    // Two claims of one issuer can have the same value for different users. Neither text contains a line end.
    let hash = Sha256::digest(format!("{}\n{}", provider.issuer, name_claim(provider)));
    format!("{host}-{}:", hex::encode(&hash[..HASH_BYTES]))
}

/// Returns the claim that holds a participant's name.
pub(crate) fn name_claim(provider: &IdentityProvider) -> &str {
    if provider.participant_claim.is_empty() { "sub" } else { &provider.participant_claim }
}

pub(crate) fn is_email(claim: &str) -> bool {
    matches!(claim, "email" | "/email") || claim.starts_with("/email/")
}

/// Percent-encodes a subject that contains `/`, which no name may contain.
///
/// Also encodes a subject with `%2F`, `%252F` and so on. Every encoded subject has such a part, so none equals a subject
/// that stays as it is.
pub(crate) fn escape_subject(subject: &str) -> String {
    let looks_encoded = subject.split('%').skip(1).any(|rest| rest.trim_start_matches("25").starts_with("2F"));
    match looks_encoded || subject.contains('/') {
        true => subject.replace('%', "%25").replace('/', "%2F"),
        false => subject.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn settings(claim: &str, prefix: &str) -> IdentityProvider {
        IdentityProvider {
            issuer: "https://login.example.com/realms/acme".into(),
            participant_claim: claim.into(),
            participant_prefix: prefix.into(),
            ..Default::default()
        }
    }

    /// A provider that is added again, also by a later release, must give its users the same names.
    const DEFAULT: &str = "login.example.com-6fcfa278a1e9:";

    #[test]
    fn new_provider_gets_a_prefix_unless_it_names_addresses_or_declines() {
        for (claim, prefix, expected) in
            [("", "", DEFAULT), ("sub", "", DEFAULT), ("email", "", ""), ("", "-", ""), ("email", "sso:", "sso:")]
        {
            assert_eq!(prefix_to_store(&settings(claim, prefix), None), expected, "{claim} {prefix}");
        }
    }

    #[test]
    fn stored_provider_keeps_its_prefix_unless_the_request_has_one() {
        for (stored, requested, expected) in [
            (("", ""), ("", ""), ""),
            (("", "sso:"), ("", ""), "sso:"),
            (("", "-"), ("", "-"), "-"),
            (("email", ""), ("email", ""), ""),
            (("email", ""), ("sub", ""), DEFAULT),
            (("", DEFAULT), ("", "-"), ""),
            (("", DEFAULT), ("", "sso:"), "sso:"),
        ] {
            let prefix = prefix_to_store(&settings(requested.0, requested.1), Some(&settings(stored.0, stored.1)));
            assert_eq!(prefix, expected, "{stored:?} {requested:?}");
        }
    }

    #[test]
    fn default_prefixes_differ_by_issuer_and_claim_and_are_valid() {
        let long = format!("https://{}.example.com", "a".repeat(60));
        let issuers = ["https://id.test/a", "https://id.test/b", "http://[::1]:80", &long, &format!("{long}/b")];
        let mut prefixes = BTreeSet::new();
        for (issuer, claim) in issuers.into_iter().flat_map(|issuer| [(issuer, "sub"), (issuer, "uid")]) {
            let prefix = prefix_to_store(&IdentityProvider { issuer: issuer.into(), ..settings(claim, "") }, None);
            assert!(prefix.len() <= 38 && prefix.parse::<conclave_types::ParticipantName>().is_ok(), "{prefix}");
            assert!(prefixes.insert(prefix), "{issuer} {claim}");
        }
    }

    #[test]
    fn different_subjects_get_different_names() {
        let mut subjects = BTreeSet::from([String::new()]);
        for _ in 0..6 {
            let longer = subjects.iter().flat_map(|start| ["/", "%", "25", "2F", "a"].map(|end| start.clone() + end));
            subjects.extend(Vec::from_iter(longer));
        }
        let names = BTreeSet::from_iter(subjects.iter().map(|subject| escape_subject(subject)));
        assert_eq!(names.len(), subjects.len());
    }
}
