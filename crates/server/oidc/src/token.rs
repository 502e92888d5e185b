//! Parses a provider's JWT and checks its issuer, audience and times.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, IdentityProvider};
use conclave_types::Timestamp;
use jsonwebtoken::Algorithm;
use serde_json::{Map, Value};

/// Maximum size of a provider's token. Larger than for participant tokens, because providers list a user's groups.
pub const MAX_TOKEN_BYTES: usize = 16 << 10;
/// Leeway for the `nbf` (not before) claim, because the provider's clock may be ahead.
const NOT_BEFORE_LEEWAY_MS: u64 = 60_000;
const MS_PER_SECOND: f64 = 1_000.0;

pub type JsonObject = Map<String, Value>;

/// The parts of a JWT. Does not implement `Debug`, because the parts together are a credential.
pub struct UnverifiedToken<'a> {
    pub algorithm: Algorithm,
    pub key_id: Option<String>,
    pub claims: JsonObject,
    /// The encoded header and claims, which the signature covers.
    pub signed_part: &'a str,
    pub signature: &'a str,
}

impl<'a> UnverifiedToken<'a> {
    /// Returns `None` if the token is malformed or too large, or if its header is not acceptable.
    pub fn parse(token: &'a str) -> Option<UnverifiedToken<'a>> {
        if token.len() > MAX_TOKEN_BYTES {
            return None;
        }
        let (signed_part, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed_part.split_once('.')?;
        let header = decode_object(header)?;
        // A token with unknown critical header extensions must be rejected (RFC 7515, 4.1.11).
        if header.contains_key("crit") {
            return None;
        }
        let algorithm = header.get("alg")?.as_str()?.parse().ok()?;
        if matches!(algorithm, Algorithm::HS256 | Algorithm::HS384 | Algorithm::HS512) {
            return None;
        }
        let key_id = match header.get("kid") {
            Some(id) => Some(id.as_str()?.to_owned()),
            None => None,
        };
        Some(UnverifiedToken { algorithm, key_id, claims: decode_object(claims)?, signed_part, signature })
    }

    /// True if the token has the provider's issuer and audience.
    pub fn names(&self, provider: &IdentityProvider) -> bool {
        self.issuer() == Some(provider.issuer.as_str())
            && self.audiences(audience_claim(provider)).contains(&provider.audience.as_str())
    }

    /// Checks `exp` and `nbf`, and returns the time at which the token expires.
    pub fn check_validity_and_return_expiry(&self, now: Timestamp) -> Result<Timestamp, ApiError> {
        let invalid = |message: &str| ApiError::new(ErrorReason::TokenInvalid, message);
        let expires = self.claims.get("exp").and_then(timestamp);
        let expires = expires.ok_or_else(|| invalid("the token needs a number in its claim exp"))?;
        if now >= expires {
            return Err(ApiError::token_expired());
        }
        match self.claims.get("nbf").map(timestamp) {
            Some(None) => Err(invalid("the token's claim nbf must be a number")),
            Some(Some(start)) if now.plus_ms(NOT_BEFORE_LEEWAY_MS) < start => {
                Err(invalid("the token is not valid yet: compare the clocks of the provider and the gateway"))
            }
            _ => Ok(expires),
        }
    }

    /// Returns the claim `iss`. Google writes its issuer with or without the scheme; both forms return the URL.
    pub fn issuer(&self) -> Option<&str> {
        match self.claims.get("iss")?.as_str()? {
            "accounts.google.com" => Some("https://accounts.google.com"),
            issuer => Some(issuer),
        }
    }

    /// Returns the audiences that the token lists in `claim`.
    pub fn audiences(&self, claim: &str) -> Vec<&str> {
        find_claim(&self.claims, claim).into_iter().flat_map(as_list).filter_map(Value::as_str).collect()
    }
}

/// Returns the name of the claim that holds the audience of the provider's tokens.
pub fn audience_claim(provider: &IdentityProvider) -> &str {
    if provider.audience_claim.is_empty() { "aud" } else { provider.audience_claim.as_str() }
}

/// Returns the claim with exactly this name. If there is none, reads the name as a JSON pointer (RFC 6901) such as
/// `/a/b`, or as a dotted path such as `a.b`.
pub fn find_claim<'a>(token: &'a JsonObject, name: &str) -> Option<&'a Value> {
    token.get(name).or_else(|| {
        if let Some(pointer) = name.strip_prefix('/') {
            let (outer, inner) = pointer.split_at(pointer.find('/').unwrap_or(pointer.len()));
            return token.get(&outer.replace("~1", "/").replace("~0", "~"))?.pointer(inner);
        }
        let (outer, inner) = name.split_once('.')?;
        inner.split('.').try_fold(token.get(outer)?, |claim, part| claim.get(part))
    })
}

/// Returns the elements of a JSON array, or any other value as a list of one.
pub fn as_list(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn decode_object(part: &str) -> Option<JsonObject> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

/// Converts an RFC 7519 time: seconds since the Unix epoch, possibly fractional.
fn timestamp(seconds: &Value) -> Option<Timestamp> {
    // The cast saturates if the number is out of range.
    seconds.as_f64().map(|seconds| Timestamp((seconds * MS_PER_SECOND) as u64))
}
