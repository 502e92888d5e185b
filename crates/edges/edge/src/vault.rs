//! Keeps the credentials behind logins, as records of a project that expire.
//!
//! A record's name and its encryption key are two hashes of a secret that only the client has. The stored data thus
//! reveals no credential, and any gateway can serve any login.

use std::marker::PhantomData;
use std::time::Duration;

use chacha20poly1305::aead::Aead;
use chacha20poly1305::{KeyInit, XChaCha20Poly1305};
use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason::{NotYetAvailable, ProjectNotFound};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use tonic::Status;

use crate::{Edge, Room, Transaction, to_json};

const NONCE_BYTES: usize = 24;

/// The place of one record, which may be empty.
pub struct Slot<T> {
    room: Room,
    key: String,
    cipher: XChaCha20Poly1305,
    contents: PhantomData<fn() -> T>,
}

/// Returns 48 random digits.
pub fn new_secret() -> Result<String, ClientError> {
    random().map(hex::encode)
}

impl<T: Serialize + DeserializeOwned> Slot<T> {
    /// Logins have their own room, so that they cannot use up the space of other records.
    pub fn new(edge: &Edge, project: &str, secret: &str) -> Self {
        let key = hex::encode(hash("conclave login name 1", secret));
        Slot { room: edge.project_room(project, "logins"), key, cipher: cipher_of(secret), contents: PhantomData }
    }

    /// Returns the contents and their revision.
    pub async fn read(&self) -> Result<Option<(T, u64)>, ClientError> {
        let stored = match Box::pin(self.room.get::<String>(&self.key)).await {
            Err(ClientError { reason: Some(NotYetAvailable | ProjectNotFound), .. }) => None,
            read => read?,
        };
        Ok(stored.and_then(|stored| Some((decrypt(&self.cipher, &stored.value)?, stored.revision))))
    }

    /// Removes the contents and returns them. Of several callers, only one gets them.
    pub async fn take(&self) -> Result<Option<T>, ClientError> {
        while let Some((contents, revision)) = self.read().await? {
            let mut transaction = Transaction::default();
            transaction.require(&self.key, revision);
            transaction.delete(&self.key);
            if Box::pin(transaction.commit(&self.room)).await?.is_some() {
                return Ok(Some(contents));
            }
        }
        Ok(None)
    }

    pub async fn write(&self, contents: &T, ttl: Duration) -> Result<(), ClientError> {
        self.commit(Transaction::default(), contents, ttl).await
    }

    /// Writes nothing if the record has changed or was taken since it had this revision.
    pub async fn replace(&self, revision: u64, contents: &T, ttl: Duration) -> Result<(), ClientError> {
        let mut transaction = Transaction::default();
        transaction.require(&self.key, revision);
        self.commit(transaction, contents, ttl).await
    }

    async fn commit(&self, mut transaction: Transaction, contents: &T, ttl: Duration) -> Result<(), ClientError> {
        transaction.put_with_ttl(&self.key, &encrypt(&self.cipher, contents)?, ttl);
        Box::pin(transaction.commit(&self.room)).await.map(drop)
    }
}

fn cipher_of(secret: &str) -> XChaCha20Poly1305 {
    XChaCha20Poly1305::new(&hash("conclave login key 1", secret).into())
}

fn hash(purpose: &str, secret: &str) -> [u8; 32] {
    Sha256::new().chain_update(purpose).chain_update(secret).finalize().into()
}

fn encrypt(cipher: &XChaCha20Poly1305, contents: &impl Serialize) -> Result<String, ClientError> {
    let nonce = random()?;
    let encrypted = cipher.encrypt(&nonce.into(), to_json(contents).as_slice());
    let encrypted = encrypted.map_err(|_| Status::internal("the login cannot be encrypted"))?;
    Ok(hex::encode([&nonce[..], &encrypted[..]].concat()))
}

fn decrypt<T: DeserializeOwned>(cipher: &XChaCha20Poly1305, stored: &str) -> Option<T> {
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
        let stored = encrypt(&cipher_of("one"), &"ma-key").unwrap();
        assert!(!stored.contains(&hex::encode("ma-key")));
        assert_eq!(decrypt::<String>(&cipher_of("one"), &stored).unwrap(), "ma-key");
        assert!(decrypt::<String>(&cipher_of("two"), &stored).is_none());
        assert!(decrypt::<String>(&cipher_of("one"), &stored[..20]).is_none());
    }
}
