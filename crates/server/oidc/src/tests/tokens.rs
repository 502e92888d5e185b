//! Tests of signatures, headers, issuer, audience and times.

use conclave_proto::v1::ErrorReason::{TokenExpired, TokenInvalid};
use serde_json::json;

use super::provider::{NOW_SECONDS, SigningKey, TestProvider, merged};
use crate::MAX_TOKEN_BYTES;

#[tokio::test]
async fn token_is_accepted_only_if_its_issuer_audience_and_times_are_valid() {
    let provider = TestProvider::start().await;
    let rows = [
        (json!({}), None),
        (json!({"aud": ["other", "rooms"]}), None),
        (json!({"aud": "other"}), Some(TokenInvalid)),
        (json!({"aud": null}), Some(TokenInvalid)),
        (json!({"iss": provider.url("/")}), Some(TokenInvalid)),
        (json!({"iss": null}), Some(TokenInvalid)),
        (json!({"exp": NOW_SECONDS as f64 + 0.5}), None),
        (json!({"exp": NOW_SECONDS}), Some(TokenExpired)),
        (json!({"exp": -1}), Some(TokenExpired)),
        (json!({"exp": null}), Some(TokenInvalid)),
        (json!({"nbf": NOW_SECONDS + 60}), None),
        (json!({"nbf": NOW_SECONDS + 61}), Some(TokenInvalid)),
        (json!({"nbf": "soon"}), Some(TokenInvalid)),
        (json!({"padding": "x".repeat(MAX_TOKEN_BYTES * 2 / 3)}), None),
        (json!({"padding": "x".repeat(MAX_TOKEN_BYTES * 3 / 4)}), Some(TokenInvalid)),
    ];
    for (index, (changes, expected)) in rows.into_iter().enumerate() {
        assert_eq!(provider.refusal(&provider.token(changes)).await, expected, "row {index}");
    }
}

#[tokio::test]
async fn token_is_refused_if_its_header_has_the_wrong_algorithm_or_a_critical_extension() {
    let provider = TestProvider::start().await;
    let rows = [
        (json!({"alg": "ES256"}), None),
        (json!({"alg": "ES256", "kid": "first", "custom": {"a": 1}}), None),
        (json!({"alg": "ES256", "kid": "first", "crit": ["custom"]}), Some(TokenInvalid)),
        (json!({"alg": "ES256", "kid": 1}), Some(TokenInvalid)),
        (json!({"alg": "ES384", "kid": "first"}), Some(TokenInvalid)),
        (json!({"alg": "RS256", "kid": "first"}), Some(TokenInvalid)),
        (json!({"alg": "HS256", "kid": "first"}), Some(TokenInvalid)),
        (json!({"alg": "none", "kid": "first"}), Some(TokenInvalid)),
    ];
    for (header, expected) in rows {
        let token = provider.key.sign_with_header(&header, &provider.claims(json!({})));
        assert_eq!(provider.refusal(&token).await, expected, "{header}");
    }
}

#[tokio::test]
async fn forged_token_is_invalid_even_if_it_has_also_expired() {
    let provider = TestProvider::start().await;
    let forged = SigningKey::new("first").sign(&provider.claims(json!({"exp": 1})));
    for token in [forged.as_str(), "", "..", "a.b.c", "e30.e30."] {
        assert_eq!(provider.refusal(token).await, Some(TokenInvalid));
    }
}

#[tokio::test]
async fn unusable_keys_of_a_provider_are_ignored_and_its_usable_key_still_verifies_tokens() {
    let provider = TestProvider::start().await;
    let public = |changes| merged(provider.key.public(), changes);
    provider.publish_keys(&[
        json!("not a key"),
        json!({"kty": "future", "kid": "unknown-type"}),
        json!({"kty": "oct", "kid": "symmetric", "k": "AAAA"}),
        json!({"kty": "OKP", "crv": "Ed25519", "kid": "short", "x": "AAAA"}),
        public(json!({"kid": "encryption", "use": "enc"})),
        public(json!({"kid": "derivation", "key_ops": ["deriveKey"]})),
        public(json!({"kid": "other-algorithm", "alg": "ES384"})),
        provider.key.public(),
    ]);
    assert_eq!(provider.refusal(&provider.token(json!({}))).await, None);
    let rows = [("EdDSA", "short"), ("ES256", "encryption"), ("ES256", "derivation"), ("ES256", "other-algorithm")];
    let claims = provider.claims(json!({}));
    let tokens = rows.map(|(alg, kid)| provider.key.sign_with_header(&json!({"alg": alg, "kid": kid}), &claims));
    let refusals = futures::future::join_all(tokens.iter().map(|token| provider.refusal(token))).await;
    assert_eq!(refusals, [Some(TokenInvalid); 4]);
}

#[tokio::test]
async fn key_set_in_the_settings_replaces_the_published_keys() {
    let mut provider = TestProvider::start().await;
    let key = SigningKey::new("configured");
    provider.settings.jwks = json!({"keys": [key.public()]}).to_string();
    assert_eq!(provider.refusal(&key.sign(&provider.claims(json!({})))).await, None);
    assert_eq!(provider.refusal(&provider.token(json!({}))).await, Some(TokenInvalid));
    assert_eq!(*provider.key_requests.borrow(), 0);
}

#[tokio::test]
async fn guarded_settings_admit_no_token_once_their_new_field_is_dropped() {
    let mut provider = TestProvider::start().await;
    provider.settings.audience_claim = "azp".into();
    let guard = conclave_proto::v1::IdentityRule { role: crate::guard::GUARD_ROLE.into(), ..Default::default() };
    provider.settings.rules.insert(0, guard);
    let token = provider.token(json!({"azp": "rooms"}));
    assert_eq!(provider.refusal(&token).await, None);
    provider.settings.audience_claim.clear();
    assert_eq!(provider.refusal(&token).await, Some(TokenInvalid));
}
