//! Puts, gets, lists and deletes objects, each request within a time limit.

pub mod locks;
pub mod versions;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt};

use crate::bucket::Bucket;
use crate::{ObjectError, OpenError, StoreUrl, Version, settings};

/// Time limit of one request with its retries. It suits objects of a few MiB.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which a slow line may deliver nothing.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// Lowest rate of one write over a slow line. The system's buffers hide the progress of a write.
const MIN_BYTES_PER_SECOND: u64 = 8 << 10;
/// Number of objects that one request deletes. S3 takes 1,000, but may need longer than the time limit for them.
const DELETED_AT_ONCE: usize = 250;

/// The objects below a [`StoreUrl`]. A key consists of names between slashes. Clones share their connections.
#[derive(Clone)]
pub struct Objects {
    clients: Arc<Clients>,
    is_line_slow: bool,
}

struct Clients {
    usual: Box<dyn ObjectStore>,
    /// Adds a checksum to each write, which some stores refuse, and deletes objects one by one.
    other: Box<dyn ObjectStore>,
    /// True once the store has taken a write only with a checksum, as a bucket with Object Lock does.
    needs_checksums: AtomicBool,
    bucket: Bucket,
}

impl Objects {
    /// Takes endpoint, region and credentials from the `AWS_*` variables in `environment`. Makes no request.
    pub fn open(url: &StoreUrl, environment: &[(String, String)]) -> Result<Objects, OpenError> {
        let (bucket, other) = settings::clients(url, environment)?;
        let [usual, other] = [bucket.client.clone(), other].map(|client| PrefixStore::new(client, url.prefix.as_str()));
        Ok(Objects::over(Box::new(usual), Box::new(other), bucket))
    }

    /// Lets a transfer take as long as it makes progress.
    #[must_use]
    pub fn allowing_slow_lines(self) -> Objects {
        Objects { is_line_slow: true, ..self }
    }

    /// Creates or replaces an object, completely or not at all.
    pub async fn put(&self, key: &str, data: Bytes) -> Result<(), ObjectError> {
        let Clients { usual, other, needs_checksums, .. } = &*self.clients;
        let path = Path::from(key);
        let transfer = Duration::from_secs(data.len() as u64 / MIN_BYTES_PER_SECOND);
        let limit = if self.is_line_slow { SILENCE_TIMEOUT + transfer } else { REQUEST_TIMEOUT };
        if !needs_checksums.load(Ordering::Relaxed) {
            match within(limit, usual.put(&path, data.clone().into())).await {
                Err(ObjectError::Refused(_)) => {}
                written => return written.map(drop),
            }
        }
        within(limit, other.put(&path, data.into())).await?;
        needs_checksums.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Reads an object, or its first `max_bytes`.
    pub async fn get(&self, key: &str, max_bytes: usize) -> Result<Vec<u8>, ObjectError> {
        self.read(key, GetOptions::default(), max_bytes).await
    }

    /// Like [`Objects::get`], for one of the [`Objects::versions`].
    pub async fn get_version(&self, key: &str, version: &Version, max_bytes: usize) -> Result<Vec<u8>, ObjectError> {
        self.read(key, GetOptions { version: Some(version.id.clone()), ..GetOptions::default() }, max_bytes).await
    }

    async fn read(&self, key: &str, options: GetOptions, max_bytes: usize) -> Result<Vec<u8>, ObjectError> {
        let read = async {
            let found = self.in_time(self.clients.usual.get_opts(&Path::from(key), options)).await?;
            let mut data = Vec::with_capacity(found.meta.size.min(max_bytes as u64) as usize);
            let mut chunks = found.into_stream();
            while data.len() <= max_bytes
                && let Some(chunk) = self.in_time(chunks.try_next()).await?
            {
                data.extend_from_slice(&chunk);
            }
            data.truncate(max_bytes);
            Ok(data)
        };
        if self.is_line_slow { read.await } else { within(REQUEST_TIMEOUT, read).await }
    }

    pub async fn size(&self, key: &str) -> Result<u64, ObjectError> {
        Ok(self.in_time(self.clients.usual.head(&Path::from(key))).await?.size)
    }

    /// Asks the store to copy an object, which not every store can.
    pub async fn copy(&self, from: &str, to: &str) -> Result<(), ObjectError> {
        self.in_time(self.clients.usual.copy(&Path::from(from), &Path::from(to))).await
    }

    /// Returns the keys that start with `prefix` and a slash, with their sizes. An empty prefix matches all keys.
    pub async fn list(&self, prefix: &str) -> Result<Vec<(String, u64)>, ObjectError> {
        Ok(self
            .describe(prefix, usize::MAX)
            .await?
            .into_iter()
            .map(|found| (found.location.into(), found.size))
            .collect())
    }

    /// Deletes an object. Also succeeds if it is absent.
    pub async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.delete_all(&*self.clients.other, vec![Path::from(key)]).await.map(drop)
    }

    /// Deletes the objects whose keys start with `prefix` and a slash, and returns their number.
    pub async fn delete_prefix(&self, prefix: &str) -> Result<u64, ObjectError> {
        let mut deleted = 0;
        loop {
            let paths: Vec<_> =
                self.describe(prefix, DELETED_AT_ONCE).await?.into_iter().map(|found| found.location).collect();
            let count = paths.len();
            // Stores that lack `DeleteObjects` answer it with all kinds of statuses.
            if self.delete_all(&*self.clients.usual, paths.clone()).await != Ok(count) {
                self.delete_all(&*self.clients.other, paths).await?;
            }
            deleted += count as u64;
            if count < DELETED_AT_ONCE {
                return Ok(deleted);
            }
        }
    }

    fn over(usual: Box<dyn ObjectStore>, other: Box<dyn ObjectStore>, bucket: Bucket) -> Objects {
        Objects {
            clients: Arc::new(Clients { usual, other, needs_checksums: false.into(), bucket }),
            is_line_slow: false,
        }
    }

    async fn describe(&self, prefix: &str, limit: usize) -> Result<Vec<ObjectMeta>, ObjectError> {
        let mut objects = self.clients.usual.list(Some(&Path::from(prefix))).take(limit);
        let mut found = Vec::new();
        while let Some(object) = self.in_time(objects.try_next()).await? {
            found.push(object);
        }
        Ok(found)
    }

    /// Returns the number of confirmed deletions.
    async fn delete_all(&self, client: &dyn ObjectStore, paths: Vec<Path>) -> Result<usize, ObjectError> {
        let mut deletions = client.delete_stream(futures::stream::iter(paths).map(Ok).boxed());
        let mut confirmed = 0;
        loop {
            match self.in_time(deletions.try_next()).await {
                Ok(None) => return Ok(confirmed),
                Ok(Some(_)) => confirmed += 1,
                Err(ObjectError::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn in_time<T>(&self, step: impl Future<Output = object_store::Result<T>>) -> Result<T, ObjectError> {
        within(self.time_limit(), step).await
    }

    fn time_limit(&self) -> Duration {
        if self.is_line_slow { SILENCE_TIMEOUT } else { REQUEST_TIMEOUT }
    }
}

impl std::fmt::Debug for Objects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Objects({})", self.clients.usual)
    }
}

async fn within<T, E: Into<ObjectError>>(
    limit: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, ObjectError> {
    tokio::time::timeout(limit, work).await.map_err(|_| ObjectError::Timeout)?.map_err(Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(endpoint: &str) -> [(String, String); 3] {
        let variables = [("AWS_ENDPOINT_URL", endpoint), ("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b")];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned()))
    }

    #[tokio::test]
    async fn deleting_a_prefix_takes_all_its_objects_and_spares_longer_names() {
        let (unused, _) = settings::clients(&"s3://bucket".parse().unwrap(), &environment("http://127.0.0.1")).unwrap();
        let objects = Objects::over(
            Box::<object_store::memory::InMemory>::default(),
            Box::<object_store::memory::InMemory>::default(),
            unused,
        );
        for key in (0..600).map(|index| format!("room/1/{index}")).chain(["room/10/0".to_owned()]) {
            objects.put(&key, "data".into()).await.unwrap();
        }
        assert_eq!(objects.delete_prefix("room/1").await, Ok(600));
        assert_eq!(objects.list("").await.unwrap(), [("room/10/0".to_owned(), 4)]);
        assert_eq!(objects.get("room/1/0", 4).await, Err(ObjectError::NotFound));
    }

    #[tokio::test(start_paused = true)]
    async fn request_to_a_silent_store_times_out() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", silent.local_addr().unwrap());
        let objects = Objects::open(&"s3://bucket".parse().unwrap(), &environment(&endpoint)).unwrap();
        assert_eq!(objects.put("a", "data".into()).await, Err(ObjectError::Timeout));
    }
}
