//! Reads the records of one room. The reads use this service's own token, not the caller's credential.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use conclave_client::ClientError;
use conclave_proto::methods::Call;
use conclave_proto::v1::{Entry, ErrorReason, GetEntryRequest, ListEntriesRequest};
use prost_types::Timestamp;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};
use crate::shared::Shared;

/// Number of entries in one page of a listing.
const PAGE_SIZE: u32 = 1_000;
/// Maximum number of attempts at a listing. A listing starts again if entries change between its pages.
const LISTING_ATTEMPTS: usize = 5;

#[derive(Clone)]
pub(crate) struct Room {
    pub shared: Arc<Shared>,
    pub project: Arc<str>,
    pub name: Arc<str>,
}

/// A record's value, together with the revisions and times of the state entry that stores it.
#[derive(Debug, Clone)]
pub(crate) struct Stored<T> {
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
    /// Returns the time since the last write, by the gateway's clock.
    pub fn age(&self) -> Duration {
        SystemTime::try_from(self.time).ok().and_then(|time| time.elapsed().ok()).unwrap_or_default()
    }
}

/// Returns the record's revision, or 0 if the record is absent. Use this value in a transaction's condition to require
/// that the record is unchanged.
pub(crate) fn revision_of<T>(record: Option<&Stored<T>>) -> u64 {
    record.map_or(0, |record| record.revision)
}

/// Formats a time by RFC 3339, in whole seconds.
pub(crate) fn format_time(time: Timestamp) -> String {
    Timestamp { nanos: 0, ..time }.to_string()
}

pub(crate) fn now() -> Timestamp {
    SystemTime::now().into()
}

impl Room {
    pub fn new(shared: &Arc<Shared>, project: &str, name: &str) -> Room {
        Room { shared: shared.clone(), project: project.into(), name: name.into() }
    }

    /// Returns another room of the same project.
    pub fn sibling(&self, name: &str) -> Room {
        Room::new(&self.shared, &self.project, name)
    }

    /// Returns the room's resource name.
    pub fn path(&self) -> String {
        format!("rooms/{}", self.name)
    }

    pub async fn call<R: Call>(&self, request: R) -> std::result::Result<R::Response, ClientError> {
        self.shared.call(&self.shared.token(&self.project)?, request).await
    }

    pub async fn entry(&self, key: &str) -> Result<Option<Entry>> {
        match self.call(GetEntryRequest { name: format!("{}/state/{key}", self.path()), ..Default::default() }).await {
            Ok(response) => Ok(response.entry),
            Err(error) if error.reason == Some(ErrorReason::EntryNotFound) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    pub async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Stored<T>>> {
        let damaged =
            || Error::unavailable(format!("the entry {key:?} of the room was overwritten by another program"));
        self.entry(key).await?.map(|entry| Stored::decode(&entry).ok_or_else(damaged)).transpose()
    }

    /// Returns up to `limit` entries under a prefix as they were at one revision, with the prefix removed from the
    /// keys.
    pub async fn list(&self, prefix: &str, keys_only: bool, limit: usize) -> Result<Vec<Entry>> {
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
        Err(Error::unavailable("the entries changed while they were listed"))
    }
}

fn without_prefix(mut entries: Vec<Entry>, prefix_bytes: usize) -> Vec<Entry> {
    for entry in &mut entries {
        entry.key.drain(..prefix_bytes);
    }
    entries
}
