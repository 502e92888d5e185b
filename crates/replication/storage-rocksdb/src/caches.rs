//! The store's two caches.
//!
//! A cache keeps a deleted large value until newer entries push it out. Large values therefore have a small cache of
//! their own, where they displace no blocks, and leave no gaps between blocks in the allocator's memory.

use rocksdb::{Cache, LruCacheOptions};

use crate::RocksOptions;

/// A value is cached only if it fits into one shard, so there are just eight.
const BLOB_SHARD_BITS: i32 = 3;

pub(crate) struct Caches {
    pub(crate) blocks: Cache,
    pub(crate) blobs: Cache,
}

impl Caches {
    pub(crate) fn new(options: &RocksOptions) -> Caches {
        let mut blobs = LruCacheOptions::default();
        blobs.set_capacity(options.blob_cache_bytes);
        blobs.set_num_shard_bits(BLOB_SHARD_BITS);
        Caches { blocks: Cache::new_lru_cache(options.block_cache_bytes), blobs: Cache::new_lru_cache_opts(&blobs) }
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        (self.blocks.get_usage() + self.blobs.get_usage()) as u64
    }
}

#[cfg(test)]
mod tests;
