//! Reads the records of one room from its host. A record is a state entry whose value is JSON.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use conclave_client::ClientError;
use conclave_proto::methods::Call;
use conclave_proto::v1::{Entry, ErrorReason, GetEntryRequest, ListEntriesRequest};
use prost_types::Timestamp;
use serde::de::DeserializeOwned;

use crate::{Actor, unavailable};

/// Number of entries in one page of a listing.
const PAGE_SIZE: u32 = 1_000;
/// Maximum number of attempts at a listing. A listing starts again if entries change between its pages.
const LISTING_ATTEMPTS: usize = 5;

/// A room, and the actor that accesses it. Clones are cheap.
#[derive(Clone)]
pub struct Room {
    pub actor: Actor,
    pub name: Arc<str>,
    pub(crate) history: Option<&'static crate::history::History>,
}

/// A record's value, together with the revisions and times of the state entry that stores it.
#[derive(Debug, Clone)]
pub struct Stored<T> {
    pub value: T,
    pub revision: u64,
    pub create_revision: u64,
    /// Time of the last write.
    pub time: Timestamp,
    pub expires: Option<Timestamp>,
}

impl<T: DeserializeOwned> Stored<T> {
    /// Decodes the entry's JSON value as a `T`. Returns `None` if the value is not a valid `T`.
    pub fn decode(entry: &Entry) -> Option<Stored<T>> {
        Some(Stored {
            value: serde_json::from_slice(&entry.value).ok()?,
            revision: entry.revision,
            create_revision: entry.create_revision,
            time: entry.update_time.unwrap_or_default(),
            expires: entry.expire_time,
        })
    }
}

impl<T> Stored<T> {
    /// Returns the time since the last write, by the machine's clock, which the test cluster does not move.
    #[expect(clippy::disallowed_methods, reason = "the views of mirrors have no edge")]
    pub fn age(&self) -> Duration {
        SystemTime::try_from(self.time).ok().and_then(|time| time.elapsed().ok()).unwrap_or_default()
    }
}

/// Returns the record's revision, or 0 if the record is absent. Use this value in a transaction's condition to require
/// that the record is unchanged.
pub fn revision_of<T>(record: Option<&Stored<T>>) -> u64 {
    record.map_or(0, |record| record.revision)
}

impl Room {
    /// Returns another room of the same project.
    pub fn sibling(&self, name: &str) -> Room {
        self.actor.room(name)
    }

    /// Returns the room's resource name.
    pub fn path(&self) -> String {
        format!("rooms/{}", self.name)
    }

    pub async fn call<R: Call>(&self, request: R) -> Result<R::Response, ClientError> {
        self.prepare().await?;
        self.actor.call(request).await.inspect_err(|error| self.note_failure(error))
    }

    /// Reads an entry. Returns `None` if the room has no such key.
    pub async fn entry(&self, key: &str) -> Result<Option<Entry>, ClientError> {
        match self.call(GetEntryRequest { name: format!("{}/state/{key}", self.path()), ..Default::default() }).await {
            Ok(response) => Ok(response.entry),
            Err(error) if error.reason == Some(ErrorReason::EntryNotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads a record. Fails if the entry is not a valid `T`.
    pub async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Stored<T>>, ClientError> {
        let damaged = || unavailable(format!("the entry {key:?} of the room was overwritten by another program"));
        self.entry(key).await?.map(|entry| Stored::decode(&entry).ok_or_else(damaged)).transpose()
    }

    /// Returns up to `limit` entries under a prefix as they were at one revision, with the prefix removed from the
    /// keys.
    pub async fn list(&self, prefix: &str, keys_only: bool, limit: usize) -> Result<Vec<Entry>, ClientError> {
        let prefix_bytes = prefix.len();
        for _ in 0..LISTING_ATTEMPTS {
            let (mut entries, mut page_token) = (Vec::new(), String::new());
            loop {
                let (parent, prefix) = (self.path(), prefix.to_owned());
                let request = ListEntriesRequest { parent, prefix, page_token, keys_only, ..Default::default() };
                let page = self.call(ListEntriesRequest { page_size: PAGE_SIZE, ..request }).await?;
                if page.changed {
                    break;
                }
                entries.extend(page.entries);
                page_token = page.next_page_token;
                if page_token.is_empty() || entries.len() >= limit {
                    entries.truncate(limit);
                    return Ok(without_prefix(entries, prefix_bytes));
                }
            }
        }
        Err(unavailable("the entries changed while they were listed"))
    }
}

fn without_prefix(mut entries: Vec<Entry>, prefix_bytes: usize) -> Vec<Entry> {
    for entry in &mut entries {
        entry.key.drain(..prefix_bytes);
    }
    entries
}
