//! Keeps API keys for logins, as records of a project that expire.
//!
//! A record's name and its encryption key are two hashes of a secret that only the client has. The stored data thus
//! reveals no API key, and any gateway can serve any login.

use std::time::Duration;

use chacha20poly1305::aead::Aead;
use chacha20poly1305::{KeyInit, XChaCha20Poly1305};
use conclave_client::ClientError;
use conclave_edge::{Edge, Transaction, to_json};
use conclave_types::ProjectId;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tonic::Status;

use crate::records::Records;

const NONCE_BYTES: usize = 24;

/// The kinds of tickets. A ticket's text is the kind's prefix, the project, `_` and 48 random digits.
#[derive(Clone, Copy)]
pub enum Ticket {
    Code,
    Access,
    Refresh,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Contents {
    pub key: String,
    /// The parameters of the authorization request.
    pub client_id: String,
    pub redirect_uri: String,
    pub code_challenge: String,
}

/// The place of one record, which may be empty.
pub struct Slot {
    records: Records,
    key: String,
    cipher: XChaCha20Poly1305,
}

impl Ticket {
    pub fn lifetime(self) -> Duration {
        Duration::from_secs(match self {
            Ticket::Code => 300,
            Ticket::Access => 8 * 3_600,
            Ticket::Refresh => 30 * 86_400,
        })
    }

    /// Stores `contents`, and returns the new ticket that opens them.
    pub async fn issue(self, edge: &Edge, project: &str, contents: &Contents) -> Result<String, ClientError> {
        let text = format!("{}{project}_{}", self.prefix(), hex::encode(random()?));
        Slot::new(edge, project, &text).write(contents, self.lifetime()).await?;
        Ok(text)
    }

    /// Returns the slot of a ticket, or `None` if `text` is no ticket of this kind.
    pub fn slot(self, edge: &Edge, text: &str) -> Option<Slot> {
        let (project, _) = text.strip_prefix(self.prefix())?.split_once('_')?;
        project.parse::<ProjectId>().is_ok().then(|| Slot::new(edge, project, text))
    }

    fn prefix(self) -> &'static str {
        match self {
            Ticket::Code => "code.",
            Ticket::Access => "login.",
            Ticket::Refresh => "refresh.",
        }
    }
}

impl Slot {
    pub fn new(edge: &Edge, project: &str, secret: &str) -> Slot {
        let key = hex::encode(hash("conclave login name 1", secret));
        Slot { records: Records::of_logins(edge, project), key, cipher: cipher_of(secret) }
    }

    /// Returns the contents and their revision.
    pub async fn read(&self) -> Result<Option<(Contents, u64)>, ClientError> {
        let stored = self.records.get::<String>(&self.key).await?;
        Ok(stored.and_then(|stored| Some((decrypt(&self.cipher, &stored.value)?, stored.revision))))
    }

    /// Removes the contents and returns them. Of several callers, only one gets them.
    pub async fn take(&self) -> Result<Option<Contents>, ClientError> {
        let Some((contents, revision)) = self.read().await? else { return Ok(None) };
        Ok(self.records.delete(&self.key, revision).await?.then_some(contents))
    }

    pub async fn write(&self, contents: &Contents, ttl: Duration) -> Result<(), ClientError> {
        let mut transaction = Transaction::default();
        transaction.put_with_ttl(&self.key, &encrypt(&self.cipher, contents)?, ttl);
        self.records.commit(transaction).await.map(drop)
    }
}

fn cipher_of(secret: &str) -> XChaCha20Poly1305 {
    XChaCha20Poly1305::new(&hash("conclave login key 1", secret).into())
}

fn hash(purpose: &str, secret: &str) -> [u8; 32] {
    Sha256::new().chain_update(purpose).chain_update(secret).finalize().into()
}

fn encrypt(cipher: &XChaCha20Poly1305, contents: &Contents) -> Result<String, ClientError> {
    let nonce = random()?;
    let encrypted = cipher.encrypt(&nonce.into(), to_json(contents).as_slice());
    let encrypted = encrypted.map_err(|_| Status::internal("the login cannot be encrypted"))?;
    Ok(hex::encode([&nonce[..], &encrypted[..]].concat()))
}

fn decrypt(cipher: &XChaCha20Poly1305, stored: &str) -> Option<Contents> {
    let bytes = hex::decode(stored).ok()?;
    let (nonce, encrypted) = bytes.split_first_chunk::<NONCE_BYTES>()?;
    serde_json::from_slice(&cipher.decrypt(&(*nonce).into(), encrypted).ok()?).ok()
}

fn random() -> Result<[u8; NONCE_BYTES], ClientError> {
    let mut bytes = [0; NONCE_BYTES];
    getrandom::fill(&mut bytes).map_err(|_| Status::internal("the system gives no random numbers"))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_opens_only_with_its_ticket() {
        let stored = encrypt(&cipher_of("one"), &Contents { key: "ma-key".into(), ..Default::default() }).unwrap();
        assert!(!stored.contains(&hex::encode("ma-key")));
        assert_eq!(decrypt(&cipher_of("one"), &stored).unwrap().key, "ma-key");
        assert!(decrypt(&cipher_of("two"), &stored).is_none());
        assert!(decrypt(&cipher_of("one"), &stored[..20]).is_none());
    }
}
