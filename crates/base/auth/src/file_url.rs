//! Signs and verifies the signature of a file's URL.

use serde::{Deserialize, Serialize};

use crate::RootKey;
use crate::link::{self, Link};
use crate::tether::Tether;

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
    #[serde(flatten)]
    pub link: Link,
    /// `rooms/{room}/files/{path}`.
    pub name: String,
    pub write: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
}

impl FileGrant {
    pub fn sign(&self, root: &RootKey) -> String {
        let is_once = self.link.tethers.iter().any(|tether| matches!(tether, Tether::Unspent { .. }));
        let label = if is_once || self.max_bytes.is_some() { BOUNDED_LABEL } else { LABEL };
        format!("{PREFIX}{}", link::sign(root, label, self))
    }

    /// Returns the grant of a signature of this cluster. The caller must check expiry and revocation.
    pub fn verify(signature: &str, root: &RootKey) -> Option<FileGrant> {
        let text = signature.strip_prefix(PREFIX)?;
        link::verify(root, LABEL, text).or_else(|| link::verify(root, BOUNDED_LABEL, text))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn signature_verifies_only_whole_and_in_its_own_cluster() {
        // These are the fields of release 0.4.0, whose URLs must keep working.
        let fields = json!({
            "project": "shop", "participant": "Zoë", "name": "rooms/a/files/b", "write": false, "expires_ms": 7,
            "signer": {"Token": {"kid": "k", "id": vec![3; 16]}}, "issued_ms": 1,
            "tethers": [{"room": {"room": "a", "uid": "1"}}],
        });
        let grant = FileGrant::deserialize(&fields).unwrap();
        assert_eq!(json!(grant), fields);
        let root = RootKey::new([1; 32]);
        let signature = grant.sign(&root);
        assert_eq!(FileGrant::verify(&signature, &root), Some(grant));
        assert_eq!(FileGrant::verify(&signature, &RootKey::new([2; 32])), None);
        assert!((0..signature.len()).all(|length| FileGrant::verify(&signature[..length], &root).is_none()));
    }
}
