//! Drops the oldest history of a full system room, so that records of the past never block new work.
//!
//! Only entries with a time to live count as history.

use conclave_client::ClientError;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    CommitRequest, CommitResponse, CommitWrite, DeleteEntryRequest, Entry, ErrorReason, ListEntriesRequest,
};
use conclave_types::limits::MAX_COMMIT_WRITES;
use futures::future::BoxFuture;

use crate::Room;

type Result<T> = std::result::Result<T, ClientError>;

/// Number of times that one commit makes space. Other writers may take that space first.
const MAX_TRIMS: usize = 16;
/// Number of groups whose oldest entries one trim compares.
const MAX_GROUPS: usize = 128;

/// The rule by which a system room makes space.
pub struct History {
    /// Deletes some of the oldest records, usually with [`Room::drop_oldest`].
    pub trim: fn(&Room) -> BoxFuture<'_, Result<()>>,
    /// A limit on the room's size below the highest.
    pub max_bytes: Option<u64>,
}

/// A prefix of keys, and the order below it.
#[derive(Clone, Copy)]
pub enum Log {
    OldestFirst(&'static str),
    NewestFirst(&'static str),
    /// `PREFIX{uid}/…`, with the newest entry of each uid first.
    Grouped(&'static str),
    /// The keys are hexadecimal hashes, so the oldest of a sample go.
    Hashed(&'static str),
}

impl Room {
    /// Lets the commits of this handle drop history when the room is full.
    #[must_use]
    pub fn with_history(self, history: &'static History) -> Room {
        Room { history: Some(history), ..self }
    }

    pub async fn commit(&self, mut request: CommitRequest) -> Result<CommitResponse> {
        if let Some(history) = self.history {
            for _ in 0..MAX_TRIMS {
                match self.call(request.clone()).await {
                    Err(error) if error.reason == Some(ErrorReason::StateFull) => (history.trim)(self).await?,
                    result => return result,
                }
                // A host may answer the same id with the same refusal.
                if !request.request_id.is_empty() {
                    request.request_id.push('+');
                }
            }
        }
        self.call(request).await
    }

    /// Deletes the oldest entries of these logs: as many as fit one commit, and at most half of a short log.
    pub fn drop_oldest<'a>(&'a self, logs: &'a [Log]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut found = Vec::new();
            for log in logs {
                found.extend(self.candidates(*log).await?);
            }
            found.retain(|entry| entry.expire_time.is_some());
            found.sort_by_key(|entry| entry.revision);
            found.truncate(found.len().div_ceil(2).min(MAX_COMMIT_WRITES));
            self.delete_keys(found.into_iter().map(|entry| entry.key).collect()).await
        })
    }

    /// Deletes as many entries as fit one commit.
    pub async fn delete_keys(&self, keys: Vec<String>) -> Result<()> {
        let delete =
            |key| Write::DeleteEntry(DeleteEntryRequest { name: format!("state/{key}"), ..Default::default() });
        let writes: Vec<_> = keys.into_iter().map(|key| CommitWrite { kind: Some(delete(key)) }).collect();
        if writes.is_empty() {
            return Ok(());
        }
        self.call(CommitRequest { parent: self.path(), writes, ..Default::default() }).await.map(drop)
    }

    /// Deletes all entries under a prefix.
    pub async fn delete_prefix(&self, prefix: String) -> Result<()> {
        let mut request =
            conclave_proto::v1::DeleteEntriesRequest { parent: self.path(), prefix, ..Default::default() };
        loop {
            let deleted = Box::pin(self.call(request.clone())).await?;
            if !deleted.more {
                return Ok(());
            }
            request.after_key = deleted.last_key;
        }
    }

    async fn candidates(&self, log: Log) -> Result<Vec<Entry>> {
        let (Log::OldestFirst(prefix) | Log::NewestFirst(prefix) | Log::Grouped(prefix) | Log::Hashed(prefix)) = log;
        let page = ListEntriesRequest {
            parent: self.path(),
            prefix: prefix.into(),
            page_size: 2 * MAX_COMMIT_WRITES as u32,
            keys_only: true,
            reverse: !matches!(log, Log::OldestFirst(_)),
            ..Default::default()
        };
        let from = |start_key: String| Box::pin(self.call(ListEntriesRequest { start_key, ..page.clone() }));
        if matches!(log, Log::OldestFirst(_) | Log::NewestFirst(_)) {
            return Ok(from(String::new()).await?.entries);
        }
        // Goes down from a random key, and then from the end down to that key. The `/` keeps it out of any group.
        let random = format!("{prefix}{:07x}/", getrandom::u32().unwrap_or(0) >> 4);
        let mut found = Vec::new();
        for (mut start, end) in [(random.clone(), ""), (String::new(), random.as_str())] {
            for _ in 0..MAX_GROUPS {
                let mut entries = from(start).await?.entries;
                entries.retain(|entry| entry.key.as_str() > end);
                let group = entries.last().and_then(|last| last.key[prefix.len()..].split_once('/'));
                let next = group.filter(|_| matches!(log, Log::Grouped(_))).map(|(uid, _)| format!("{prefix}{uid}"));
                found.extend(entries);
                let Some(next) = next else { break };
                start = next;
            }
            if matches!(log, Log::Hashed(_)) && found.len() > MAX_COMMIT_WRITES {
                break;
            }
        }
        Ok(found)
    }
}
