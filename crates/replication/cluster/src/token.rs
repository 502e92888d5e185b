//! The cluster token: the secret shared by the nodes of a cluster.
//!
//! The token is never sent or stored. Nodes send and store only HMAC proofs that are derived from the token. Each proof
//! is bound to one purpose, so it cannot be replayed for another.

mod keys;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

/// Allowed token length in bytes: long enough not to be guessed, short enough for a command-line flag.
const LENGTH: std::ops::RangeInclusive<usize> = 16..=1_024;

/// The token that a node is configured with, and during a change also the next token.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterToken {
    first: Arc<SingleToken>,
    next: Option<Arc<SingleToken>>,
}

/// One token, with the derived values that every request needs.
#[derive(PartialEq, Eq)]
pub(crate) struct SingleToken {
    bytes: Vec<u8>,
    fingerprint: [u8; 32],
    claims_mask: [u8; 32],
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the cluster token must have {min} to {max} bytes, this one has {length}", min = LENGTH.start(), max = LENGTH.end())]
pub struct TokenError {
    length: usize,
}

/// The purpose of a proof that a node knows the cluster token. A proof is valid only for its own purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Peer handshakes.
    Peer,
    /// Proof that is sent with calls to the metadata service.
    Meta,
    /// A host's response when another host asks for its identity. The HMAC proves that the responding host has the
    /// cluster token, and covers a nonce from the asking host.
    Probe,
    /// An HMAC that a host stores in its data folder. At its next start, the host uses the HMAC to check that the
    /// cluster token has not changed.
    Folder,
    /// Derivation of the root key, from which the cluster's other secrets are derived. The root key is never sent or
    /// stored.
    RootKey,
    /// Takes the place of `Folder` once the host has seen that the cluster changed to this token.
    ChangedFolder,
    /// Names a token in the cluster table.
    Fingerprint,
    /// Derivation of the key that signs claims after a change of the token.
    Claims,
    /// Encryption of a replaced root key.
    Seal,
}

impl ClusterToken {
    /// A new random token.
    pub fn random() -> Result<Self, getrandom::Error> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes)?;
        Ok(ClusterToken::new(hex::encode(bytes).into_bytes()))
    }

    /// Adds the token to which the cluster is changing.
    pub fn with_next(self, next: Option<ClusterToken>) -> ClusterToken {
        ClusterToken { next: next.map(|next| next.first).filter(|next| *next != self.first), first: self.first }
    }

    /// Returns the token to which the cluster is changing.
    pub fn next_token(&self) -> Option<ClusterToken> {
        self.next.clone().map(|first| ClusterToken { first, next: None })
    }

    /// Returns the value with which a node proves to its peers, in the transport's handshake, that it knows the cluster
    /// token: 32 bytes for each token that it holds.
    pub fn proof_for_peer_handshake(&self) -> Vec<u8> {
        self.held().flat_map(|token| token.proof(Purpose::Peer, &[])).collect()
    }

    /// Returns the proof of the first token.
    pub(crate) fn proof(&self, purpose: Purpose, parts: &[&[u8]]) -> [u8; 32] {
        self.first.proof(purpose, parts)
    }

    /// Verifies a proof of either token.
    pub(crate) fn is_valid_proof(&self, proof: &[u8], purpose: Purpose, parts: &[&[u8]]) -> bool {
        self.held().any(|token| token.is_valid_proof(proof, purpose, parts))
    }

    /// True if a data folder with this proof may be opened. The next token counts only after a change: a host whose two
    /// tokens are swapped would otherwise encrypt secrets with a key that no other host has.
    pub(crate) fn opens_folder(&self, proof: &[u8]) -> bool {
        self.first.is_valid_proof(proof, Purpose::Folder, &[])
            || self.is_valid_proof(proof, Purpose::ChangedFolder, &[])
    }

    pub(crate) fn held(&self) -> impl Iterator<Item = &SingleToken> {
        std::iter::once(&*self.first).chain(self.next.as_deref())
    }

    fn new(bytes: Vec<u8>) -> ClusterToken {
        let [fingerprint, claims_mask] = [Purpose::Fingerprint, Purpose::Claims]
            .map(|purpose| mac(&bytes, purpose, &[]).finalize().into_bytes().into());
        ClusterToken { first: Arc::new(SingleToken { bytes, fingerprint, claims_mask }), next: None }
    }
}

impl SingleToken {
    pub(crate) fn proof(&self, purpose: Purpose, parts: &[&[u8]]) -> [u8; 32] {
        mac(&self.bytes, purpose, parts).finalize().into_bytes().into()
    }

    /// Verifies a proof in constant time.
    pub(crate) fn is_valid_proof(&self, proof: &[u8], purpose: Purpose, parts: &[&[u8]]) -> bool {
        mac(&self.bytes, purpose, parts).verify_slice(proof).is_ok()
    }
}

fn mac(key: &[u8], purpose: Purpose, parts: &[&[u8]]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.update(match purpose {
        Purpose::Peer => b"conclave peer 1".as_slice(),
        Purpose::Meta => b"conclave meta 1",
        Purpose::Probe => b"conclave probe 1",
        Purpose::Folder => b"conclave folder 1",
        Purpose::RootKey => b"conclave root key 1",
        Purpose::ChangedFolder => b"conclave changed folder 1",
        Purpose::Fingerprint => b"conclave token fingerprint 1",
        Purpose::Claims => b"conclave claims key 1",
        Purpose::Seal => b"conclave sealed root key 1",
    });
    for part in parts {
        // Prefix each part with its length, so that ("ab", "c") and ("a", "bc") give different HMACs.
        mac.update(&(part.len() as u64).to_be_bytes());
        mac.update(part);
    }
    mac
}

impl FromStr for ClusterToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        if LENGTH.contains(&text.len()) {
            Ok(ClusterToken::new(text.into()))
        } else {
            Err(TokenError { length: text.len() })
        }
    }
}

impl fmt::Debug for ClusterToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterToken(…)")
    }
}

/// Hashes the list of initial hosts, so that hosts can check that they were given the same list. Order matters, because
/// a host's position in the list determines the id of its metadata replica.
pub(crate) fn hash_initial_host_list(hosts: &[String]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for host in hosts {
        hash.update((host.len() as u64).to_be_bytes());
        hash.update(host);
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_is_valid_only_for_the_same_token_purpose_and_data() {
        let token: ClusterToken = "sixteen bytes ok".parse().unwrap();
        let proof = token.proof(Purpose::Probe, &[b"ab", b"c"]);
        assert!(token.is_valid_proof(&proof, Purpose::Probe, &[b"ab", b"c"]));
        assert!(!token.is_valid_proof(&proof, Purpose::Probe, &[b"a", b"bc"]));
        assert!(!token.is_valid_proof(&proof, Purpose::Meta, &[b"ab", b"c"]));
        assert!(!token.is_valid_proof(&proof[..31], Purpose::Probe, &[b"ab", b"c"]));
        let other: ClusterToken = "another token 16".parse().unwrap();
        assert!(!other.is_valid_proof(&proof, Purpose::Probe, &[b"ab", b"c"]));
    }

    #[test]
    fn short_cluster_token_is_refused_and_debug_output_hides_the_token() {
        let refused = "short".parse::<ClusterToken>().unwrap_err();
        assert_eq!(refused.to_string(), "the cluster token must have 16 to 1024 bytes, this one has 5");
        assert!(!format!("{:?}", ClusterToken::random().unwrap()).contains('0'));
    }

    #[test]
    fn hosts_hash_depends_on_host_order() {
        let list = |hosts: &[&str]| hosts.iter().map(|host| host.to_string()).collect::<Vec<_>>();
        assert_ne!(hash_initial_host_list(&list(&["a:1", "b:1"])), hash_initial_host_list(&list(&["b:1", "a:1"])));
    }
}
