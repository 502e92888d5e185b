//! Verifies the tokens of OpenID Connect providers and maps them to Conclave's claims.
//!
//! The caller stores the providers' settings, finds a token's provider with [`issuer_and_audiences`], and checks
//! revocations. This crate fetches and caches the providers' public keys. `docs/identity-providers.md` describes the
//! behaviour for operators.
//!
//! Start with [`Verifier::verify`].

mod fetch;
mod key_cache;
mod key_set;
mod rules;
mod settings;
mod token;
mod url;

use conclave_auth::Claims;
use conclave_proto::status::ApiError;
use conclave_proto::v1::IdentityProvider;
use conclave_types::{ProjectId, Timestamp};

use crate::key_cache::KeyCache;
pub use crate::settings::check_settings;
use crate::token::UnverifiedToken;
pub use crate::token::{MAX_TOKEN_BYTES, issuer_and_audiences};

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

    /// Verifies a token of `provider` and returns the claims that the provider's rules give to the token. `now` is the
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
    ) -> Result<Claims, ApiError> {
        let token = UnverifiedToken::parse(token).filter(|token| token.names(provider));
        let token = token.ok_or_else(ApiError::token_invalid)?;
        self.keys.verify_signature(provider, &token).await?;
        let expires = token.check_validity_and_return_expiry(now)?;
        rules::claims_from_provider_token(&token.claims, project, provider, expires)
    }
}

#[cfg(test)]
mod tests;
