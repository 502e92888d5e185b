//! Shows a bucket with versioning as it was at a given time, so that later deletions and overwrites have no effect.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_objects::{Objects, Version, VersionMarker};
use tokio::sync::OnceCell;

use crate::store::retrying;

/// The newest version of each key, which may be a deletion.
type Versions = BTreeMap<String, Version>;

pub struct Past {
    objects: Objects,
    patience: Duration,
    time_ms: i64,
    versions: OnceCell<Versions>,
}

impl Past {
    pub fn new(objects: Objects, patience: Duration, time_ms: i64) -> Past {
        Past { objects, patience, time_ms, versions: OnceCell::new() }
    }

    pub async fn get(&self, name: &str, max_bytes: usize) -> Result<Option<Vec<u8>>> {
        let found = self.versions().await?.get(name).filter(|version| version.size_bytes.is_some());
        let Some(version) = found else { return Ok(None) };
        retrying(name, self.patience, || self.objects.get_version(name, version, max_bytes)).await
    }

    pub async fn size(&self, name: &str) -> Result<Option<u64>> {
        Ok(self.versions().await?.get(name).and_then(|version| version.size_bytes))
    }

    /// Returns the names below a folder, without the folder's own name, and their sizes.
    pub async fn list(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        let prefix = format!("{folder}/");
        let from_prefix = self.versions().await?.range(prefix.clone()..);
        let inside = from_prefix.map_while(|(key, version)| Some((key.strip_prefix(&prefix)?, version.size_bytes)));
        Ok(inside.filter_map(|(name, size)| Some((name.to_owned(), size?))).collect())
    }

    async fn versions(&self) -> Result<&Versions> {
        self.versions.get_or_try_init(|| Box::pin(self.list_versions())).await
    }

    async fn list_versions(&self) -> Result<Versions> {
        let mut newest = Versions::new();
        let mut next = Some(VersionMarker::default());
        while let Some(after) = next {
            let page = retrying("the list of versions", self.patience, || self.objects.versions(&after)).await;
            let page = page.context("--as-of needs a bucket with versioning, and the right s3:ListBucketVersions")?;
            let page = page.context("the bucket does not exist")?;
            keep_newest(&mut newest, page.versions, self.time_ms);
            next = page.next;
        }
        Ok(newest)
    }
}

/// Of two versions with the same time, the one that is listed first is the newer.
fn keep_newest(newest: &mut Versions, listed: Vec<(String, Version)>, time_ms: i64) {
    for (key, version) in listed.into_iter().filter(|(_, version)| version.time_ms <= time_ms) {
        if newest.get(&key).is_none_or(|known| known.time_ms < version.time_ms) {
            newest.insert(key, version);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_in_force_is_the_newest_up_to_the_time() {
        // Some stores list the deletions after the writes.
        let history = [("third", 30, Some(1)), ("second", 10, Some(1)), ("first", 10, Some(1)), ("deletion", 20, None)];
        let listed = history.map(|(id, time_ms, size_bytes)| Version { id: id.into(), time_ms, size_bytes });
        let in_force = |time_ms| {
            let mut newest = Versions::new();
            keep_newest(&mut newest, listed.clone().map(|version| ("key".to_owned(), version)).into(), time_ms);
            newest.remove("key").map(|version| version.id).unwrap_or_default()
        };
        assert_eq!([9, 10, 19, 20, 30].map(in_force), ["", "second", "second", "deletion", "third"]);
    }
}
