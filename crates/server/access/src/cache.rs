//! Remembers verified credentials, so that a repeated call needs no signature check and no JSON parsing.

use std::collections::HashMap;
use std::sync::Arc;

use conclave_types::{ClusterUuid, Timestamp};

use crate::Identity;

/// Maximum size of each of the cache's two maps (generations). New entries go into the newer map. When it reaches this
/// size, the cache drops the older map and starts an empty one.
const GENERATION_BYTES: usize = 16 << 20;
/// Estimated size of a cache entry in bytes, without the parts whose size depends on the credential's length.
const ENTRY_BYTES: usize = 512;

/// A bounded map from credentials to identities. The cache consists of two maps, `newer` and `older`. When `newer` is
/// full, it replaces `older`, whose entries are dropped. Reading an entry moves it to `newer`, so credentials in use
/// stay cached.
#[derive(Default)]
pub(crate) struct Cache {
    newer: HashMap<Box<str>, Entry>,
    older: HashMap<Box<str>, Entry>,
    newer_bytes: usize,
}

#[derive(Clone)]
pub(crate) struct Entry {
    pub identity: Arc<Identity>,
    /// The time from which the credential must be verified again.
    pub until: Timestamp,
    /// The cluster whose keys verified the credential. Another cluster may have other keys under the same ids.
    pub cluster: ClusterUuid,
}

impl Cache {
    pub fn get(&mut self, credential: &str) -> Option<Entry> {
        if let Some(entry) = self.newer.get(credential) {
            return Some(entry.clone());
        }
        let entry = self.older.remove(credential)?;
        self.insert(credential, entry.clone());
        Some(entry)
    }

    pub fn insert(&mut self, credential: &str, entry: Entry) {
        if self.newer_bytes >= GENERATION_BYTES {
            self.older = std::mem::take(&mut self.newer);
            self.newer_bytes = 0;
        }
        // Count the credential's length twice: once for the key, and once for the cached claims, which repeat most of
        // the credential's content.
        self.newer_bytes += ENTRY_BYTES + 2 * credential.len();
        self.newer.insert(credential.into(), entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Scene;

    #[tokio::test]
    async fn many_new_credentials_neither_overfill_the_cache_nor_evict_a_frequently_used_one() {
        let scene = Scene::new();
        let identity = scene.verify(&scene.operator()).await.unwrap();
        let entry = Entry { identity, until: Timestamp(0), cluster: ClusterUuid([2; 16]) };
        let mut cache = Cache::default();
        cache.insert("in use", entry.clone());
        cache.insert("idle", entry.clone());
        let per_generation = GENERATION_BYTES / 8_192;
        for number in 0..5 * per_generation {
            cache.insert(&format!("{number:04096}"), entry.clone());
            assert!(cache.get("in use").is_some());
        }
        assert!(cache.get("idle").is_none());
        assert!(cache.newer.len() + cache.older.len() <= 2 * per_generation);
    }
}
