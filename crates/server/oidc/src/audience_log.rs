//! Logs tokens that have a known issuer and an unknown audience.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_proto::v1::IdentityProvider;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::token::{UnverifiedToken, audience_claim};

/// Minimum time between two warnings for one issuer. The tokens are not verified, so any client can send them.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
const MAX_LOGGED_CHARACTERS: usize = 256;

/// A rate-limited log of tokens with an unknown audience.
#[derive(Debug, Default)]
pub struct AudienceLog {
    /// Time of the last warning for each configured issuer.
    warned: Mutex<BTreeMap<String, Instant>>,
}

impl AudienceLog {
    /// Warns that `token` has the issuer of `provider`, but not its audience.
    pub fn warn(&self, token: &UnverifiedToken<'_>, provider: &IdentityProvider) {
        if self.take_turn(&provider.issuer) {
            let claim = audience_claim(provider);
            let found: String = token.audiences(claim).join(" ").chars().take(MAX_LOGGED_CHARACTERS).collect();
            tracing::warn!(
                issuer = %provider.issuer, claim, expected = %provider.audience, ?found,
                "a token of a known issuer has an unknown audience: check the provider's audience and audience_claim"
            );
        }
    }

    fn take_turn(&self, issuer: &str) -> bool {
        let mut warned = self.warned.lock();
        warned.retain(|_, time| time.elapsed() < WARNING_INTERVAL);
        let is_due = !warned.contains_key(issuer);
        warned.entry(issuer.to_owned()).or_insert_with(Instant::now);
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_issuer_gets_one_warning_per_interval() {
        let log = AudienceLog::default();
        assert_eq!(["a", "a", "b"].map(|issuer| log.take_turn(issuer)), [true, false, true]);
        tokio::time::advance(WARNING_INTERVAL).await;
        assert!(log.take_turn("a"));
    }
}
