//! Stores participants' secrets as secrets of the room. Names and values are a data format that must survive upgrades.
//!
//! - The name is `meshagent/OWNER/DELEGATE/ID`, where `DELEGATE` may be empty. Only the id can contain a slash.
//! - The value is [`LABEL_PREFIX`], the [`Label`] as JSON, a newline, and the bytes. Any other value is taken whole.

use bytes::Bytes;
use conclave_edge::{Actor, to_json};
use conclave_proto::v1::{DeleteSecretRequest, ErrorReason, GetSecretRequest, ListSecretsRequest, PutSecretRequest};
use conclave_types::ParticipantName;
use conclave_types::limits::MAX_SECRET_BYTES;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result};
use crate::toolkits::item::BINARY;

const LABEL_PREFIX: &[u8] = b"meshagent-secret ";
/// Maximum size of a value's first line.
const MAX_LABEL_BYTES: usize = 4 << 10;
pub const MAX_VALUE_BYTES: usize = MAX_SECRET_BYTES - MAX_LABEL_BYTES;
/// Maximum length of an id. With the longest owner and delegate, the name still fits into 512 bytes.
const MAX_ID_BYTES: usize = 240;
/// Number of secrets that a listing reads at a time.
const CONCURRENT_READS: usize = 16;

/// The secrets of one owner that have the same delegate.
pub struct Store {
    actor: Actor,
    room: String,
    owner_prefix: String,
    delegate: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Label {
    pub name: String,
    pub r#type: String,
    /// The name of the participant that answered the request for this secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provided_by: Option<String>,
}

pub struct Secret {
    pub label: Label,
    pub value: Bytes,
    pub version: u64,
}

/// A secret without its value.
pub struct Entry {
    pub id: String,
    pub delegate: Option<String>,
    pub label: Label,
}

impl Store {
    pub fn project(&self) -> &str {
        &self.actor.project
    }

    /// Opens the store of any owner. The caller of this function checks the permission.
    pub fn new(connection: &Connection, owner: &str, delegate: Option<&str>) -> Result<Store> {
        for name in delegate.into_iter().chain([owner]) {
            let parsed = name.parse::<ParticipantName>();
            parsed.map_err(|error| Error::invalid(format!("a secret's owner or delegate is invalid: {error}")))?;
        }
        Ok(Store {
            actor: connection.caller.actor_with_scopes(&["secrets"]),
            room: connection.room.clone(),
            owner_prefix: format!("{}/secrets/meshagent/{owner}/", connection.room),
            delegate: delegate.unwrap_or_default().to_owned(),
        })
    }

    pub fn own(connection: &Connection, delegate: Option<&str>) -> Result<Store> {
        Store::new(connection, &connection.caller.name, delegate)
    }

    pub async fn get(&self, id: &str) -> Result<Option<Secret>> {
        self.read(self.name(id)?, id).await
    }

    /// Writes a secret and returns its version, or `None` if it did not have the version `if_version`.
    pub async fn put(&self, id: &str, label: &Label, value: &[u8], if_version: Option<u64>) -> Result<Option<u64>> {
        let value = encode(label, value)?;
        let request = PutSecretRequest { name: self.name(id)?, value, if_version, ..Default::default() };
        match Box::pin(self.actor.call(request)).await {
            Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => Ok(None),
            written => Ok(Some(written?.version)),
        }
    }

    pub async fn delete(&self, id: &str) -> Result<()> {
        Box::pin(self.actor.call(DeleteSecretRequest { name: self.name(id)?, ..Default::default() })).await?;
        Ok(())
    }

    /// Lists the owner's secrets, whatever their delegate.
    pub async fn list_of_owner(&self) -> Result<Vec<Entry>> {
        let mut secrets = Box::pin(self.actor.call(ListSecretsRequest { parent: self.room.clone() })).await?.secrets;
        secrets.retain(|secret| secret.name.starts_with(&self.owner_prefix));
        let mut entries = Vec::new();
        for batch in secrets.chunks(CONCURRENT_READS) {
            let reads: Vec<_> = batch.iter().map(|secret| self.entry(&secret.name)).collect();
            entries.extend(try_join_all(reads).await?.into_iter().flatten());
        }
        Ok(entries)
    }

    async fn entry(&self, name: &str) -> Result<Option<Entry>> {
        let parts = name.strip_prefix(&self.owner_prefix).and_then(|rest| rest.split_once('/'));
        let Some((delegate, id)) = parts else { return Ok(None) };
        let delegate = (!delegate.is_empty()).then(|| delegate.to_owned());
        Ok(self.read(name.to_owned(), id).await?.map(|secret| Entry {
            id: id.to_owned(),
            delegate,
            label: secret.label,
        }))
    }

    async fn read(&self, name: String, id: &str) -> Result<Option<Secret>> {
        let found = match Box::pin(self.actor.call(GetSecretRequest { name })).await {
            Err(error) if error.reason == Some(ErrorReason::SecretNotFound) => return Ok(None),
            found => found?,
        };
        let plain = || Label { name: id.to_owned(), r#type: BINARY.to_owned(), provided_by: None };
        let (label, value) = decode(&found.value).unwrap_or_else(|| (plain(), found.value));
        Ok(Some(Secret { label, value, version: found.secret.unwrap_or_default().version }))
    }

    fn name(&self, id: &str) -> Result<String> {
        if id.len() > MAX_ID_BYTES || id.contains(char::is_control) {
            return Err(Error::invalid(format!(
                "secret_id must have at most {MAX_ID_BYTES} bytes and no control character"
            )));
        }
        Ok(format!("{}{}/{id}", self.owner_prefix, self.delegate))
    }
}

impl Secret {
    pub fn into_file(self) -> Content {
        Content::file(&self.label.name, &self.label.r#type, self.value)
    }
}

/// Returns the id of a secret that its owner knows by other properties.
pub fn derived_id(kind: &str, properties: &[&str]) -> String {
    format!("{kind}-{}", hex::encode(&Sha256::digest(to_json(&properties))[..16]))
}

fn encode(label: &Label, value: &[u8]) -> Result<Bytes> {
    let line = [LABEL_PREFIX, &to_json(label), b"\n"].concat();
    if line.len() > MAX_LABEL_BYTES {
        return Err(Error::invalid(format!("a secret's name and type must fit into {MAX_LABEL_BYTES} bytes")));
    }
    if value.len() > MAX_VALUE_BYTES {
        return Err(Error::too_large("the secret", MAX_VALUE_BYTES, value.len()));
    }
    Ok([&line, value].concat().into())
}

fn decode(stored: &Bytes) -> Option<(Label, Bytes)> {
    let end = stored.iter().position(|byte| *byte == b'\n')?;
    let label = serde_json::from_slice(stored[..end].strip_prefix(LABEL_PREFIX)?).ok()?;
    Some((label, stored.slice(end + 1..)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_bytes_and_derived_ids_never_change() {
        let label = Label { name: "a\nb".into(), r#type: "t".into(), provided_by: Some("bob".into()) };
        let stored = encode(&label, b"x\ny").unwrap();
        assert_eq!(stored, "meshagent-secret {\"name\":\"a\\nb\",\"type\":\"t\",\"provided_by\":\"bob\"}\nx\ny");
        assert_eq!(decode(&stored), Some((label, "x\ny".into())));
        assert_eq!(decode(&"plain\nvalue".into()), None);
        assert_eq!(derived_id("named", &["a", "b"]), "named-0473ef2dc0d324ab659d3580c1134e9d");
    }
}
