//! One WAL file that is open for writing. The file grows in steps, so that most syncs do not change its length.
//!
//! Recovery needs no record of where the zeros begin: zeros fail the checksum of a record, just as the old records in a
//! reused file do.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Step by which a small write extends a WAL file, with zeros after the records. A sync that changes a file's length
/// must also write the file's metadata, which takes about half as long again as a sync of the data alone.
const GROWTH_STEP: u64 = 64 << 10;
/// Size from which a WAL file grows in steps, so that the zeros never make up more than a fifth of a file.
const MIN_PADDED_FILE_BYTES: u64 = 4 * GROWTH_STEP;
/// Maximum size of a write that is padded. With larger writes, the zeros would save few metadata writes.
const MAX_PADDED_WRITE_BYTES: u64 = GROWTH_STEP / 4;

pub struct WalFile {
    file: File,
    length: u64,
}

impl WalFile {
    /// Opens the file with its old content, or creates it.
    pub fn open(path: &Path) -> io::Result<WalFile> {
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
        Ok(WalFile { length: file.metadata()?.len(), file })
    }

    /// Writes `bytes` at `position`. If a small write extends the file, also writes zeros up to the next multiple of
    /// `GROWTH_STEP`.
    pub fn write_at(&mut self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.file.write_all_at(bytes, position)?;
        let end = position + bytes.len() as u64;
        if bytes.is_empty() || end <= self.length {
            return Ok(());
        }
        self.length = end;
        if end >= MIN_PADDED_FILE_BYTES && bytes.len() as u64 <= MAX_PADDED_WRITE_BYTES {
            // Write real zeros. Space that is only reserved needs a metadata write when each block is first used.
            self.length = end.next_multiple_of(GROWTH_STEP);
            self.file.write_all_at(&vec![0; (self.length - end) as usize], end)?;
        }
        Ok(())
    }

    /// Truncates the file if it is longer than `length`.
    pub fn shorten_to(&mut self, length: u64) -> io::Result<()> {
        if self.length > length {
            self.file.set_len(length)?;
            self.length = length;
        }
        Ok(())
    }

    pub fn sync_with(&self, sync: fn(&File) -> io::Result<()>) -> io::Result<()> {
        sync(&self.file)
    }
}
