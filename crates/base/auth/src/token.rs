//! Creates and verifies participant tokens: JWTs signed with HS256 by a project key.
//!
//! The claims follow the token format of the MeshAgent product: `name` (participant), `sub` (project), `kid` (key),
//! `grants`, `version`. Conclave also requires `exp`, unless the key's [`KeyKind`] is MeshAgent's or the operator's.
//! The grants are:
//! - `room`: limits the token to one room.
//! - `room_prefix`: limits it to the rooms whose names start so. Without either, it covers every room of the project.
//! - `role`: sets the participant's role. The default is `user`.
//! - `api`: lists the permissions. Without it, the token has no permissions.
//! - `scopes`: lists the permissions by their names, in place of `api`.
//!
//! Other grants are ignored beside a `room` grant. Without one they are refused, because they may be meant as a limit.

mod check;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use conclave_types::{ParticipantName, ProjectId, Timestamp};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::claims::{AccessibleRooms, Claims, NEVER, Rights, Role};

use crate::issued_for::{self, IssuedFor};
use crate::scope::ApiGrantJson;
pub use check::expand_scopes;

/// Maximum token size. A client sends its token with every call, so the token must fit in an HTTP header.
pub const MAX_TOKEN_BYTES: usize = 8 << 10;

const MS_PER_SECOND: u64 = 1_000;

/// A key that signs tokens of one project.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenKey {
    pub kid: String,
    pub project: ProjectId,
    /// The signing secret: at least 32 random bytes.
    pub secret: Arc<[u8]>,
}

impl TokenKey {
    /// Signs a JWT. Does not check the claims.
    pub fn sign(&self, claims: &Value) -> String {
        let header = Header { kid: Some(self.kid.clone()), ..Header::new(Algorithm::HS256) };
        sign_with(&self.secret, &header, claims)
    }
}

/// An empty secret signs nothing, and gives an empty token, which every gateway refuses.
pub(crate) fn sign_with(secret: &[u8], header: &Header, claims: &impl Serialize) -> String {
    EncodingKey::from_secret(secret).and_then(|key| jsonwebtoken::encode(header, claims, &key)).unwrap_or_default()
}

impl fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenKey").field("kid", &self.kid).field("project", &self.project).finish_non_exhaustive()
    }
}

/// The origin of a signing key. Tokens are validated by slightly different rules for each origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyKind {
    /// The key that a cluster is created with.
    BuiltIn,
    /// An API key. Its tokens may name the project by its UUID.
    ApiKey,
    /// The key with which Conclave signs for operators and services. It follows the rules of `MeshAgent`, except that
    /// it reads sections like `ApiKey`.
    Operator,
    /// An API key for the libraries of the product MeshAgent. Tokens signed with it follow the same rules as for
    /// `ApiKey`, but may omit `exp`. The `admin` section that those libraries write grants nothing. Only under this kind
    /// of key does a section that names one right always grant the others.
    MeshAgent,
}

impl KeyKind {
    fn signs_for_meshagent(self) -> bool {
        matches!(self, KeyKind::Operator | KeyKind::MeshAgent)
    }
}

/// Identifies a JWT in a list of revoked tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TokenId(pub [u8; 16]);

impl TokenId {
    /// Hashes the signed part of a token. The signature is left out, because for some algorithms a holder can turn a
    /// valid signature into a different valid one.
    pub fn of(token: &str) -> TokenId {
        let hash = Sha256::digest(token.rsplit_once('.').map_or(token, |(signed, _)| signed));
        TokenId(std::array::from_fn(|index| hash[index]))
    }
}

impl fmt::Display for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// The fields of a JWT that say how to verify it. The signature is not checked yet, so the fields cannot be trusted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unverified {
    /// The id of the signing key if the token claims to be a participant token; `None` for any other JWT.
    pub kid: Option<String>,
    pub subject: Option<String>,
    pub expires: Timestamp,
}

impl Unverified {
    /// Reads a JWT without verifying it. Returns `None` if the text is not a JWT.
    pub fn read(token: &str) -> Option<Unverified> {
        let claims = jsonwebtoken::dangerous::insecure_decode_claims::<Value>(token).ok()?;
        Some(Unverified {
            kid: key_id(token).ok(),
            subject: claims["sub"].as_str().map(str::to_owned),
            expires: claims["exp"].as_f64().map_or(NEVER, |seconds| NumericDate::from(seconds).0),
        })
    }
}

/// Returns all claims of a JWT without verifying it, or null if the text is no JWT.
pub fn unverified_claims(token: &str) -> Value {
    jsonwebtoken::dangerous::insecure_decode_claims(token).unwrap_or_default()
}

/// Looks up signing keys by id.
pub trait KeyLookup {
    fn key(&self, kid: &str) -> Option<TokenKey>;

    /// Returns the kind of the key with this id.
    fn kind(&self, _kid: &str) -> KeyKind {
        KeyKind::BuiltIn
    }

    /// Returns the name of this cluster, as expected in the `aud` (audience) claim of tokens. A token whose `aud` does
    /// not contain this name is refused. A token without `aud` is accepted. The default is `None`, which means that
    /// `aud` is ignored.
    fn audience(&self) -> Option<&str> {
        None
    }
}

/// The contents of a token to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTokenContents {
    pub participant: ParticipantName,
    pub role: Role,
    pub rooms: AccessibleRooms,
    pub rights: Rights,
    /// Time until the token expires, rounded up to a whole second.
    pub lifetime: Duration,
}

/// The reason why a token was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("no token")]
    Missing,
    /// The token is malformed, or is not signed by a known key.
    #[error("the token is not one of this cluster")]
    Invalid,
    /// The signature is valid, but the token has expired.
    #[error("the token has expired")]
    Expired,
    /// The signature is valid, but a known section of the `api` grant has an unknown field.
    #[error("the token has the unknown field {field:?}: correct or remove it; the allowed fields are {allowed:?}")]
    UnknownField { field: String, allowed: &'static [&'static str] },
    /// The signature is valid, but the token has an unknown grant and no `room` grant.
    #[error("the token has the unknown grant {0:?}: name it room, role or api, remove it, or add a room grant")]
    UnknownGrant(String),
    /// The signature is valid, but a claim or a grant is not.
    #[error("the token's `{claim}` {rule}")]
    BadClaim { claim: String, rule: String },
}

impl From<TokenError> for ApiError {
    fn from(error: TokenError) -> ApiError {
        match error {
            TokenError::Missing => ApiError::token_missing(),
            TokenError::Invalid => ApiError::token_invalid(),
            TokenError::Expired => ApiError::token_expired(),
            TokenError::UnknownField { .. } | TokenError::UnknownGrant(_) | TokenError::BadClaim { .. } => {
                ApiError::new(ErrorReason::TokenInvalid, error.to_string())
            }
        }
    }
}

/// Creates a signed token. `now` is the current wall-clock time.
pub fn mint(key: &TokenKey, spec: &NewTokenContents, now: Timestamp) -> String {
    let mut grants = Vec::new();
    match &spec.rooms {
        AccessibleRooms::One(room) => grants.push(Grant { name: "room".into(), scope: room.as_str().into() }),
        AccessibleRooms::Matching { prefix, .. } if !prefix.is_empty() => {
            grants.push(Grant { name: "room_prefix".into(), scope: prefix.as_str().into() })
        }
        _ => {}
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
        jti: now.0.to_string(),
        exp: Some(NumericDate(now.plus_ms(lifetime_ms))),
        nbf: None,
    };
    let header = Header { kid: Some(key.kid.clone()), ..Header::new(Algorithm::HS256) };
    sign_with(&key.secret, &header, &claims)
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
    let secret = DecodingKey::from_secret(&key.secret).map_err(|_| TokenError::Invalid)?;
    let token =
        jsonwebtoken::decode::<Value>(token, &secret, &validation(keys.audience())).map_err(|_| TokenError::Invalid)?;
    let kind = keys.kind(&key.kid);
    // A token with unknown critical header extensions must be rejected (RFC 7515, 4.1.11).
    if token.header.crit.is_some() {
        return Err(TokenError::Invalid);
    }
    let time = issued_for::time_of_token(&token.claims, now);
    let parsed = TokenClaims::parse(token.claims)?;
    // MeshAgent's SDKs sign no time, and their tokens open every room that has the name.
    let ends_with_room = time.is_some() || !parsed.is_of_meshagent(kind);
    let claims = parsed.checked(kind, key.project, now)?;
    Ok(Claims { issued_for: IssuedFor::of(&claims.rooms, time).filter(|_| ends_with_room), ..claims })
}

/// Configures the JWT library to check only signature, algorithm and audience. The library's checks of `exp` and `nbf`
/// are turned off, because they read the system clock. This module checks both claims against the time that the caller
/// passes in.
fn validation(audience: Option<&str>) -> Validation {
    let mut validation = Validation::new(Algorithm::HS256);
    validation.validate_exp = false;
    validation.validate_nbf = false;
    validation.required_spec_claims.clear();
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
    /// Tokens from other libraries are accepted with any `version`, also one that is no text.
    #[serde(skip_deserializing)]
    version: String,
    /// The time of creation in milliseconds, which tells apart tokens that are created in the same second. Without it,
    /// the replacement for a just-revoked token could be identical to that token, and so be revoked too. Ignored when a
    /// token is parsed.
    #[serde(skip_deserializing)]
    jti: String,
    #[serde(default)]
    exp: Option<NumericDate>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    nbf: Option<NumericDate>,
}

/// An RFC 7519 time: seconds since the Unix epoch, possibly fractional. Conclave writes whole seconds.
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

/// Returns the start of a name, for an error message that must fit in an HTTP header.
pub(crate) fn shortened(name: &str) -> String {
    name.chars().take(64).collect()
}

#[cfg(test)]
mod tests;
