//! Signs the credentials with which an edge, a part of a gateway that serves another protocol, acts for its callers.
//!
//! Each gateway process makes up its own key, so such a credential is worthless at any other gateway and after a
//! restart. Hosts get ordinary claims, so they can be of any version.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use crate::seal;

const PREFIX: &str = "edge:";
const LABEL: &[u8] = b"conclave edge credential 1";

/// The secret that one gateway shares with its edges.
#[derive(Clone, PartialEq, Eq)]
pub struct EdgeKey([u8; 32]);

/// The content of an edge's credential. Does not implement `Debug`, because it may hold a caller's credential.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EdgeGrant {
    /// Every permission in the project's rooms, under a name that the edge vouches for.
    Owner { project: String, participant: String },
    /// Like `Owner`, on behalf of a token [issued for](crate::IssuedFor) `room`. It opens no later room of that name.
    OwnerForToken { project: String, participant: String, room: String, issued_ms: u64 },
    /// Like `Owner`, and also covers the system rooms and the outboxes.
    System { project: String, participant: String },
    /// The identity, expiry and revocation of `credential`, with `scopes` in place of its permissions.
    Caller { credential: String, scopes: Vec<String> },
    /// The same as `Caller`, but for `room` in place of the credential's rooms.
    CallerInRoom { credential: String, scopes: Vec<String>, room: String },
    /// No permission. It is refused as revoked if one of `makers` has ended what it made in the room with this name and
    /// uid. Both are empty for a thing of the whole project.
    Made { project: String, makers: Vec<String>, room: String, uid: String },
}

impl EdgeKey {
    pub fn new(random: [u8; 32]) -> EdgeKey {
        EdgeKey(random)
    }

    pub fn sign(&self, grant: &EdgeGrant) -> String {
        let body = serde_json::to_vec(grant).expect("a grant is plain JSON");
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(seal::seal(&self.0, LABEL, body)))
    }

    /// Returns the grant of a credential that this key has signed, and `None` for any other text.
    pub fn verify(&self, credential: &str) -> Option<EdgeGrant> {
        let sealed = URL_SAFE_NO_PAD.decode(credential.strip_prefix(PREFIX)?).ok()?;
        serde_json::from_slice(seal::open(&self.0, LABEL, &sealed)?).ok()
    }
}

impl fmt::Debug for EdgeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EdgeKey")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credential_verifies_only_whole_and_with_its_own_key() {
        let key = EdgeKey([1; 32]);
        let grant = EdgeGrant::Owner { project: "shop".into(), participant: "Zoë".into() };
        let credential = key.sign(&grant);
        assert!(key.verify(&credential) == Some(grant));
        assert!(EdgeKey([2; 32]).verify(&credential).is_none());
        assert!((0..credential.len()).all(|length| key.verify(&credential[..length]).is_none()));
    }
}
