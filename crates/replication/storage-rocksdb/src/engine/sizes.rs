//! Estimates the disk space of key ranges: their part of the SST files, and their own large values.

use std::time::{Duration, Instant};

use conclave_storage::{EngineError, Family, KeyRange};
use parking_lot::Mutex;
use rocksdb::properties::SSTABLES;

use super::RocksEngine;
use crate::blob_files;
use crate::blob_sizes::{BlobCensus, BlobSizes};

/// Time for which one step reads blob files. The steps take a tenth of one thread until all files are read.
const STEP: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct Sizes {
    /// The census, and the result of `RocksEngine::version` at which it got its files. Is locked during reads.
    census: Mutex<(BlobCensus, Option<u64>)>,
    blobs: Mutex<BlobSizes>,
}

impl RocksEngine {
    pub(super) fn estimate_ranges(&self, family: Family, ranges: &[KeyRange]) -> Vec<u64> {
        let asked: Vec<_> = ranges.iter().map(|range| rocksdb::Range::new(&range.from, &range.to)).collect();
        let tables = self.db.get_approximate_sizes_cf(self.family(family), &asked);
        if family != Family::State {
            return tables;
        }
        let blobs = self.sizes.blobs.lock();
        tables.into_iter().zip(ranges).map(|(bytes, range)| bytes + blobs.of_range(range)).collect()
    }

    /// Takes one step to learn the keys of new blob files.
    pub(super) fn count_blobs(&self) -> Result<(), EngineError> {
        let (census, listed_at) = &mut *self.sizes.census.lock();
        let version = Some(self.version()?);
        let has_changed = *listed_at != version;
        if has_changed {
            let listing = self.db.property_value_cf(self.family(Family::State), SSTABLES);
            let listing = listing.map_err(|error| self.failed(&error))?.unwrap_or_default();
            census.follow(blob_files::parse_with_garbage(&listing));
            *listed_at = version;
        }
        if census.read(self.db.path(), Instant::now() + STEP) || has_changed {
            let sizes = census.sizes();
            *self.sizes.blobs.lock() = sizes;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use conclave_storage::{Damage, Engine, WriteBatch};

    use super::*;
    use crate::RocksOptions;
    use crate::engine::tests::random_bytes;

    fn range(shard: u8) -> KeyRange {
        KeyRange { from: vec![0, shard, 0, b'o'], to: vec![0, shard, 0xff] }
    }

    fn wait_for_mib(engine: &RocksEngine, expected: [u64; 3]) {
        let begun = Instant::now();
        loop {
            engine.check_disk_space().unwrap();
            let sizes = engine.estimate_bytes(Family::State, &[1, 2, 3].map(range));
            if sizes.iter().map(|bytes| (bytes + (1 << 19)) >> 20).eq(expected) {
                return;
            }
            assert!(begun.elapsed() < Duration::from_secs(20), "{sizes:?}");
        }
    }

    #[test]
    fn large_values_count_in_their_own_range_also_after_a_restart_and_a_deletion() {
        let folder = tempfile::tempdir().unwrap();
        let open = || RocksEngine::open(folder.path(), RocksOptions::default(), Damage::unattended()).unwrap();
        let (engine, noise) = (open(), random_bytes().take(1 << 20).collect::<Vec<u8>>());
        let mut batch = WriteBatch::new();
        for (shard, values) in [(1, 8), (3, 2)] {
            (0..values).for_each(|key| batch.put(Family::State, [0, shard, 1, key], &noise));
        }
        for (key, small) in (0u16..).zip(noise.chunks(1 << 10)) {
            batch.put(Family::State, [&[0, 2, 1][..], &key.to_be_bytes()].concat(), small);
        }
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        wait_for_mib(&engine, [8, 1, 2]);
        drop(engine);
        let engine = open();
        wait_for_mib(&engine, [8, 1, 2]);

        let mut batch = WriteBatch::new();
        (1..8).for_each(|key| batch.delete(Family::State, [0, 1, 1, key]));
        engine.write(batch).unwrap();
        engine.db.compact_range_cf(engine.family(Family::State), None::<&[u8]>, None::<&[u8]>);
        // The file has 3 MiB of live values, which bounds the first range.
        wait_for_mib(&engine, [3, 1, 2]);
    }
}
