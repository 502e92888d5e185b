//! Classifies RocksDB errors as damage (corrupt or missing data), an I/O failure, or a folder that cannot be opened.
//!
//! A store that is reported as damaged is never used again. So only certain evidence counts as damage: a wrong
//! checksum, a truncated file or a missing file. I/O errors do not count, because the disk may recover after a restart.
//! A full disk does not count either, because it has lost nothing.
//!
//! RocksDB has no error kind for a missing file, and it reports some disk failures as corruption. This module
//! recognizes both cases by the text of the error. RocksDB's `io_posix.cc` builds that text from `errno`.

use std::path::Path;

use conclave_storage::EngineError;
use rocksdb::ErrorKind;

/// Error message of `ENOENT`. From RocksDB, it means that a file listed in the manifest is missing, or that the
/// database's folder is gone.
const MISSING: &str = "No such file or directory";

/// `errno` messages that indicate a failing disk or system. RocksDB may report these failures as corruption, but they
/// do not prove that data is damaged.
const FAILURES: [&str; 6] = [
    "Input/output error",
    "No space left on device",
    "Permission denied",
    "Read-only file system",
    "Too many open files",
    "Cannot allocate memory",
];

/// Converts the error of an operation on an open database to `EngineError::Damaged` or `EngineError::Io`.
pub fn failed(error: &rocksdb::Error) -> EngineError {
    match indicates_damaged_data(error) {
        true => EngineError::Damaged(error.to_string()),
        false => EngineError::Io(error.to_string()),
    }
}

/// Converts an error from opening the database in `folder`.
pub fn convert_open_error(folder: &Path, error: &rocksdb::Error) -> EngineError {
    let folder = folder.display();
    let message = error.as_ref();
    match error.kind() {
        _ if indicates_damaged_data(error) => EngineError::Damaged(format!("{folder}: {message}")),
        ErrorKind::IOError if is_database_locked_message(message) => EngineError::Open(format!(
            "{folder} is in use by another process; stop it, or give this node a folder of its own ({message})"
        )),
        ErrorKind::InvalidArgument if message.contains("Column families not opened") => EngineError::Open(format!(
            "{folder} was written by a newer version, which keeps data that this one does not know ({message})"
        )),
        ErrorKind::IOError => EngineError::Io(format!("{folder}: {message}")),
        _ => EngineError::Open(format!("{folder}: {message}")),
    }
}

fn indicates_damaged_data(error: &rocksdb::Error) -> bool {
    let message = error.as_ref();
    match error.kind() {
        ErrorKind::Corruption => !FAILURES.iter().any(|failure| message.contains(failure)),
        ErrorKind::IOError => message.contains(MISSING),
        _ => false,
    }
}

/// True if RocksDB's error message says that the database is already locked. False if RocksDB merely could not open the
/// lock file.
fn is_database_locked_message(message: &str) -> bool {
    message.contains("While lock file") || message.contains("lock hold by current process")
}
