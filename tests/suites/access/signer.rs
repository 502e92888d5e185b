//! Signs participant tokens as a user's own server does: with an API key and a JWT library, and no code of Conclave.

use anyhow::{Context, Result};
use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role, TokenKey};
use jsonwebtoken::{EncodingKey, Header};
use serde_json::{Value, json};

use crate::access::fixture::{AUDIENCE, PROJECT_ID, now};

pub const HOUR_SECONDS: u64 = 3_600;

/// The parts of an API key that signing needs.
#[derive(Clone)]
pub struct Signer {
    pub key_id: String,
    pub secret: String,
}

impl Signer {
    /// Splits a key of the form `ck_{key_id}_{secret}`.
    pub fn from_key(key: &str) -> Result<Signer> {
        let (key_id, secret) =
            key.strip_prefix("ck_").and_then(|rest| rest.split_once('_')).context("not a ck_ key")?;
        Ok(Signer { key_id: key_id.to_owned(), secret: secret.to_owned() })
    }

    /// Signs a token for `ada` with the scope `admin`. `changes` replaces claims, and removes those that are null.
    pub fn sign(&self, changes: Value) -> Result<String> {
        let mut claims = json!({
            "name": "ada",
            "sub": PROJECT_ID,
            "aud": AUDIENCE,
            "exp": now()?.0 / 1_000 + HOUR_SECONDS,
            "grants": [{"name": "api", "scope": {"admin": {}}}],
        });
        let object = claims.as_object_mut().context("claims are an object")?;
        object.extend(changes.as_object().context("changes must be an object")?.clone());
        object.retain(|_, value| !value.is_null());
        let header = Header { kid: Some(self.key_id.clone()), ..Header::default() };
        Ok(jsonwebtoken::encode(&header, &claims, &EncodingKey::from_secret(self.secret.as_bytes())?)?)
    }

    /// Signs a token with these scopes for the test participant `ada`. Unlike [`Signer::sign`], uses Conclave's own
    /// code to encode the token's permissions.
    pub fn sign_with_scopes(&self, rooms: AccessibleRooms, scopes: &[&str]) -> Result<String> {
        let (kid, secret) = (self.key_id.clone(), self.secret.as_bytes().into());
        let key = TokenKey { kid, project: PROJECT_ID.parse()?, secret };
        let rights = Rights::from_scopes(scopes)?;
        let lifetime = std::time::Duration::from_secs(HOUR_SECONDS);
        let spec = NewTokenContents { participant: "ada".parse()?, role: Role::User, rooms, rights, lifetime };
        Ok(conclave_auth::mint(&key, &spec, now()?))
    }
}
