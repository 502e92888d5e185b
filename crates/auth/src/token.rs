//! Creates and verifies participant tokens: JWTs signed with HS256 by a project key.
//!
//! The claims follow MeshAgent's format: `name` (participant), `sub` (project), `kid` (key), `grants`, `version`.
//! Conclave also requires `exp`. The grants are:
//! - `room`: limits the token to one room. Without it, the token covers every room of the project.
//! - `role`: sets the participant's role. The default is user.
//! - `api`: lists the permissions. Without it, the token has no permissions.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::status::ApiError;
use conclave_types::{ParticipantName, ProjectId, Timestamp};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use crate::claims::{AccessibleRooms, Claims, Rights, Role};
use crate::scope::ApiGrantJson;

/// Maximum token size. A client sends its token with every call, so the token must fit in an HTTP header.
pub const MAX_TOKEN_BYTES: usize = 8 << 10;

const MS_PER_SECOND: u64 = 1_000;
/// Leeway for the `nbf` (not before) claim, because the issuer's clock may be ahead.
const NOT_BEFORE_LEEWAY_MS: u64 = 60_000;

/// A key that signs tokens of one project.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenKey {
    pub kid: String,
    pub project: ProjectId,
    /// The signing secret: at least 32 random bytes.
    pub secret: Arc<[u8]>,
}

impl fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenKey").field("kid", &self.kid).field("project", &self.project).finish_non_exhaustive()
    }
}

/// Looks up signing keys by id.
pub trait KeyLookup {
    fn key(&self, kid: &str) -> Option<TokenKey>;

    /// Returns the name of this cluster, as expected in the `aud` (audience) claim of tokens. A token whose `aud` does
    /// not contain this name is refused. A token without `aud` is accepted. The default is `None`, which means that
    /// `aud` is ignored.
    fn audience(&self) -> Option<&str> {
        None
    }
}

/// The contents of a token to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenSpec {
    pub participant: ParticipantName,
    pub role: Role,
    pub rooms: AccessibleRooms,
    pub rights: Rights,
    /// Time until the token expires, rounded up to a whole second.
    pub lifetime: Duration,
}

/// The reason why a token was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("no token")]
    Missing,
    /// The token is malformed, is not signed by a known key, or has invalid claims.
    #[error("the token is not one of this cluster")]
    Invalid,
    /// The signature is valid, but the token has expired.
    #[error("the token has expired")]
    Expired,
}

impl From<TokenError> for ApiError {
    fn from(error: TokenError) -> ApiError {
        match error {
            TokenError::Missing => ApiError::token_missing(),
            TokenError::Invalid => ApiError::token_invalid(),
            TokenError::Expired => ApiError::token_expired(),
        }
    }
}

/// Makes a token. `now` is the wall clock.
pub fn mint(key: &TokenKey, spec: &TokenSpec, now: Timestamp) -> String {
    let mut grants = Vec::new();
    if let AccessibleRooms::One(room) = &spec.rooms {
        grants.push(Grant { name: "room".into(), scope: Value::String(room.to_string()) });
    }
    if spec.role != Role::default() {
        grants.push(Grant { name: "role".into(), scope: Value::String(spec.role.to_string()) });
    }
    let scope = serde_json::to_value(ApiGrantJson::of(&spec.rights)).expect("a scope is plain JSON");
    grants.push(Grant { name: "api".into(), scope });
    let lifetime_ms = u64::try_from(spec.lifetime.as_millis()).unwrap_or(u64::MAX);
    let claims = TokenClaims {
        name: spec.participant.to_string(),
        grants,
        sub: key.project.to_string(),
        kid: Some(key.kid.clone()),
        version: env!("CARGO_PKG_VERSION").into(),
        exp: NumericDate(now.plus_ms(lifetime_ms)),
        nbf: None,
    };
    let header = Header { kid: Some(key.kid.clone()), ..Header::new(Algorithm::HS256) };
    jsonwebtoken::encode(&header, &claims, &EncodingKey::from_secret(&key.secret)).expect("HS256 signs with any secret")
}

/// Verifies a token and returns its claims. An empty string counts as a missing token. `now` is the wall clock.
pub fn verify(token: &str, keys: &impl KeyLookup, now: Timestamp) -> Result<Claims, TokenError> {
    if token.is_empty() {
        return Err(TokenError::Missing);
    }
    if token.len() > MAX_TOKEN_BYTES {
        return Err(TokenError::Invalid);
    }
    let key = keys.key(&key_id(token)?).ok_or(TokenError::Invalid)?;
    let secret = DecodingKey::from_secret(&key.secret);
    let token = jsonwebtoken::decode::<TokenClaims>(token, &secret, &validation(keys.audience()))
        .map_err(|_| TokenError::Invalid)?;
    // A token with unknown critical header extensions must be rejected (RFC 7515, 4.1.11).
    if token.header.crit.is_some() || token.claims.sub != key.project.as_str() {
        return Err(TokenError::Invalid);
    }
    token.claims.checked(key.project, now)
}

/// Configures the JWT library to check only signature, algorithm and audience. The library's checks of `exp` and `nbf`
/// are turned off, because they read the system clock. This module checks both claims against the time that the caller
/// passes in.
fn validation(audience: Option<&str>) -> Validation {
    let mut validation = Validation::new(Algorithm::HS256);
    validation.validate_exp = false;
    validation.validate_nbf = false;
    match audience {
        Some(audience) => validation.set_audience(&[audience]),
        None => validation.validate_aud = false,
    }
    validation
}

/// Returns the id of the token's signing key (`kid`). The id is either in the JWT header or, as in tokens from the
/// MeshAgent product, in the claims.
fn key_id(token: &str) -> Result<String, TokenError> {
    let header = jsonwebtoken::decode_header(token).map_err(|_| TokenError::Invalid)?;
    if header.alg != Algorithm::HS256 {
        return Err(TokenError::Invalid);
    }
    let claimed = jsonwebtoken::dangerous::insecure_decode_claims::<KeyIdClaim>(token);
    match (header.kid, claimed.map_err(|_| TokenError::Invalid)?.kid) {
        (Some(header), Some(claimed)) if header != claimed => Err(TokenError::Invalid),
        (Some(kid), _) | (None, Some(kid)) => Ok(kid),
        (None, None) => Err(TokenError::Invalid),
    }
}

#[derive(Deserialize)]
struct KeyIdClaim {
    #[serde(default)]
    kid: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct TokenClaims {
    name: String,
    #[serde(default)]
    grants: Vec<Grant>,
    sub: String,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    kid: Option<String>,
    /// Written into new tokens, but ignored when a token is parsed. Tokens from other libraries are therefore accepted
    /// with any `version`.
    #[serde(skip_deserializing)]
    version: String,
    exp: NumericDate,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    nbf: Option<NumericDate>,
}

/// An RFC 7519 time: seconds since the Unix epoch, possibly fractional. Conclave writes whole seconds, because gateways
/// of version 0.1.0 reject fractions.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(from = "f64")]
struct NumericDate(Timestamp);

impl From<f64> for NumericDate {
    fn from(seconds: f64) -> Self {
        // The cast saturates if the number is out of range.
        NumericDate(Timestamp((seconds * MS_PER_SECOND as f64) as u64))
    }
}

impl Serialize for NumericDate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(self.0.0.div_ceil(MS_PER_SECOND))
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Grant {
    name: String,
    #[serde(default)]
    scope: Value,
}

impl TokenClaims {
    fn checked(self, project: ProjectId, now: Timestamp) -> Result<Claims, TokenError> {
        let NumericDate(expires) = self.exp;
        if now >= expires {
            return Err(TokenError::Expired);
        }
        if self.nbf.is_some_and(|NumericDate(from)| now.plus_ms(NOT_BEFORE_LEEWAY_MS) < from) {
            return Err(TokenError::Invalid);
        }
        Ok(Claims {
            project,
            participant: self.name.parse().map_err(|_| TokenError::Invalid)?,
            role: role(self.only("role")?)?,
            rooms: accessible_rooms_from_grant(self.only("room")?)?,
            rights: rights(self.only("api")?)?,
            expires,
        })
    }

    /// Returns the grant with this name, if any. A token with two grants of the same name is invalid.
    fn only(&self, name: &str) -> Result<Option<&Grant>, TokenError> {
        let mut named = self.grants.iter().filter(|grant| grant.name == name);
        match (named.next(), named.next()) {
            (_, Some(_)) => Err(TokenError::Invalid),
            (grant, None) => Ok(grant),
        }
    }
}

fn accessible_rooms_from_grant(grant: Option<&Grant>) -> Result<AccessibleRooms, TokenError> {
    let Some(grant) = grant else { return Ok(AccessibleRooms::All) };
    let room = grant.scope.as_str().and_then(|room| room.parse().ok());
    room.map(AccessibleRooms::One).ok_or(TokenError::Invalid)
}

fn role(grant: Option<&Grant>) -> Result<Role, TokenError> {
    let Some(grant) = grant else { return Ok(Role::default()) };
    let role = grant.scope.as_str().and_then(|role| role.parse().ok());
    role.ok_or(TokenError::Invalid)
}

fn rights(grant: Option<&Grant>) -> Result<Rights, TokenError> {
    let Some(grant) = grant else { return Ok(Rights::default()) };
    let scope = ApiGrantJson::deserialize(&grant.scope).map_err(|_| TokenError::Invalid)?;
    scope.rights().ok_or(TokenError::Invalid)
}

#[cfg(test)]
mod tests;
