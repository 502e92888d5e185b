//! Rewrites ingested SST files one at a time, on a disk that has no space to rewrite them all at once.
//!
//! Ingested files hold their large values inline, and the range that they replace is freed only by their compaction.
//! They usually land in L0 or in the level that L0 is compacted into, and one compaction then takes all of them. So on
//! such a disk, the engine first opens more levels and limits the size of compactions. The files land further down, and
//! the engine compacts each by itself. That frees the old range, and moves the large values to blob files.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use conclave_storage::{Engine, EngineError, Family, KeyRange};
use parking_lot::Mutex;
use rocksdb::{BottommostLevelCompaction, CompactOptions};

use super::RocksEngine;

/// RocksDB's defaults of `max_bytes_for_level_base` and `max_compaction_bytes`.
const USUAL_LIMITS: (u64, u64) = (256 << 20, 25 * (64 << 20));
/// With this size of the level below L0, RocksDB uses several levels even for a tiny store.
const TINY_LEVEL_BYTES: u64 = 1;
/// Time after which a step starts no further compaction, so that a host stops promptly.
const STEP: Duration = Duration::from_secs(1);

/// The key range of one ingested file.
pub(crate) struct Piece {
    pub range: KeyRange,
    /// The part of the file that will move to blob files.
    pub large_value_bytes: u64,
}

#[derive(Default)]
pub(super) struct Settling {
    /// Is locked during an ingestion and during a step. `None` while the usual limits apply.
    pieces: Mutex<Option<VecDeque<Piece>>>,
    /// Sum of the pieces' large values, which the reserve does not count as SST files.
    large_value_bytes: AtomicU64,
}

impl Settling {
    pub(super) fn is_busy(&self) -> bool {
        self.pieces.try_lock().is_none_or(|pieces| pieces.is_some())
    }

    pub(super) fn large_value_bytes(&self) -> u64 {
        self.large_value_bytes.load(Ordering::Relaxed)
    }
}

impl RocksEngine {
    /// Runs `ingest`, which ingests files of `bytes` in all. Only one ingestion runs at a time.
    pub(crate) fn ingest_within_space(
        &self,
        family: Family,
        bytes: u64,
        new: Vec<Piece>,
        ingest: impl FnOnce() -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let mut pieces = self.settling.pieces.lock();
        self.measure_space();
        // One compaction of all files takes their size once more, and the reserve rises by up to as much.
        let is_tight = self.disk_space().is_some_and(|space| space.spare_bytes() / 2 < bytes);
        if family != Family::State || !is_tight {
            return ingest();
        }
        let pieces = pieces.get_or_insert_default();
        // A file lands above all keys of its range, so those must be in the last level.
        self.flush()?;
        new.iter().for_each(|piece| self.compact(&piece.range, BottommostLevelCompaction::Skip));
        self.limit_compactions((TINY_LEVEL_BYTES, self.options.staged_file_bytes))?;
        let large_value_bytes = new.iter().map(|piece| piece.large_value_bytes).sum();
        self.settling.large_value_bytes.fetch_add(large_value_bytes, Ordering::Relaxed);
        pieces.extend(new);
        ingest()
    }

    /// Takes one step to rewrite the ingested files. Returns true if it has done any work.
    pub(super) fn settle(&self) -> Result<bool, EngineError> {
        let Some(mut pieces) = self.settling.pieces.try_lock() else { return Ok(false) };
        let Some(waiting) = &mut *pieces else { return Ok(false) };
        let begun = Instant::now();
        while let Some(piece) = waiting.pop_front() {
            self.compact(&piece.range, BottommostLevelCompaction::ForceOptimized);
            self.settling.large_value_bytes.fetch_sub(piece.large_value_bytes, Ordering::Relaxed);
            // The old large values are garbage now, and collecting it makes space for the next pieces.
            self.hurry();
            if begun.elapsed() >= STEP {
                return Ok(true);
            }
        }
        self.limit_compactions(USUAL_LIMITS)?;
        *pieces = None;
        Ok(true)
    }

    fn compact(&self, range: &KeyRange, last_level: BottommostLevelCompaction) {
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(last_level);
        self.db.compact_range_cf_opt(self.family(Family::State), Some(&range.from), Some(&range.to), &options);
    }

    fn limit_compactions(&self, (level_bytes, compaction_bytes): (u64, u64)) -> Result<(), EngineError> {
        let [level_bytes, compaction_bytes] = [level_bytes, compaction_bytes].map(|bytes| bytes.to_string());
        let options = [("max_bytes_for_level_base", &*level_bytes), ("max_compaction_bytes", &*compaction_bytes)];
        self.db.set_options_cf(self.family(Family::State), &options).map_err(|error| self.failed(&error))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use conclave_storage::{Damage, EngineView, WriteBatch};

    use super::*;
    use crate::RocksOptions;
    use crate::engine::tests::random_bytes;

    #[test]
    fn range_that_is_replaced_on_a_full_disk_avoids_l0_and_ends_in_blob_files_without_its_old_values() {
        let folder = tempfile::tempdir().unwrap();
        let options = RocksOptions { staged_file_bytes: 1 << 20, ..RocksOptions::default() };
        let engine = Arc::new(RocksEngine::open(folder.path(), options, Damage::unattended()).unwrap());
        let noise: Vec<u8> = random_bytes().take(256 << 10).collect();
        let mut batch = WriteBatch::new();
        (0..24).for_each(|key| batch.put(Family::State, [1, key], &noise));
        [0, 2].into_iter().for_each(|neighbour| batch.put(Family::State, [neighbour, 0], b"kept"));
        engine.write(batch).unwrap();
        engine.set_disk_reserve(u64::MAX);

        let mut staging = engine.clone().stage(Family::State, KeyRange { from: vec![1], to: vec![1, 0xff] }).unwrap();
        (0..24).for_each(|key| staging.put(&[1, key], &noise[1..]).unwrap());
        staging.finish().unwrap();
        let space = staging.space();
        assert_eq!((space.written_bytes >> 20, space.reserve_bytes >> 10), (6, 0));
        staging.install().unwrap();
        let files = engine.db.live_files().unwrap();
        let large = files.iter().filter(|file| file.column_family_name == "state" && file.size > noise.len());
        assert!(large.clone().all(|file| file.level > 0), "{files:?}");
        assert!(engine.make_space());

        while engine.make_space() {
            engine.check_disk_space().unwrap();
        }
        let size = engine.store_size(engine.family(Family::State)).unwrap();
        assert_eq!((size.sst_bytes >> 18, (size.blob_bytes - size.garbage_bytes) >> 20), (0, 6), "{size:?}");
        assert_eq!(engine.get(Family::State, &[1, 23]).unwrap().unwrap(), noise[1..]);
        assert_eq!(engine.get(Family::State, &[2, 0]).unwrap().unwrap(), "kept");
    }
}
