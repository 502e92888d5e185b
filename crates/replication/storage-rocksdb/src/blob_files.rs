//! Lists RocksDB's blob files, and decides when RocksDB should rewrite them.
//!
//! A flush writes large values to a blob file, and only references to them to the SST file. Compactions then rewrite
//! the references but not the values. RocksDB deletes a blob file once all its values are deleted. Until then, the
//! deleted values stay in the file as *garbage*.
//!
//! RocksDB's garbage collection copies the live values of the oldest blob files into new files. If it is always on, it
//! does so in every compaction, even if the files hold no garbage. The engine therefore switches it on only while
//! [`StoreSize::needs_garbage_collection`] is true.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use conclave_storage::EngineError;

/// Total size of the header and the footer of a blob file.
const HEADER_AND_FOOTER_BYTES: u64 = 30 + 32;

/// Garbage is collected once it exceeds a fifth of all files, but not while it is smaller than `MIN_GARBAGE_BYTES`.
const GARBAGE_DIVISOR: u64 = 5;
const MIN_GARBAGE_BYTES: u64 = 1 << 20;
/// One step of garbage collection copies at most an eighth of the store. The originals of the copied values count as
/// garbage until the step ends. A step must therefore be smaller than the garbage limit, or garbage collection could
/// keep itself running.
const STEP_DIVISOR: u64 = 8;
/// Factor by which the garbage limit and the step shrink while disk space is short.
const SHORTAGE_DIVISOR: u64 = 8;
/// Further limit on a step, because the copies need free disk space. A step may also rewrite every SST file, so the
/// limit rises to the size of the SST files if they are larger.
const STEP_BYTES: u64 = 1 << 30;
/// Garbage collection also merges small blob files, because each open file takes a file descriptor. It runs if there
/// are more than `BASE_FILES`, plus one for each `BYTES_PER_FILE` of the store. A flush of only large values writes a
/// file of at least 8 MiB, so the files of a long queue are never merged.
const BASE_FILES: u64 = 512;
const BYTES_PER_FILE: u64 = 4 << 20;

/// A blob file that the manifest lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlobFile {
    pub number: u64,
    pub bytes: u64,
}

impl BlobFile {
    pub fn path(&self, folder: &Path) -> PathBuf {
        folder.join(format!("{:06}.blob", self.number))
    }
}

/// Sizes of the files of one column family.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoreSize {
    pub sst_bytes: u64,
    pub blob_files: u64,
    /// Size of the blob files, including their garbage.
    pub blob_bytes: u64,
    pub garbage_bytes: u64,
    pub is_space_short: bool,
}

impl StoreSize {
    pub fn total_bytes(&self) -> u64 {
        self.sst_bytes + self.blob_bytes
    }

    pub fn needs_garbage_collection(&self) -> bool {
        self.garbage_bytes > MIN_GARBAGE_BYTES.max(self.share(GARBAGE_DIVISOR))
            || self.blob_files > BASE_FILES + self.total_bytes() / BYTES_PER_FILE
    }

    /// Returns the share of `files` that one step of garbage collection copies, counted from the oldest file. The step
    /// covers at least one file.
    pub fn share_of_files_in_one_step(&self, files: &[BlobFile]) -> f64 {
        let step_bytes = self.share(STEP_DIVISOR).min(STEP_BYTES.max(self.sst_bytes));
        let mut bytes = 0;
        let fits = |file: &&BlobFile| {
            bytes += file.bytes;
            bytes <= step_bytes
        };
        let count = files.iter().take_while(fits).count().max(1);
        // RocksDB multiplies the share by the number of files and rounds down. The half guards against rounding errors.
        ((count as f64 + 0.5) / files.len() as f64).min(1.0)
    }

    fn share(&self, divisor: u64) -> u64 {
        self.total_bytes() / divisor / if self.is_space_short { SHORTAGE_DIVISOR } else { 1 }
    }
}

/// Reads the blob files, oldest first, from the text of RocksDB's property `rocksdb.sstables`. The Rust binding offers
/// no other list of them.
pub fn parse(listing: &str) -> Vec<BlobFile> {
    parse_with_garbage(listing).into_iter().map(|(file, _)| file).collect()
}

/// Like [`parse`], with the size of the garbage in each file.
pub fn parse_with_garbage(listing: &str) -> Vec<(BlobFile, u64)> {
    let file = |line: &str| {
        let (number, rest) = line.strip_prefix("blob_file_number: ")?.split_once(' ')?;
        let (bytes, _) = rest.split_once("total_blob_bytes: ")?.1.split_once(' ')?;
        let bytes = bytes.parse::<u64>().ok()? + HEADER_AND_FOOTER_BYTES;
        let garbage = rest.split_once("garbage_blob_bytes: ").and_then(|(_, bytes)| bytes.trim().parse().ok());
        Some((BlobFile { number: number.parse().ok()?, bytes }, garbage.unwrap_or(0)))
    };
    listing.lines().filter_map(file).collect()
}

/// Fails if a blob file that `list` returns is missing from `folder` or too short. RocksDB checks its SST files when it
/// opens a database, but not its blob files.
pub fn check(folder: &Path, mut list: impl FnMut() -> Result<Vec<BlobFile>, EngineError>) -> Result<(), EngineError> {
    for file in list()? {
        let path = file.path(folder);
        let length = length_or_zero(&path).map_err(|error| EngineError::Io(format!("{}: {error}", path.display())))?;
        // Ask again, because a compaction may have deleted the file since the first list was made.
        if length < file.bytes && list()?.contains(&file) {
            let (path, bytes) = (path.display(), file.bytes);
            return Err(EngineError::Damaged(format!("{path} is missing or shorter than its {bytes} bytes")));
        }
    }
    Ok(())
}

fn length_or_zero(path: &Path) -> io::Result<u64> {
    match path.metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
        found => found.map(|metadata| metadata.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn blobs(files: u64, mib: u64, garbage_mib: u64) -> StoreSize {
        StoreSize { blob_files: files, blob_bytes: mib * MIB, garbage_bytes: garbage_mib * MIB, ..StoreSize::default() }
    }

    #[test]
    fn garbage_is_collected_once_it_exceeds_a_fifth_of_all_files() {
        assert!(!blobs(10, 100, 20).needs_garbage_collection());
        assert!(blobs(10, 100, 21).needs_garbage_collection());
        assert!(!StoreSize { sst_bytes: 5 * MIB, ..blobs(10, 100, 21) }.needs_garbage_collection());
        assert!(StoreSize { is_space_short: true, ..blobs(10, 100, 3) }.needs_garbage_collection());
        assert!(!blobs(1, 2, 1).needs_garbage_collection(), "too little to be worth the work");
    }

    #[test]
    fn many_small_files_are_merged_but_the_files_of_a_long_queue_are_not() {
        assert!(!blobs(520, 32, 0).needs_garbage_collection());
        assert!(blobs(521, 32, 0).needs_garbage_collection());
        assert!(!blobs(100_000, 800_000, 0).needs_garbage_collection());
    }

    #[test]
    fn step_covers_the_oldest_files_up_to_its_limit_but_at_least_one_file() {
        let files_in_step = |sst_mib: u64, file_mib: &[u64]| {
            let size = StoreSize { sst_bytes: sst_mib * MIB, ..blobs(0, file_mib.iter().sum(), 0) };
            let files: Vec<_> = file_mib.iter().map(|mib| BlobFile { number: 1, bytes: mib * MIB }).collect();
            (size.share_of_files_in_one_step(&files) * files.len() as f64) as usize
        };
        assert_eq!(files_in_step(0, &[8; 49]), 6);
        assert_eq!(files_in_step(0, &[1, 1, 1, 1, 60]), 4);
        assert_eq!(files_in_step(0, &[60, 1, 1, 1, 1]), 1);
        assert_eq!(files_in_step(1_000, &[8, 8]), 2);
        assert_eq!(files_in_step(0, &[64; 1_000]), 16);
        assert_eq!(files_in_step(2_048, &[64; 1_000]), 32);
    }

    #[test]
    fn file_that_a_compaction_deletes_during_the_check_is_no_damage() {
        let folder = tempfile::tempdir().unwrap();
        let file = BlobFile { number: 7, bytes: 100 };
        let mut listed = vec![file];
        assert!(check(folder.path(), || Ok(std::mem::take(&mut listed))).is_ok());
        assert!(matches!(check(folder.path(), || Ok(vec![file])), Err(EngineError::Damaged(_))));
    }
}
