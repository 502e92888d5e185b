//! Signs and verifies the signature of a file's URL. Its holder can read it, so it contains no secret.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use crate::delegation::Delegator;
use crate::tether::Tether;
use crate::{RootKey, seal};

/// The start of every signature, and of no other credential.
pub const PREFIX: &str = "file.";
const LABEL: &[u8] = b"conclave file url 1";
/// Signs the grants with a limit, so that a gateway which would ignore the limit refuses the URL.
const BOUNDED_LABEL: &[u8] = b"conclave bounded file url 1";

/// Longest time for which a URL works.
pub const MAX_TTL_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// The access that a signed URL gives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileGrant {
    pub project: String,
    pub participant: String,
    /// `rooms/{room}/files/{path}`.
    pub name: String,
    pub write: bool,
    pub expires_ms: u64,
    pub signer: Signer,
    /// Time of the signing.
    #[serde(default)]
    pub issued_ms: u64,
    /// Empty in the URLs of release 0.3.0.
    #[serde(default)]
    pub tethers: Vec<Tether>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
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

impl FileGrant {
    pub fn sign(&self, root: &RootKey) -> String {
        let is_once = self.tethers.iter().any(|tether| matches!(tether, Tether::Unspent { .. }));
        let label = if is_once || self.max_bytes.is_some() { BOUNDED_LABEL } else { LABEL };
        let body = serde_json::to_vec(self).expect("a grant is plain JSON");
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(seal::seal(root.signing_key(), label, body)))
    }

    /// Returns the grant of a signature of this cluster. The caller must check expiry and revocation.
    pub fn verify(signature: &str, root: &RootKey) -> Option<FileGrant> {
        let sealed = URL_SAFE_NO_PAD.decode(signature.strip_prefix(PREFIX)?).ok()?;
        let open = |key| seal::open(key, LABEL, &sealed).or_else(|| seal::open(key, BOUNDED_LABEL, &sealed));
        serde_json::from_slice(root.verifying_keys().find_map(open)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_verifies_only_whole_and_in_its_own_cluster() {
        let grant = FileGrant {
            issued_ms: 1,
            tethers: Vec::new(),
            max_bytes: None,
            project: "shop".into(),
            participant: "Zoë".into(),
            name: "rooms/a/files/b".into(),
            write: false,
            expires_ms: 7,
            signer: Signer::Token { kid: "k".into(), id: [3; 16], delegators: Vec::new() },
        };
        let root = RootKey::new([1; 32]);
        let signature = grant.sign(&root);
        assert_eq!(FileGrant::verify(&signature, &root), Some(grant));
        assert_eq!(FileGrant::verify(&signature, &RootKey::new([2; 32])), None);
        assert!((0..signature.len()).all(|length| FileGrant::verify(&signature[..length], &root).is_none()));
    }
}
