//! Gives a folder and an object store the same few operations.

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_objects::{ObjectError, Objects, StoreUrl};

use crate::folder;

/// Pauses before a failed request to an object store is repeated.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(1)];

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
    Objects(Objects),
}

impl Store {
    pub async fn put(&self, name: &str, data: Bytes) -> Result<()> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), move |path| folder::put(path, &data)).await,
            Store::Objects(objects) => {
                retrying(name, || objects.put(name, data.clone())).await?.context("the bucket does not exist")
            }
        }
    }

    /// Reads the start of a file that is not empty.
    pub async fn get(&self, name: &str, max_bytes: u64) -> Result<Option<Vec<u8>>> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), move |path| folder::get(path, max_bytes)).await,
            Store::Objects(objects) => Ok(retrying(name, || objects.get(name, 0..max_bytes)).await?.map(Vec::from)),
        }
    }

    /// Returns the names below a folder, without the folder's own name.
    pub async fn list(&self, name: &str) -> Result<Vec<String>> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), folder::list).await,
            Store::Objects(objects) => {
                let keys = retrying(name, || objects.list(name, usize::MAX)).await?;
                let keys = keys.context("the bucket does not exist")?;
                Ok(keys.into_iter().filter_map(|key| key.get(name.len() + 1..).map(str::to_owned)).collect())
            }
        }
    }

    pub async fn delete(&self, name: &str) -> Result<()> {
        let deleted = match self {
            Store::Folder(root) => on_disk(root.join(name), |path| folder::if_present(fs::remove_file(path))).await,
            Store::Objects(objects) => retrying(name, || objects.delete(name)).await,
        };
        deleted.map(drop)
    }

    /// Makes the earlier changes in a folder durable.
    pub async fn sync(&self, name: &str) -> Result<()> {
        match self {
            Store::Folder(root) => on_disk(root.join(name), folder::sync).await,
            Store::Objects(_) => Ok(()),
        }
    }
}

async fn on_disk<T: Send + 'static>(
    path: PathBuf,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(move || work(&path).with_context(|| path.display().to_string())).await?
}

/// Returns `None` if the object or its bucket does not exist.
async fn retrying<T, F>(name: &str, request: impl Fn() -> F) -> Result<Option<T>>
where
    F: Future<Output = Result<T, ObjectError>>,
{
    let mut pauses = RETRY_PAUSES.into_iter();
    loop {
        let pause = match (Box::pin(request()).await, pauses.next()) {
            (Ok(answer), _) => return Ok(Some(answer)),
            (Err(ObjectError::NotFound), _) => return Ok(None),
            (Err(error), None) => return Err(error).context(format!("the object store failed at {name}")),
            (Err(_), Some(pause)) => pause,
        };
        tokio::time::sleep(pause).await;
    }
}
