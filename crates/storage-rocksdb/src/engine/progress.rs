//! Stores the number of the last WAL record that the SST files contain.
//!
//! The number is written with every batch, to a separate column family that is flushed with the others. Stores of
//! version 0.1.0 lack it, so their whole WAL is replayed.

use conclave_storage::EngineError;
use rocksdb::{ColumnFamily, DB, DEFAULT_COLUMN_FAMILY_NAME, WriteBatch};

use crate::errors::failed;

const KEY: &[u8] = b"record";

/// Returns RocksDB's default column family, which holds the record number.
pub fn family(db: &DB) -> &ColumnFamily {
    db.cf_handle(DEFAULT_COLUMN_FAMILY_NAME).expect("every database has it")
}

/// Adds the batch's WAL record number to the batch.
pub fn add(writes: &mut WriteBatch, record: u64) {
    writes.put(KEY, record.to_le_bytes());
}

/// Returns the number of the last flushed WAL record, or 0 if none is stored. Call it right after opening the database.
pub fn flushed(db: &DB) -> Result<u64, EngineError> {
    let record = db.get(KEY).map_err(|error| failed(&error))?;
    match record.as_deref().map(<[u8; 8]>::try_from) {
        None => Ok(0),
        Some(Ok(record)) => Ok(u64::from_le_bytes(record)),
        Some(Err(_)) => Err(EngineError::Foreign("the number of the last flushed record".to_owned())),
    }
}
