//! Names the objects of files, bounds the requests for them, and reports the store's failures.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_admission::{Budget, Held};
use conclave_cluster::TableWatch;
use conclave_network::WarningRateLimiter;
use conclave_objects::{ObjectError, Objects};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, StoredPart};
use parking_lot::Mutex;

use crate::auth::Caller;
use crate::core::Core;

/// The name under which rooms record the configured store.
pub const STORE: &str = "default";
/// Maximum number of calls that wait for the store. Each holds up to 2 MiB, and a slow store must leave the gateway's
/// memory and its limit on calls to other work. Other participants may add 60% to those of the first.
const MAX_TRANSFERS: usize = 128;
const RETRY_AFTER: Duration = Duration::from_millis(250);
/// Number of parts that stay in memory after a read of a range, because the next read often wants the next range.
const KEPT_PARTS: usize = 8;

/// The objects that hold the files of this cluster. Clones are cheap.
#[derive(Clone)]
pub struct FileObjects {
    pub(super) core: Arc<Core>,
    store: Objects,
    table: TableWatch,
    transfers: Budget,
    warnings: Arc<WarningRateLimiter>,
    kept: Arc<Mutex<VecDeque<(String, Bytes)>>>,
}

impl FileObjects {
    /// Deletes all objects below an `ObjectLocation.prefix` that a room has released. Repeating this is harmless.
    pub async fn delete(&self, prefix: &str) -> Result<(), ApiError> {
        if prefix.trim_matches('/').is_empty() {
            return Err(ApiError::field_invalid("prefix", "must not be empty"));
        }
        self.store.delete_prefix(&self.folder(prefix)?).await.map(drop).map_err(|error| self.report(&error))
    }

    /// Returns `None` if the gateway has no object store.
    pub(crate) fn new(core: &Arc<Core>, table: &TableWatch) -> Option<FileObjects> {
        Some(FileObjects {
            store: core.options.objects.clone()?,
            core: core.clone(),
            table: table.clone(),
            transfers: Budget::for_one(MAX_TRANSFERS),
            warnings: Arc::default(),
            kept: Arc::default(),
        })
    }

    pub(super) fn admit(&self, caller: &Caller) -> Result<Held, ApiError> {
        let share = self.transfers.share(caller.project().as_str(), caller.claims.participant.as_str());
        share.take(1).map_err(|_| ApiError::overloaded(RETRY_AFTER))
    }

    /// Writes a part under a new name, so that no other attempt can change or delete its object.
    pub(super) async fn put_part(&self, prefix: &str, offset: u64, data: Bytes) -> Result<StoredPart, ApiError> {
        let object = format!("{offset:016}-{:016x}", self.core.jitter.number());
        let part = StoredPart { object, size_bytes: data.len() as u32, crc32c: crc32c::crc32c(&data), offset };
        self.store.put(&self.key(prefix, &part)?, data).await.map_err(|error| self.report(&error))?;
        Ok(part)
    }

    /// Reads a range of a part. Fetches the whole part, because only that has a checksum.
    pub(super) async fn get_part(&self, prefix: &str, part: &StoredPart, range: Range<u64>) -> Result<Bytes, ApiError> {
        let key = self.key(prefix, part)?;
        let range = range.start as usize..range.end as usize;
        if range.len() == part.size_bytes as usize {
            return self.fetch(&key, part).await;
        }
        if let Some((_, data)) = self.kept.lock().iter().find(|(kept, _)| *kept == key) {
            return Ok(data.slice(range));
        }
        let data = self.fetch(&key, part).await?;
        let mut kept = self.kept.lock();
        kept.truncate(KEPT_PARTS - 1);
        kept.push_front((key, data.clone()));
        Ok(data.slice(range))
    }

    /// Deletes a part that the room has not recorded. After a failure, the part is deleted with its prefix.
    pub(super) async fn discard_part(&self, prefix: &str, part: &StoredPart) {
        let Ok(key) = self.key(prefix, part) else { return };
        if let Err(error) = self.store.delete(&key).await {
            self.report(&error);
        }
    }

    async fn fetch(&self, key: &str, part: &StoredPart) -> Result<Bytes, ApiError> {
        let size = part.size_bytes as usize;
        let problem = match self.store.get(key, size).await {
            Ok(data) if data.len() == size && crc32c::crc32c(&data) == part.crc32c => return Ok(data.into()),
            Ok(_) => "damaged",
            Err(ObjectError::NotFound) => "missing",
            Err(error) => return Err(self.report(&error)),
        };
        if self.warnings.allows_warning() {
            tracing::warn!(key, problem, "the object store has lost a part of a file");
        }
        let remedy = "restore the file from a backup, write it again, or delete it";
        let message = format!("the part at byte {} is {problem} in the object store: {remedy}", part.offset);
        Err(ApiError::new(ErrorReason::FileContentLost, message))
    }

    fn key(&self, prefix: &str, part: &StoredPart) -> Result<String, ApiError> {
        Ok(format!("{}/{}", self.folder(prefix)?, part.object))
    }

    /// Adds the cluster's id, because the rooms of two clusters that share a bucket choose the same prefixes.
    fn folder(&self, prefix: &str) -> Result<String, ApiError> {
        let cluster = self.table.borrow().as_ref().map(|table| table.cluster);
        Ok(format!("{}/{prefix}", cluster.ok_or_else(ApiError::no_leader)?))
    }

    /// Logs a failure, and returns the error for the client, which does not reveal the store's address.
    fn report(&self, error: &ObjectError) -> ApiError {
        if self.warnings.allows_warning() {
            tracing::warn!(%error, "a request to the object store failed");
        }
        let problem = if *error == ObjectError::Timeout { "is too slow" } else { "has failed" };
        let message = format!("the object store {problem}; try again, or look for the cause in the gateway's log");
        ApiError::new(ErrorReason::ObjectStoreUnavailable, message).retry_after(RETRY_AFTER)
    }
}

/// Returns the error for content in a store that this gateway does not know.
pub fn not_configured() -> ApiError {
    let message = "the content is in an object store that this gateway does not have; set cluster.object_store";
    ApiError::new(ErrorReason::ObjectStoreUnavailable, message)
}
