//! Switches RocksDB's garbage collection of blob files on and off, by the rules in [`blob_files`].

use conclave_storage::{EngineError, Family};
use rocksdb::properties::{LIVE_SST_FILES_SIZE, SSTABLES};
use rocksdb::{CStrLike, ColumnFamily, DB};

use super::RocksEngine;
use crate::blob_files::{self, BlobFile, StoreSize};

/// The setting of RocksDB's garbage collection that the engine made last.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) enum GarbageCollection {
    #[default]
    Off,
    /// On, with a step that suits a store of this size.
    On(StoreSize),
    /// RocksDB reported an error for the last change, but may have made the change anyway.
    Unknown,
}

/// Returns the blob files of the `State` family, oldest first. The other families have none.
pub(super) fn list_blob_files(db: &DB) -> Result<Vec<BlobFile>, rocksdb::Error> {
    let state = db.cf_handle(Family::State.name()).expect("every family was opened");
    Ok(blob_files::parse(&db.property_value_cf(state, SSTABLES)?.unwrap_or_default()))
}

impl RocksEngine {
    /// Returns true while the garbage collection is on.
    pub(super) fn adjust_garbage_collection(&self) -> Result<bool, EngineError> {
        let mut setting = self.garbage_collection.lock();
        let size = self.store_size(self.family(Family::State)).map_err(|error| self.failed(&error))?;
        let wanted = if size.needs_garbage_collection() { GarbageCollection::On(size) } else { GarbageCollection::Off };
        if *setting != wanted {
            *setting = GarbageCollection::Unknown;
            self.set_garbage_collection(wanted).map_err(|error| self.failed(&error))?;
            *setting = wanted;
        }
        Ok(wanted != GarbageCollection::Off)
    }

    fn set_garbage_collection(&self, wanted: GarbageCollection) -> Result<(), rocksdb::Error> {
        let state = self.family(Family::State);
        let GarbageCollection::On(size) = wanted else {
            return self.db.set_options_cf(state, &[("enable_blob_garbage_collection", "false")]);
        };
        let share = size.share_of_files_in_one_step(&list_blob_files(&self.db)?).to_string();
        let options = [
            ("enable_blob_garbage_collection", "true"),
            ("blob_garbage_collection_age_cutoff", &share),
            // Copy the oldest files even if they hold no garbage, because RocksDB reaches newer files only after them.
            ("blob_garbage_collection_force_threshold", "0"),
        ];
        self.db.set_options_cf(state, &options)
    }

    pub(super) fn store_size(&self, family: &ColumnFamily) -> Result<StoreSize, rocksdb::Error> {
        Ok(StoreSize {
            sst_bytes: self.number(family, LIVE_SST_FILES_SIZE)?,
            blob_files: self.number(family, c"rocksdb.num-blob-files")?,
            blob_bytes: self.number(family, c"rocksdb.live-blob-file-size")?,
            garbage_bytes: self.number(family, c"rocksdb.live-blob-file-garbage-size")?,
            is_space_short: self.space.lock().should_hurry(),
        })
    }

    fn number(&self, family: &ColumnFamily, property: impl CStrLike) -> Result<u64, rocksdb::Error> {
        Ok(self.db.property_int_value_cf(family, property)?.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests;
