//! Verifies the tokens of OpenID Connect providers and maps them to Conclave's claims.
//!
//! The caller stores the providers' settings, finds a token's provider with [`UnverifiedToken`], and checks
//! revocations. This crate fetches and caches the providers' public keys. `docs/identity-providers.md` describes the
//! behaviour for operators.
//!
//! Start with [`Verifier::verify`].

mod audience_log;
mod fetch;
pub mod guard;
mod key_cache;
mod key_set;
mod names;
mod rules;
mod settings;
pub mod sign_in;
mod token;
mod url;

use conclave_auth::{Claims, Rank};
use conclave_proto::status::ApiError;
use conclave_proto::v1::IdentityProvider;
use conclave_types::{ProjectId, Timestamp};

pub use crate::audience_log::AudienceLog;
use crate::key_cache::KeyCache;
use crate::key_set::{KeySet, SignatureCheck};
pub use crate::names::prefix_to_store;
pub use crate::rules::rank_of_rule;
pub use crate::settings::check_settings;
pub use crate::token::{MAX_TOKEN_BYTES, UnverifiedToken};

/// Verifies the tokens of any number of providers. Dropping the verifier stops the tasks that refresh the providers'
/// keys.
#[derive(Debug, Default)]
pub struct Verifier {
    keys: KeyCache,
}

impl Verifier {
    /// Creates a verifier. Does no I/O and needs no async runtime.
    pub fn new() -> Verifier {
        Verifier::default()
    }

    /// Verifies a token of `provider` and returns the claims and the rank that its rules give to it. `now` is the
    /// wall clock. Waits for the provider only if the token's signing key is not cached. The future may be dropped at
    /// any time.
    ///
    /// Errors: TOKEN_INVALID, TOKEN_EXPIRED, SCOPE_MISSING (none of the provider's rules matches the token),
    /// PROVIDER_UNAVAILABLE. An error reveals details of the provider's settings only if the token's signature is
    /// valid.
    pub async fn verify(
        &self,
        token: &str,
        project: &ProjectId,
        provider: &IdentityProvider,
        now: Timestamp,
    ) -> Result<(Claims, Rank), ApiError> {
        let token = UnverifiedToken::parse(token).filter(|token| token.names(provider));
        let token = token.ok_or_else(ApiError::token_invalid)?;
        if provider.jwks.is_empty() {
            self.keys.verify_signature(provider, &token).await?;
        } else if !KeySet::from_setting(&provider.jwks)
            .is_ok_and(|keys| keys.check_signature(&token) == SignatureCheck::Valid)
        {
            return Err(ApiError::token_invalid());
        }
        let expires = token.check_validity_and_return_expiry(now)?;
        rules::claims_from_provider_token(&token.claims, project, provider, expires)
    }
}

#[cfg(test)]
mod tests;
