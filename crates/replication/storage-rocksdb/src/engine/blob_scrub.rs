//! Verifies all blob files of the store, one record at a time.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use conclave_storage::EngineError;

use super::RocksEngine;
use super::garbage::list_blob_files;
use crate::blob_files::BlobFile;
use crate::blob_records::BlobRecords;

/// One pass over the blob files that existed when the pass began. Yields the size of each verified record.
pub(super) struct BlobScrub {
    engine: Arc<RocksEngine>,
    files: Vec<(BlobFile, BlobRecords)>,
}

impl BlobScrub {
    pub(super) fn begin(engine: Arc<RocksEngine>) -> Result<BlobScrub, EngineError> {
        let files = list_blob_files(&engine.db).map_err(|error| engine.failed(&error))?;
        let files = files.into_iter().rev().map(|file| (file, BlobRecords::new(file.bytes))).collect();
        Ok(BlobScrub { engine, files })
    }

    /// Reports the store as damaged, unless the disk has failed or a compaction has deleted the file meanwhile.
    fn judge(&self, file: BlobFile, error: &io::Error) -> Result<(), EngineError> {
        let engine = &self.engine;
        if !list_blob_files(&engine.db).map_err(|error| engine.failed(&error))?.contains(&file) {
            return Ok(());
        }
        let reason = format!("{}: {error}", file.path(engine.db.path()).display());
        if !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::NotFound) {
            return Err(EngineError::Io(reason));
        }
        engine.damage.report(&reason);
        Err(EngineError::Damaged(reason))
    }
}

impl Iterator for BlobScrub {
    type Item = Result<u64, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (file, mut records) = self.files.pop()?;
        let verified = records.verify_next(&file.path(self.engine.db.path()));
        if verified.is_ok() && !records.is_finished() {
            self.files.push((file, records));
        }
        Some(verified.or_else(|error| self.judge(file, &error).map(|()| 0)))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use conclave_storage::{Damage, Engine, EngineView, Family, WriteBatch};

    use super::*;
    use crate::RocksOptions;

    /// Returns a store with one blob file, whose first value is deleted and whose second value is in the cache.
    fn store(folder: &Path) -> (Arc<RocksEngine>, PathBuf) {
        let engine = RocksEngine::open(folder, RocksOptions::default(), Damage::unattended()).unwrap();
        let mut batch = WriteBatch::new();
        (0..2u8).for_each(|key| batch.put(Family::State, [key], vec![key; 20_000]));
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        delete(&engine, 0);
        engine.get(Family::State, &[1]).unwrap().unwrap();
        let path = list_blob_files(&engine.db).unwrap()[0].path(folder);
        (Arc::new(engine), path)
    }

    fn delete(engine: &RocksEngine, key: u8) {
        let mut batch = WriteBatch::new();
        batch.delete(Family::State, [key]);
        engine.write(batch).unwrap();
    }

    #[test]
    fn flipped_bit_is_found_in_cached_values_deleted_values_and_the_footer() {
        let folder = tempfile::tempdir().unwrap();
        let (engine, path) = store(folder.path());
        let scrub = || engine.clone().verify_files().unwrap().sum::<Result<u64, _>>();
        let whole = fs::read(&path).unwrap();
        assert_eq!((scrub().unwrap(), engine.damage().reported()), (whole.len() as u64 - 30, None));
        for position in 30..whole.len() {
            let mut flipped = whole.clone();
            flipped[position] ^= 1 << (position % 8);
            fs::write(&path, flipped).unwrap();
            assert!(matches!(scrub(), Err(EngineError::Damaged(_))), "byte {position}");
        }
        assert!(engine.damage().reported().unwrap().contains(".blob"));
        fs::write(&path, &whole[..whole.len() - 1]).unwrap();
        assert!(matches!(scrub(), Err(EngineError::Damaged(_))));
    }

    #[test]
    fn file_that_a_compaction_deletes_during_the_scrub_is_no_damage() {
        let folder = tempfile::tempdir().unwrap();
        let (engine, path) = store(folder.path());
        let scrub = engine.clone().verify_files().unwrap();
        delete(&engine, 1);
        engine.db.compact_range_cf(engine.family(Family::State), None::<&[u8]>, None::<&[u8]>);
        // RocksDB deletes the file in the background, and may not have done so yet.
        let _ = fs::remove_file(path);
        assert_eq!((scrub.sum::<Result<u64, _>>().unwrap(), engine.damage().reported()), (0, None));
    }
}
