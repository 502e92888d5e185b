//! Gives a folder and an object store the same few operations.

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use conclave_objects::{ObjectError, Objects, StoreUrl};
use tokio::time::{Instant, sleep};

use crate::folder;
use crate::past::Past;
use crate::progress::note;

/// Time for which long work repeats a failed request to an object store.
pub const DEFAULT_PATIENCE: Duration = Duration::from_secs(5 * 60);
/// Bounds of the pause before a repetition, which grows with the time waited.
const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(10)];
const READ_ONLY: &str = "an earlier state of a repository cannot be changed";

/// A folder, or `s3://BUCKET[/PREFIX]`.
#[derive(Debug, Clone)]
pub enum Location {
    Folder(PathBuf),
    Objects(StoreUrl),
}

impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> Result<Location, String> {
        match text.is_empty() || text.contains("://") || text.starts_with("s3:") {
            true => text.parse().map(Location::Objects).map_err(|rule| format!("must be a folder, or {rule}")),
            false => Ok(Location::Folder(text.into())),
        }
    }
}

#[derive(Clone)]
pub enum Store {
    Folder(PathBuf),
    /// With the time for which a failed request is repeated.
    Objects(Objects, Duration),
    /// Can only be read.
    Past(Arc<Past>),
}

impl Store {
    pub fn patient(objects: Objects, patience: Duration) -> Store {
        Store::Objects(objects.allowing_slow_lines(), patience)
    }

    pub async fn put(&self, name: &str, data: Bytes) -> Result<()> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), move |path| folder::put(path, &data)).await,
            Store::Objects(objects, patience) => retrying(name, *patience, || objects.put(name, data.clone()))
                .await?
                .context("the bucket does not exist"),
            Store::Past(_) => bail!(READ_ONLY),
        }
    }

    /// Reads a file, or its first `max_bytes`.
    pub async fn get(&self, name: &str, max_bytes: u64) -> Result<Option<Vec<u8>>> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), move |path| folder::get(path, max_bytes)).await,
            Store::Objects(objects, patience) => {
                retrying(name, *patience, || objects.get(name, max_bytes as usize)).await
            }
            Store::Past(past) => Box::pin(past.get(name, max_bytes as usize)).await,
        }
    }

    pub async fn size(&self, name: &str) -> Result<Option<u64>> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), folder::size).await,
            Store::Objects(objects, patience) => retrying(name, *patience, || objects.size(name)).await,
            Store::Past(past) => Box::pin(past.size(name)).await,
        }
    }

    /// Returns the names below a folder, without the folder's own name.
    pub async fn list(&self, name: &str) -> Result<Vec<String>> {
        Ok(self.list_with_sizes(name).await?.into_iter().map(|(name, _)| name).collect())
    }

    pub async fn list_with_sizes(&self, name: &str) -> Result<Vec<(String, u64)>> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), folder::list).await,
            Store::Objects(objects, patience) => {
                let keys = retrying(name, *patience, || objects.list(name)).await?;
                let keys = keys.context("the bucket does not exist")?;
                Ok(keys
                    .into_iter()
                    .filter_map(|(key, size)| Some((key.get(name.len() + 1..)?.to_owned(), size)))
                    .collect())
            }
            Store::Past(past) => Box::pin(past.list(name)).await,
        }
    }

    pub async fn delete(&self, name: &str) -> Result<()> {
        let deleted = match self {
            Store::Folder(root) => on_disk(root.join(name), |path| folder::if_present(fs::remove_file(path))).await,
            Store::Objects(objects, patience) => retrying(name, *patience, || objects.delete(name)).await,
            Store::Past(_) => bail!(READ_ONLY),
        };
        deleted.map(drop)
    }

    /// Makes the earlier changes in a folder durable.
    pub async fn sync(&self, name: &str) -> Result<()> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), folder::sync).await,
            Store::Objects(..) | Store::Past(_) => Ok(()),
        }
    }
}

async fn on_disk<T: Send + 'static>(
    path: PathBuf,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(move || work(&path).with_context(|| path.display().to_string())).await?
}

/// Returns `None` if the object does not exist.
pub async fn retrying<T, F>(name: &str, patience: Duration, request: impl Fn() -> F) -> Result<Option<T>>
where
    F: Future<Output = Result<T, ObjectError>>,
{
    let mut failing_since = None;
    loop {
        let error = match Box::pin(request()).await {
            Ok(answer) => return Ok(Some(answer)),
            Err(ObjectError::NotFound) => return Ok(None),
            Err(error) => error,
        };
        let waited = failing_since.map(|since: Instant| since.elapsed());
        if matches!(error, ObjectError::Refused(_)) || waited.unwrap_or_default() >= patience {
            return Err(error).context(format!("the object store failed at {name}"));
        }
        if waited.is_none() {
            note(&format!("notice: the object store failed, trying again for {} s: {error}", patience.as_secs()));
            failing_since = Some(Instant::now());
        }
        sleep((waited.unwrap_or_default() / 4).clamp(PAUSES[0], PAUSES[1])).await;
    }
}
