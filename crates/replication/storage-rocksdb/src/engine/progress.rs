//! Stores the number of the last WAL record whose writes have been flushed to SST files.
//!
//! Every batch writes its record number to a separate column family, which is flushed together with the other families.
//! Conclave 0.1.0 did not store this number, so a store written by that version replays its whole WAL.

use conclave_storage::EngineError;
use rocksdb::{ColumnFamily, DB, DEFAULT_COLUMN_FAMILY_NAME, WriteBatch};

use crate::errors::failed;

const KEY: &[u8] = b"record";
/// Size of the key and the value that [`add`] appends.
pub const KEY_AND_VALUE_BYTES: usize = KEY.len() + size_of::<u64>();

/// Returns RocksDB's default column family, which holds the number of the last WAL record written.
pub fn family(db: &DB) -> &ColumnFamily {
    db.cf_handle(DEFAULT_COLUMN_FAMILY_NAME).expect("every database has it")
}

/// Appends a put to `writes` that stores `record`, the number of the WAL record that holds this batch.
pub fn add(writes: &mut WriteBatch, record: u64) {
    writes.put(KEY, record.to_le_bytes());
}

/// Returns the number of the last WAL record whose writes are in SST files, or 0 if no number is stored. Call this
/// function before the first write to the opened database, because every write overwrites the stored number.
pub fn flushed(db: &DB) -> Result<u64, EngineError> {
    let record = db.get(KEY).map_err(|error| failed(&error))?;
    match record.as_deref().map(<[u8; 8]>::try_from) {
        None => Ok(0),
        Some(Ok(record)) => Ok(u64::from_le_bytes(record)),
        Some(Err(_)) => Err(EngineError::Foreign("the number of the last flushed record".to_owned())),
    }
}
