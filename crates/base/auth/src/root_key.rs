//! Derives the secrets behind API keys, room keys and operator tokens. Also encrypts the secret values that clients
//! store in rooms.
//!
//! All these secrets, and the encryption keys, are derived from one root key. Computing the root key requires the
//! cluster token, which is in a node's configuration and not in its data folder. A copy of a host's disk therefore
//! reveals none of the secrets.

use std::fmt;
use std::sync::Arc;

use chacha20poly1305::aead::{Aead, Payload};
use chacha20poly1305::{KeyInit, XChaCha20Poly1305};
use conclave_types::{EntryKey, ProjectId, RoomUid};

use crate::seal;

/// Length of the random nonce that [`RootKey::encrypt_secret`] needs.
pub const NONCE_BYTES: usize = 24;
/// First byte of an encrypted secret. It names the cipher and the layout: this byte, the nonce, the ciphertext.
const SECRET_FORMAT: u8 = 1;

/// The key from which a cluster derives all its other secrets. It has one generation for each cluster token that the
/// cluster has had. The current generation signs and encrypts; the others only verify and decrypt.
#[derive(Clone, PartialEq, Eq)]
pub struct RootKey {
    generations: Arc<[[u8; 32]]>,
    /// Signatures of earlier generations are refused.
    first_valid: usize,
    current: usize,
}

/// Identifies a secret by project, room and name. An encrypted value can be decrypted only with the same three values
/// that it was encrypted for.
#[derive(Debug, Clone, Copy)]
pub struct SecretIdentity<'a> {
    pub project: &'a ProjectId,
    pub room: RoomUid,
    pub name: &'a EntryKey,
}

impl RootKey {
    pub fn new(bytes: [u8; 32]) -> Self {
        RootKey { generations: Arc::new([bytes]), first_valid: 0, current: 0 }
    }

    /// Takes the keys of all generations, oldest first. `current` must be an index into them.
    pub fn of_generations(generations: Vec<[u8; 32]>, first_valid: usize, current: usize) -> Self {
        assert!(current < generations.len(), "the current generation has a key");
        RootKey { generations: generations.into(), first_valid, current }
    }

    /// Returns the number of the generation that signs.
    pub fn generation(&self) -> u32 {
        self.current as u32
    }

    /// Returns the key that signs as `generation` does. The caller must check whether that generation is revoked.
    pub fn at(&self, generation: u32) -> Option<RootKey> {
        let current = generation as usize;
        (current < self.generations.len()).then(|| RootKey { current, ..self.clone() })
    }

    pub(crate) fn signing_key(&self) -> &[u8; 32] {
        &self.generations[self.current]
    }

    pub(crate) fn verifying_keys(&self) -> impl Iterator<Item = &[u8; 32]> {
        self.generations.iter().skip(self.first_valid).rev()
    }

    /// Returns the secret of the signing key with this id, as hexadecimal text. Tokens are signed with the bytes of
    /// that text, without decoding it.
    pub fn signing_secret(&self, kid: &str) -> String {
        hex::encode(seal::tag(self.signing_key(), b"conclave signing key 1", kid.as_bytes()))
    }

    /// Checks in constant time that `secret` is the [signing secret](Self::signing_secret) of the key `kid`.
    pub fn is_signing_secret(&self, kid: &str, secret: &str) -> bool {
        let mut tag = [0; 32];
        hex::decode_to_slice(secret, &mut tag).is_ok()
            && seal::hmac_tag_has_prefix(self.signing_key(), b"conclave signing key 1", kid.as_bytes(), &tag)
    }

    /// Encrypts the stored answer to a request, which may contain a secret. `nonce` must be random.
    pub fn encrypt_receipt(&self, project: &ProjectId, id: &str, nonce: [u8; NONCE_BYTES], answer: &[u8]) -> Vec<u8> {
        self.encrypt(project, &receipt_identity(id), nonce, answer)
    }

    pub fn decrypt_receipt(&self, project: &ProjectId, id: &str, stored: &[u8]) -> Option<Vec<u8>> {
        self.decrypt(project, &receipt_identity(id), stored)
    }

    /// Encrypts the stored secret of the signing key `kid`. `nonce` must be random.
    pub fn encrypt_signing_key(&self, project: &ProjectId, kid: &str, nonce: [u8; NONCE_BYTES], key: &[u8]) -> Vec<u8> {
        self.encrypt(project, &signing_key_identity(kid), nonce, key)
    }

    pub fn decrypt_signing_key(&self, project: &ProjectId, kid: &str, stored: &[u8]) -> Option<Vec<u8>> {
        self.decrypt(project, &signing_key_identity(kid), stored)
    }

    /// Encrypts and authenticates a secret's value with the key of its project. `nonce` must be random.
    pub fn encrypt_secret(&self, place: SecretIdentity<'_>, nonce: [u8; NONCE_BYTES], value: &[u8]) -> Vec<u8> {
        self.encrypt(place.project, &place.to_bytes(), nonce, value)
    }

    fn encrypt(&self, project: &ProjectId, aad: &[u8], nonce: [u8; NONCE_BYTES], value: &[u8]) -> Vec<u8> {
        let payload = Payload { msg: value, aad };
        let encrypted = cipher(self.signing_key(), project).encrypt(&nonce.into(), payload);
        [&[SECRET_FORMAT], &nonce[..], &encrypted.expect("a secret is far below the cipher's limit")].concat()
    }

    /// Decrypts a secret. Returns `None` if the bytes were changed, or were encrypted for another cluster, project,
    /// room or secret name.
    pub fn decrypt_secret(&self, place: SecretIdentity<'_>, stored: &[u8]) -> Option<Vec<u8>> {
        self.decrypt(place.project, &place.to_bytes(), stored)
    }

    fn decrypt(&self, project: &ProjectId, aad: &[u8], stored: &[u8]) -> Option<Vec<u8>> {
        let (nonce, encrypted) = stored.strip_prefix(&[SECRET_FORMAT])?.split_first_chunk::<NONCE_BYTES>()?;
        let mut ciphers = self.generations.iter().rev().map(|key| cipher(key, project));
        ciphers.find_map(|cipher| cipher.decrypt(&(*nonce).into(), Payload { msg: encrypted, aad }).ok())
    }
}

/// The first bytes are no slot, so no secret has the same identity.
fn receipt_identity(id: &str) -> Vec<u8> {
    [b"receipt ", id.as_bytes()].concat()
}

fn signing_key_identity(kid: &str) -> Vec<u8> {
    [b"signing key ", kid.as_bytes()].concat()
}

fn cipher(root: &[u8; 32], project: &ProjectId) -> XChaCha20Poly1305 {
    XChaCha20Poly1305::new(&seal::tag(root, b"conclave project secrets 1", project.as_bytes()).into())
}

impl SecretIdentity<'_> {
    fn to_bytes(self) -> Vec<u8> {
        [&self.room.slot.0.to_be_bytes()[..], &self.room.number.0.to_be_bytes(), self.name.as_bytes()].concat()
    }
}

impl fmt::Debug for RootKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RootKey")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use conclave_types::{RoomNumber, Slot};

    use super::*;

    static ROOT: LazyLock<RootKey> = LazyLock::new(|| RootKey::new([1; 32]));
    const ROOM: RoomUid = RoomUid { slot: Slot(3), number: RoomNumber(4) };

    #[test]
    fn secret_decrypts_only_if_unmodified_and_with_the_same_project_room_name_and_root_key() {
        let (project, name) = ("acme".parse().unwrap(), "db/password".parse().unwrap());
        let place = SecretIdentity { project: &project, room: ROOM, name: &name };
        let stored = ROOT.encrypt_secret(place, [2; NONCE_BYTES], b"hunter2");
        assert_eq!(ROOT.decrypt_secret(place, &stored).unwrap(), b"hunter2");
        assert!(!stored.windows(7).any(|part| part == b"hunter2"));

        let (other_project, other_name) = ("other".parse().unwrap(), "db/user".parse().unwrap());
        let other_room = RoomUid { number: RoomNumber(5), ..ROOM };
        for other in [
            SecretIdentity { project: &other_project, ..place },
            SecretIdentity { room: other_room, ..place },
            SecretIdentity { name: &other_name, ..place },
        ] {
            assert_eq!(ROOT.decrypt_secret(other, &stored), None, "{other:?}");
        }
        assert_eq!(RootKey::new([9; 32]).decrypt_secret(place, &stored), None);
        for position in 0..stored.len() {
            let mut changed = stored.clone();
            changed[position] ^= 1;
            assert_eq!(ROOT.decrypt_secret(place, &changed), None, "byte {position}");
            assert_eq!(ROOT.decrypt_secret(place, &stored[..position]), None, "{position} bytes");
        }
    }

    /// Users keep the signing secrets that were derived for them, so the derivation must never change. The expected
    /// value was computed with Python's `hmac` module.
    #[test]
    fn derived_signing_secret_never_changes_and_a_truncated_secret_is_refused() {
        let secret = ROOT.signing_secret("a");
        assert_eq!(secret, "90310e04f8c243ceebe0ad952a4b910559bfbb95bd880848601827e84d589f35");
        assert!(ROOT.is_signing_secret("a", &secret));
        for (kid, secret) in [("b", &secret[..]), ("a", &secret[..62]), ("a", "")] {
            assert!(!ROOT.is_signing_secret(kid, secret), "{kid} {secret}");
        }
    }
}
