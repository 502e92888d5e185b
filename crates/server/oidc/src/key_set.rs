//! Parses a provider's public keys (a JWKS, RFC 7517) and checks signatures with them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm::{self, ES256, ES384, EdDSA, PS256, PS384, PS512, RS256, RS384, RS512};
use jsonwebtoken::DecodingKey;
use serde::Deserialize;
use serde_json::Value;

use crate::token::UnverifiedToken;

/// Maximum number of signing keys kept for one provider.
const MAX_KEYS: usize = 100;
/// Maximum number of keys tried for one token. Bounds the work that a forged token without `kid` causes.
const MAX_KEYS_TRIED: usize = 8;
/// RFC 7518, 3.3 requires RSA keys of at least 2048 bits.
const MIN_RSA_MODULUS_BYTES: usize = 256;
const ED25519_KEY_BYTES: usize = 32;

/// The usable signing keys of one provider.
#[derive(Debug)]
pub struct KeySet(Vec<PublicKey>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureCheck {
    Valid,
    /// The set has the key that the token names, and the signature is not from that key.
    Invalid,
    /// The token names none of the known keys, and none of them matches its signature. The identity provider may have
    /// added the signing key after the key set was fetched.
    UnknownKey,
}

/// The JSON document at a provider's `jwks_uri`.
#[derive(Debug, Deserialize)]
pub struct KeySetJson {
    keys: Vec<Value>,
}

impl From<KeySetJson> for KeySet {
    /// Skips encryption keys, malformed keys and keys of unknown types, as section 5 of RFC 7517 recommends.
    fn from(json: KeySetJson) -> KeySet {
        let keys = json
            .keys
            .into_iter()
            .filter_map(|key| serde_json::from_value::<KeyJson>(key).ok()?.into_signature_verification_key());
        KeySet(keys.take(MAX_KEYS).collect())
    }
}

impl KeySet {
    /// Parses the setting `jwks`. The error is the rule that the text breaks.
    pub fn from_setting(text: &str) -> Result<KeySet, &'static str> {
        let json: KeySetJson =
            serde_json::from_str(text).map_err(|_| "must be a JSON object with a list named keys")?;
        if json.keys.iter().any(|key| key.get("d").is_some() || key.get("k").is_some()) {
            return Err("must hold only public keys: remove the private and symmetric keys");
        }
        let keys = KeySet::from(json);
        if keys.0.iter().all(|key| key.algorithms.is_empty()) {
            return Err("must hold a signing key: RSA of at least 2048 bits, P-256, P-384 or Ed25519");
        }
        Ok(keys)
    }

    pub fn check_signature(&self, token: &UnverifiedToken<'_>) -> SignatureCheck {
        let mut candidates = self.0.iter().filter(|key| key.fits(token)).take(MAX_KEYS_TRIED);
        if candidates.any(|key| key.verifies_signature_of_token(token)) {
            SignatureCheck::Valid
        } else if token.key_id.is_some() && self.0.iter().any(|key| key.id == token.key_id) {
            SignatureCheck::Invalid
        } else {
            SignatureCheck::UnknownKey
        }
    }
}

#[derive(Debug)]
struct PublicKey {
    id: Option<String>,
    /// The algorithms that both the key's type and the key's `alg` allow.
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

impl PublicKey {
    fn fits(&self, token: &UnverifiedToken<'_>) -> bool {
        self.algorithms.contains(&token.algorithm) && (token.key_id.is_none() || token.key_id == self.id)
    }

    fn verifies_signature_of_token(&self, token: &UnverifiedToken<'_>) -> bool {
        jsonwebtoken::crypto::verify(token.signature, token.signed_part.as_bytes(), &self.key, token.algorithm)
            .unwrap_or(false)
    }
}

/// One key of a JWKS, with the field names of RFC 7517 and RFC 7518.
#[derive(Deserialize)]
struct KeyJson {
    kty: String,
    kid: Option<String>,
    r#use: Option<String>,
    key_ops: Option<Vec<String>>,
    alg: Option<String>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

impl KeyJson {
    fn into_signature_verification_key(self) -> Option<PublicKey> {
        let is_for_signatures = self.r#use.as_deref().is_none_or(|usage| usage == "sig")
            && self.key_ops.as_ref().is_none_or(|operations| operations.iter().any(|name| name == "verify"));
        if !is_for_signatures {
            return None;
        }
        let (key, mut algorithms) = self.decode()?;
        if let Some(name) = &self.alg {
            let only: Algorithm = name.parse().ok()?;
            algorithms.retain(|algorithm| *algorithm == only);
        }
        Some(PublicKey { id: self.kid, algorithms, key })
    }

    /// Returns the decoded key and the signature algorithms that its key type supports.
    fn decode(&self) -> Option<(DecodingKey, Vec<Algorithm>)> {
        let bytes = |field: &Option<String>| URL_SAFE_NO_PAD.decode(field.as_deref()?.trim_end_matches('=')).ok();
        let curve_point = || DecodingKey::from_ec_components(self.x.as_deref()?, self.y.as_deref()?).ok();
        match (self.kty.as_str(), self.crv.as_deref()) {
            ("RSA", _) => {
                let modulus = bytes(&self.n).filter(|modulus| modulus.len() >= MIN_RSA_MODULUS_BYTES)?;
                let key = DecodingKey::from_rsa_raw_components(&modulus, &bytes(&self.e)?);
                Some((key, vec![RS256, RS384, RS512, PS256, PS384, PS512]))
            }
            ("EC", Some("P-256")) => Some((curve_point()?, vec![ES256])),
            ("EC", Some("P-384")) => Some((curve_point()?, vec![ES384])),
            ("OKP", Some("Ed25519")) => {
                // Check the length here, because the JWT library panics on an Ed25519 key that is too short.
                let key = bytes(&self.x).filter(|key| key.len() == ED25519_KEY_BYTES)?;
                Some((DecodingKey::from_ed_der(&key), vec![EdDSA]))
            }
            _ => None,
        }
    }
}
