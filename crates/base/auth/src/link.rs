//! The part that all signed URLs have in common. A URL's holder can read its signature, so that contains no secret.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::delegation::Delegator;
use crate::tether::Tether;
use crate::{RootKey, seal};

/// The caller that signed a URL, and the conditions that end the URL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub project: String,
    pub participant: String,
    pub expires_ms: u64,
    pub signer: Signer,
    /// Time of the signing.
    #[serde(default)]
    pub issued_ms: u64,
    /// Empty in the URLs of release 0.3.0.
    #[serde(default)]
    pub tethers: Vec<Tether>,
}

/// Identifies the credential that asked for the URL, so that revoking it also ends the URL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signer {
    Token {
        kid: String,
        id: [u8; 16],
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        delegators: Vec<Delegator>,
    },
    ApiKey {
        kid: String,
    },
    /// `settings` is a checksum of the identity provider's settings.
    ProviderToken {
        provider: String,
        settings: u32,
        id: [u8; 16],
    },
    RoomKey {
        room_uid: String,
        number: u32,
    },
    Edge,
}

/// Returns a grant with its tag, as text for a URL.
pub(crate) fn sign(root: &RootKey, label: &'static [u8], grant: &impl Serialize) -> String {
    let body = serde_json::to_vec(grant).expect("a grant is plain JSON");
    URL_SAFE_NO_PAD.encode(seal::seal(root.signing_key(), label, body))
}

/// Returns the grant if this cluster has signed the text with this label.
pub(crate) fn verify<Grant: DeserializeOwned>(root: &RootKey, label: &'static [u8], text: &str) -> Option<Grant> {
    let sealed = URL_SAFE_NO_PAD.decode(text).ok()?;
    serde_json::from_slice(root.verifying_keys().find_map(|key| seal::open(key, label, &sealed))?).ok()
}
