//! Caches the public keys of OIDC identity providers and keeps them fresh.
//!
//! One background task per provider does all fetches of that provider's keys. Concurrent calls therefore share one
//! fetch, and cancelling a call does not abort the fetch. The cache owns these tasks. The age of cached keys is
//! measured with the monotonic clock.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, IdentityProvider};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

use crate::fetch::{FETCH_TIMEOUT, Fetcher, KeySource};
use crate::key_set::{KeySet, SignatureCheck};
use crate::token::UnverifiedToken;

/// Age at which keys are fetched again, so that a key that the provider has removed stops working.
pub const REFRESH_AFTER: Duration = Duration::from_secs(5 * 60);
/// Age up to which keys stay usable while the provider is down.
pub const MAX_KEY_AGE: Duration = Duration::from_secs(60 * 60);
/// Minimum time between the starts of two fetches, so that forged tokens cannot flood a provider.
pub const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which a failed fetch is repeated even if no call asks for a fetch.
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// The task that fetches a provider's keys ends after this time without a token from that provider. The timeout is
/// needed because the cache is not told when a provider is deleted.
const STOP_WHEN_UNUSED_FOR: Duration = Duration::from_secs(60 * 60);
/// Maximum number of cached providers. A further provider replaces the least recently used one.
const MAX_PROVIDERS: usize = 1024;

#[derive(Debug, Default)]
pub struct KeyCache {
    fetcher: Arc<Fetcher>,
    providers: Mutex<HashMap<KeySource, Arc<ProviderKeys>>>,
}

impl KeyCache {
    /// Checks that one of the provider's keys has signed the token. Fetches the keys if the token's key is unknown.
    pub async fn verify_signature(
        &self,
        provider: &IdentityProvider,
        token: &UnverifiedToken<'_>,
    ) -> Result<(), ApiError> {
        let source = KeySource { issuer: provider.issuer.clone(), jwks_uri: provider.jwks_uri.clone() };
        match self.get_or_start_fetching_keys(source).check_signature(token).await {
            Some(SignatureCheck::Valid) => Ok(()),
            Some(SignatureCheck::Invalid | SignatureCheck::UnknownKey) => Err(ApiError::token_invalid()),
            None => {
                let message =
                    "the gateway cannot fetch the identity provider's keys: try again, or see the gateway's log";
                let error = ApiError::new(ErrorReason::ProviderUnavailable, message);
                Err(error.with("issuer", &provider.issuer).retry_after(MIN_FETCH_INTERVAL))
            }
        }
    }

    fn get_or_start_fetching_keys(&self, source: KeySource) -> Arc<ProviderKeys> {
        let mut providers = self.providers.lock();
        if let Some(keys) = providers.get(&source).filter(|keys| !keys.task.is_finished()) {
            keys.state.send_if_modified(|state| {
                state.last_used = Instant::now();
                false
            });
            return keys.clone();
        }
        providers.retain(|_, keys| !keys.task.is_finished());
        if providers.len() >= MAX_PROVIDERS {
            let least_recent = providers.iter().min_by_key(|(_, keys)| keys.state.borrow().last_used);
            if let Some(evicted) = least_recent.map(|(source, _)| source.clone()) {
                providers.remove(&evicted);
            }
        }
        let keys = Arc::new(ProviderKeys::start(self.fetcher.clone(), source.clone()));
        providers.insert(source, keys.clone());
        keys
    }
}

/// The keys of one provider, and the task that fetches them.
#[derive(Debug)]
struct ProviderKeys {
    state: watch::Sender<FetchState>,
    task: AbortOnDropHandle<()>,
}

/// State shared between the background task that fetches an identity provider's keys and the calls that need those
/// keys. Fetches are numbered from 1.
#[derive(Debug, Clone)]
struct FetchState {
    requested_fetch: u64,
    started_fetch: u64,
    finished_fetch: u64,
    last_fetch_failed: bool,
    /// The result and the start time of the last successful fetch.
    keys: Option<(Arc<KeySet>, Instant)>,
    last_used: Instant,
}

impl FetchState {
    fn check_signature(&self, token: &UnverifiedToken<'_>) -> SignatureCheck {
        let usable = self.keys.as_ref().filter(|(_, fetched)| fetched.elapsed() < MAX_KEY_AGE);
        usable.map_or(SignatureCheck::UnknownKey, |(keys, _)| keys.check_signature(token))
    }
}

impl ProviderKeys {
    fn start(fetcher: Arc<Fetcher>, source: KeySource) -> ProviderKeys {
        let state = watch::Sender::new(FetchState {
            requested_fetch: 1,
            started_fetch: 1,
            finished_fetch: 0,
            last_fetch_failed: false,
            keys: None,
            last_used: Instant::now(),
        });
        let span = tracing::info_span!(parent: None, "refresh_provider_keys");
        let task = tokio::spawn(refresh_keys_while_in_use(fetcher, source, state.clone()).instrument(span));
        ProviderKeys { state, task: AbortOnDropHandle::new(task) }
    }

    /// Returns `None` if the token's key is unknown and the provider's keys cannot be fetched.
    async fn check_signature(&self, token: &UnverifiedToken<'_>) -> Option<SignatureCheck> {
        let mut state = self.state.borrow().clone();
        let mut check = state.check_signature(token);
        // A fetch that is already running may have read the keys before the provider added the key that signed this
        // token. Only a fetch that starts after now can prove that the provider does not have that key.
        let decisive_fetch = state.started_fetch + 1;
        while check == SignatureCheck::UnknownKey && state.finished_fetch < decisive_fetch {
            state = self.request_and_await_fetch(state.finished_fetch + 1).await?;
            check = state.check_signature(token);
            if check == SignatureCheck::UnknownKey && state.last_fetch_failed {
                return None;
            }
        }
        Some(check)
    }

    async fn request_and_await_fetch(&self, number: u64) -> Option<FetchState> {
        self.state.send_if_modified(|state| {
            let is_new = state.requested_fetch < number;
            state.requested_fetch = state.requested_fetch.max(number);
            is_new
        });
        let mut changes = self.state.subscribe();
        let finished = changes.wait_for(|state| state.finished_fetch >= number);
        // If the background task that fetches the keys ended just before this call, no fetch will finish. The timeout
        // keeps this call from waiting forever in that case.
        let state = timeout(2 * MIN_FETCH_INTERVAL + FETCH_TIMEOUT, finished).await.ok()?.ok()?;
        Some(state.clone())
    }
}

async fn refresh_keys_while_in_use(fetcher: Arc<Fetcher>, source: KeySource, state: watch::Sender<FetchState>) {
    let mut changes = state.subscribe();
    for number in 1.. {
        let started = Instant::now();
        state.send_modify(|state| state.started_fetch = number);
        let fetched = fetcher.fetch_keys(&source).await;
        let was_failing = state.borrow().last_fetch_failed;
        match (&fetched, was_failing) {
            (Err(error), false) => tracing::warn!(issuer = %source.issuer, %error, "cannot fetch a provider's keys"),
            (Err(error), true) => tracing::debug!(issuer = %source.issuer, %error, "cannot fetch a provider's keys"),
            (Ok(_), true) => tracing::info!(issuer = %source.issuer, "fetched a provider's keys again"),
            (Ok(_), false) => {}
        }
        let next_fetch = started + if fetched.is_ok() { REFRESH_AFTER } else { RETRY_AFTER };
        state.send_modify(|state| {
            state.finished_fetch = number;
            state.last_fetch_failed = fetched.is_err();
            if let Ok(keys) = fetched {
                state.keys = Some((Arc::new(keys), started));
            }
        });
        sleep_until(started + MIN_FETCH_INTERVAL).await;
        // Start the next fetch when a call requests one, or at `next_fetch` at the latest.
        drop(timeout_at(next_fetch, changes.wait_for(|state| state.requested_fetch > number)).await);
        if state.borrow().last_used.elapsed() >= STOP_WHEN_UNUSED_FOR {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn full_cache_drops_the_least_recently_used_provider() {
        // These issuers are not URLs, so the cache's background tasks make no network requests.
        let source = |number: usize| KeySource { issuer: number.to_string(), jwks_uri: String::new() };
        let cache = KeyCache::default();
        for number in (0..MAX_PROVIDERS).chain([0, MAX_PROVIDERS]) {
            cache.get_or_start_fetching_keys(source(number));
            tokio::time::advance(Duration::from_micros(1)).await;
        }
        let providers = cache.providers.lock();
        assert_eq!(providers.len(), MAX_PROVIDERS);
        assert!(providers.contains_key(&source(0)) && !providers.contains_key(&source(1)));
    }
}
