//! Classifies RocksDB errors as damage, an I/O failure, or a folder that cannot be opened.
//!
//! Damage makes a store permanently unusable, so it is reported only when certain: a wrong checksum, a truncated file
//! or a missing file. A disk with I/O errors may recover after a restart, and a full disk has lost nothing. RocksDB has
//! no error kind for a missing file and reports some disk failures as corruption, so these cases are recognized by the
//! messages that its `io_posix.cc` builds from `errno`.

use std::path::Path;

use conclave_storage::EngineError;
use rocksdb::ErrorKind;

/// Message of `ENOENT`. It means that a file listed in the manifest is missing, or that the folder is gone.
const MISSING: &str = "No such file or directory";

/// `errno` messages of disk or system failures, which RocksDB may embed in a corruption error.
const FAILURES: [&str; 6] = [
    "Input/output error",
    "No space left on device",
    "Permission denied",
    "Read-only file system",
    "Too many open files",
    "Cannot allocate memory",
];

/// Converts an error from an open database.
pub fn failed(error: &rocksdb::Error) -> EngineError {
    match is_damage(error) {
        true => EngineError::Damaged(error.to_string()),
        false => EngineError::Io(error.to_string()),
    }
}

/// Converts an error from opening the database in `folder`.
pub fn open_failed(folder: &Path, error: &rocksdb::Error) -> EngineError {
    let folder = folder.display();
    let message = error.as_ref();
    match error.kind() {
        _ if is_damage(error) => EngineError::Damaged(format!("{folder}: {message}")),
        ErrorKind::IOError if is_locked(message) => EngineError::Open(format!(
            "{folder} is in use by another process; stop it, or give this node a folder of its own ({message})"
        )),
        ErrorKind::InvalidArgument if message.contains("Column families not opened") => EngineError::Open(format!(
            "{folder} was written by a newer version, which keeps data that this one does not know ({message})"
        )),
        ErrorKind::IOError => EngineError::Io(format!("{folder}: {message}")),
        _ => EngineError::Open(format!("{folder}: {message}")),
    }
}

fn is_damage(error: &rocksdb::Error) -> bool {
    let message = error.as_ref();
    match error.kind() {
        ErrorKind::Corruption => !FAILURES.iter().any(|failure| message.contains(failure)),
        ErrorKind::IOError => message.contains(MISSING),
        _ => false,
    }
}

/// True if the message says that the lock file is already held. A lock file that cannot be opened is a different error.
fn is_locked(message: &str) -> bool {
    message.contains("While lock file") || message.contains("lock hold by current process")
}
