//! Tests of discovery, key rotation and provider outages.

use std::time::Duration;

use conclave_proto::v1::ErrorReason::{ProviderUnavailable, TokenInvalid};
use futures::future::join_all;
use serde_json::json;
use tokio::time::{Instant, timeout};

use super::provider::{DISCOVERY, KEYS, SigningKey, TestProvider, advance_clock};
use crate::fetch::{FETCH_TIMEOUT, MAX_DOCUMENT_BYTES};
use crate::key_cache::{MAX_KEY_AGE, MIN_FETCH_INTERVAL, REFRESH_AFTER};

const PATIENCE: Duration = Duration::from_secs(20);

#[tokio::test]
async fn concurrent_and_later_verifications_share_one_fetch_of_the_providers_keys() {
    let provider = TestProvider::start().await;
    let token = provider.token(json!({}));
    assert_eq!(join_all((0..10).map(|_| provider.refusal(&token))).await, [None; 10]);
    assert_eq!(provider.refusal(&token).await, None);
    assert_eq!(*provider.key_requests.borrow(), 1);
}

#[tokio::test]
async fn unknown_key_ids_refetch_keys_at_most_once_per_second_and_a_new_key_is_accepted() {
    let provider = TestProvider::start().await;
    let start = Instant::now();
    assert_eq!(provider.refusal(&provider.token(json!({}))).await, None);
    let keys = ["second", "forged-1", "forged-2"].map(SigningKey::new);
    provider.publish_keys(&[keys[0].public()]);
    let tokens = keys.map(|key| key.sign(&provider.claims(json!({}))));
    let refusals = join_all(tokens.iter().map(|token| provider.refusal(token))).await;
    assert_eq!(refusals, [None, Some(TokenInvalid), Some(TokenInvalid)]);
    assert_eq!(*provider.key_requests.borrow(), 2);
    assert!(start.elapsed() >= MIN_FETCH_INTERVAL);
}

#[tokio::test]
async fn removed_key_stops_working_after_the_background_refresh() {
    let mut provider = TestProvider::start().await;
    let token = provider.token(json!({}));
    assert_eq!(provider.refusal(&token).await, None);
    provider.publish_keys(&[]);
    advance_clock(REFRESH_AFTER).await;
    timeout(PATIENCE, provider.key_requests.wait_for(|count| *count == 2)).await.unwrap().unwrap();
    let refused = async {
        while provider.refusal(&token).await != Some(TokenInvalid) {
            tokio::task::yield_now().await;
        }
    };
    timeout(PATIENCE, refused).await.expect("the removed key is refused");
}

#[tokio::test]
async fn cached_keys_work_for_an_hour_of_provider_outage_and_are_refetched_after_the_outage() {
    let provider = TestProvider::start().await;
    let token = provider.token(json!({}));
    assert_eq!(provider.refusal(&token).await, None);
    provider.respond(KEYS, "503 Service Unavailable", &json!({}));
    advance_clock(MAX_KEY_AGE - REFRESH_AFTER).await;
    let unknown = SigningKey::new("second").sign(&provider.claims(json!({})));
    assert_eq!(provider.refusal(&unknown).await, Some(ProviderUnavailable));
    assert_eq!(provider.refusal(&token).await, None);
    advance_clock(REFRESH_AFTER).await;
    let error = provider.verify(&token).await.unwrap_err();
    assert_eq!((error.reason, &error.metadata["issuer"]), (ProviderUnavailable, &provider.settings.issuer));
    provider.publish_keys(&[provider.key.public()]);
    assert_eq!(provider.refusal(&token).await, None);
}

#[tokio::test]
async fn discovery_succeeds_for_an_issuer_url_with_a_trailing_slash() {
    let mut provider = TestProvider::start().await;
    provider.settings.issuer.push('/');
    provider.publish_discovery_document(&provider.settings.issuer);
    assert_eq!(provider.refusal(&provider.token(json!({}))).await, None);
}

#[tokio::test]
async fn discovery_document_of_another_issuer_is_refused_unless_jwks_uri_is_set() {
    let mut provider = TestProvider::start().await;
    provider.publish_discovery_document(&provider.url("/other"));
    assert_eq!(provider.refusal(&provider.token(json!({}))).await, Some(ProviderUnavailable));
    provider.settings.jwks_uri = provider.url(KEYS);
    assert_eq!(provider.refusal(&provider.token(json!({}))).await, None);
}

#[tokio::test]
async fn redirect_or_oversized_or_malformed_key_set_makes_the_provider_unavailable() {
    let faults: [fn(&TestProvider); 3] = [
        |provider| {
            provider.respond("/moved", "200 OK", &json!({"keys": [provider.key.public()]}));
            provider.respond(KEYS, &format!("302 Found\r\nlocation: {}", provider.url("/moved")), &json!({}));
        },
        |provider| provider.publish_keys(&[provider.key.public(), json!("x".repeat(MAX_DOCUMENT_BYTES))]),
        |provider| provider.respond(DISCOVERY, "200 OK", &json!("not a document")),
    ];
    for (index, fault) in faults.into_iter().enumerate() {
        let provider = TestProvider::start().await;
        fault(&provider);
        assert_eq!(provider.refusal(&provider.token(json!({}))).await, Some(ProviderUnavailable), "fault {index}");
    }
}

#[tokio::test]
async fn provider_that_does_not_answer_is_reported_as_unavailable_after_the_timeout() {
    let provider = TestProvider::start().await;
    provider.responses.lock().remove(KEYS);
    let mut key_requests = provider.key_requests.clone();
    let pass_time = async {
        timeout(PATIENCE, key_requests.wait_for(|count| *count == 1)).await.unwrap().unwrap();
        advance_clock(FETCH_TIMEOUT).await;
    };
    let token = provider.token(json!({}));
    assert_eq!(tokio::join!(provider.refusal(&token), pass_time).0, Some(ProviderUnavailable));
}
