//! Puts, gets, lists and deletes objects, each request within a time limit.

use std::error::Error;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, ObjectStoreExt};

use crate::{OpenError, StoreUrl, settings};

/// Time limit of one request with its retries. It suits objects of a few MiB.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of objects that one request deletes. S3 takes 1,000, but may need longer than the time limit for them.
const DELETED_AT_ONCE: usize = 250;

/// The objects below a [`StoreUrl`]. A key consists of names between slashes. Clones share their connections.
#[derive(Clone)]
pub struct Objects(Arc<dyn ObjectStore>);

/// The reason why a request failed. A failed write may still take effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ObjectError {
    #[error("the bucket or the object does not exist")]
    NotFound,
    #[error("no answer came within {} seconds", REQUEST_TIMEOUT.as_secs())]
    Timeout,
    /// The text may name the store's address, so it belongs in a log and not in an answer to a client.
    #[error("{0}")]
    Failed(String),
}

impl Objects {
    /// Takes endpoint, region and credentials from the `AWS_*` variables in `environment`. Makes no request.
    pub fn open(url: &StoreUrl, environment: &[(String, String)]) -> Result<Objects, OpenError> {
        Ok(Objects(Arc::new(PrefixStore::new(settings::client(url, environment)?, url.prefix.as_str()))))
    }

    /// Creates or replaces an object, completely or not at all.
    pub async fn put(&self, key: &str, data: Bytes) -> Result<(), ObjectError> {
        in_time(self.0.put(&Path::from(key), data.into())).await.map(drop)
    }

    /// Reads a range that is not empty. Returns fewer bytes if the object ends inside the range.
    pub async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        in_time(self.0.get_range(&Path::from(key), range)).await
    }

    /// Returns up to `limit` keys that start with `prefix` and a slash. An empty prefix matches all keys.
    pub async fn list(&self, prefix: &str, limit: usize) -> Result<Vec<String>, ObjectError> {
        Ok(self.paths(prefix, limit).await?.iter().map(Path::to_string).collect())
    }

    /// Deletes an object. Also succeeds if it is absent.
    pub async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.delete_all(vec![Path::from(key)]).await
    }

    /// Deletes the objects whose keys start with `prefix` and a slash, and returns their number.
    pub async fn delete_prefix(&self, prefix: &str) -> Result<u64, ObjectError> {
        let mut deleted = 0;
        loop {
            let paths = self.paths(prefix, DELETED_AT_ONCE).await?;
            let count = paths.len();
            self.delete_all(paths).await?;
            deleted += count as u64;
            if count < DELETED_AT_ONCE {
                return Ok(deleted);
            }
        }
    }

    async fn paths(&self, prefix: &str, limit: usize) -> Result<Vec<Path>, ObjectError> {
        let mut objects = self.0.list(Some(&Path::from(prefix))).take(limit);
        let mut paths = Vec::new();
        while let Some(object) = in_time(objects.try_next()).await? {
            paths.push(object.location);
        }
        Ok(paths)
    }

    async fn delete_all(&self, paths: Vec<Path>) -> Result<(), ObjectError> {
        let mut deletions = self.0.delete_stream(futures::stream::iter(paths).map(Ok).boxed());
        loop {
            match in_time(deletions.try_next()).await {
                Ok(None) => return Ok(()),
                Ok(Some(_)) | Err(ObjectError::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

impl std::fmt::Debug for Objects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Objects({})", self.0)
    }
}

async fn in_time<T>(request: impl Future<Output = object_store::Result<T>>) -> Result<T, ObjectError> {
    match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(object_store::Error::NotFound { .. })) => Err(ObjectError::NotFound),
        Ok(Err(error)) => {
            // Only the innermost cause says why a connection failed.
            let cause = std::iter::successors(error.source(), |&cause| cause.source()).last();
            Err(ObjectError::Failed(cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))))
        }
        Err(_) => Err(ObjectError::Timeout),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn deleting_a_prefix_takes_all_its_objects_and_spares_longer_names() {
        let objects = Objects(Arc::new(object_store::memory::InMemory::new()));
        for key in (0..600).map(|index| format!("room/1/{index}")).chain(["room/10/0".to_owned()]) {
            objects.put(&key, "data".into()).await.unwrap();
        }
        assert_eq!(objects.delete_prefix("room/1").await, Ok(600));
        assert_eq!(objects.list("", 9).await.unwrap(), ["room/10/0"]);
        assert_eq!(objects.get("room/1/0", 0..4).await, Err(ObjectError::NotFound));
    }

    #[tokio::test(start_paused = true)]
    async fn request_to_a_silent_store_times_out() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", silent.local_addr().unwrap());
        let variables = [("AWS_ENDPOINT_URL", &*endpoint), ("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b")];
        let environment = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let objects = Objects::open(&"s3://bucket".parse().unwrap(), &environment).unwrap();
        assert_eq!(objects.put("a", "data".into()).await, Err(ObjectError::Timeout));
    }
}
