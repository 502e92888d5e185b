//! Ties a token to the tokens on whose behalf a gateway has signed it, so that revoking them also ends it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::TokenError;

/// The claim that lists a token's delegators.
pub const DELEGATORS_CLAIM: &str = "conclave_delegators";

/// A participant token whose permissions were passed on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegator {
    pub participant: String,
    pub token_id: [u8; 16],
}

/// Returns the delegators of a token. The caller must have verified the token.
pub fn delegators_of(token: &str) -> Result<Vec<Delegator>, TokenError> {
    let claims = jsonwebtoken::dangerous::insecure_decode_claims::<Value>(token).map_err(|_| TokenError::Invalid)?;
    match claims.get(DELEGATORS_CLAIM) {
        Some(list) => Vec::<Delegator>::deserialize(list).map_err(|_| TokenError::Invalid),
        None => Ok(Vec::new()),
    }
}
