//! The `SYNCED` file, which records the last write that was synced to disk, so that recovery can detect lost writes.
//!
//! Recovery replays the write-ahead log (WAL) up to the first invalid record. An invalid record may be a harmless torn
//! write after a power cut. It may also be corruption of synced data, and then stopping there would lose acknowledged
//! writes and votes. To tell the two cases apart, the `SYNCED` file holds the number of the last synced record. A store
//! whose WAL ends before that record refuses to open. The file also holds the length of RocksDB's manifest, whose last
//! records can be lost in the same way.
//!
//! Invariant: the position in the `SYNCED` file is never ahead of the synced WAL, because the file is written after the
//! WAL sync. The file itself is not synced after each update, so after a power cut it may hold an outdated position.
//! With an outdated position, the check at startup may miss lost writes, but it never rejects an intact store.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use conclave_storage::EngineError;

use crate::manifest::{self, ManifestPosition};

const FILE_NAME: &str = "SYNCED";

/// Size of the `SYNCED` file, which fits in one disk sector. Its fields are little-endian:
/// - the number of the last synced WAL record
/// - the manifest's number, length and checksum
/// - the format version
/// - a checksum of the preceding fields
const RECORD_BYTES: usize = 36;
const CONTENT_BYTES: usize = RECORD_BYTES - 4;
const FORMAT: u32 = 3;

pub struct SyncedPositionFile {
    file: File,
    recorded: Synced,
}

/// The positions up to which the WAL and the manifest are known to be durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Synced {
    /// Number of synced WAL records since the store was created.
    pub sequence: u64,
    pub manifest: ManifestPosition,
}

impl SyncedPositionFile {
    /// Opens the `SYNCED` file in `folder`, or creates it if the folder has no database yet. The file records the
    /// length and checksum of RocksDB's manifest. Fails if the manifest does not match them.
    pub fn open(folder: &Path) -> Result<Self, EngineError> {
        let path = folder.join(FILE_NAME);
        let record = match File::open(&path).and_then(|file| read(&file)) {
            Ok(record) if has_other_format_version(&record) => {
                return Err(EngineError::Open(format!(
                    "{} was written by another version, in a format that this one does not know",
                    folder.display()
                )));
            }
            Ok(record) => decode(&record),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(failed("read", &path, &error)),
        };
        let has_database = manifest::has_database(folder).map_err(|error| failed("read", folder, &error))?;
        match record {
            Some(recorded) => {
                // Check RocksDB's manifest against the `SYNCED` file. Skip the check if the store's first start was
                // interrupted before it created the database.
                if has_database || recorded != Synced::default() {
                    manifest::check(folder, &recorded.manifest)?;
                }
                Self::resume(&path, recorded).map_err(|error| failed("open", &path, &error))
            }
            // There is neither a database nor a valid `SYNCED` file: the store is new, or its creation was interrupted.
            None if !has_database => Self::create(folder, &path).map_err(|error| failed("create", &path, &error)),
            None => Err(EngineError::Damaged(format!(
                "{} is missing or torn, so nothing shows that the database beside it is whole",
                path.display()
            ))),
        }
    }

    /// Fails if the WAL has lost synced records, that is, if its last record number `latest` is lower than the number
    /// in the `SYNCED` file.
    pub fn check(&self, latest: u64) -> Result<(), EngineError> {
        let recorded = self.recorded.sequence;
        if latest < recorded {
            return Err(EngineError::Damaged(format!(
                "the write-ahead log ends at record {latest}, but was synced up to {recorded}: it lost synced writes"
            )));
        }
        Ok(())
    }

    /// Writes the positions up to which the WAL and the manifest are durable to the `SYNCED` file, if they have
    /// changed.
    pub fn record(&mut self, synced: Synced) -> io::Result<()> {
        let synced = Synced { sequence: synced.sequence.max(self.recorded.sequence), ..synced };
        if synced != self.recorded {
            self.file.write_all_at(&encode(&synced), 0)?;
            self.recorded = synced;
        }
        Ok(())
    }

    fn resume(path: &Path, recorded: Synced) -> io::Result<Self> {
        let file = OpenOptions::new().write(true).open(path)?;
        // The previous process updated the file without syncing it. Sync once at startup to make that update durable.
        file.sync_data()?;
        Ok(SyncedPositionFile { file, recorded })
    }

    /// Creates and syncs the `SYNCED` file before the database is created. If a database is later found without the
    /// file, the file must have been lost.
    fn create(folder: &Path, path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().write(true).create(true).truncate(true).open(path)?;
        let recorded = Synced::default();
        file.write_all_at(&encode(&recorded), 0)?;
        file.sync_all()?;
        File::open(folder)?.sync_all()?;
        Ok(SyncedPositionFile { file, recorded })
    }
}

/// Reads up to `RECORD_BYTES` bytes of the `SYNCED` file. Returns fewer bytes if the file is shorter.
fn read(file: &File) -> io::Result<Vec<u8>> {
    let mut record = vec![0; RECORD_BYTES];
    let mut length = 0;
    while length < RECORD_BYTES {
        match file.read_at(&mut record[length..], length as u64)? {
            0 => break,
            read => length += read,
        }
    }
    record.truncate(length);
    Ok(record)
}

fn encode(synced: &Synced) -> [u8; RECORD_BYTES] {
    let mut record = [0; RECORD_BYTES];
    record[..8].copy_from_slice(&synced.sequence.to_le_bytes());
    record[8..16].copy_from_slice(&synced.manifest.number.to_le_bytes());
    record[16..24].copy_from_slice(&synced.manifest.length.to_le_bytes());
    record[24..28].copy_from_slice(&synced.manifest.checksum.to_le_bytes());
    record[28..CONTENT_BYTES].copy_from_slice(&FORMAT.to_le_bytes());
    let checksum = crc32c::crc32c(&record[..CONTENT_BYTES]);
    record[CONTENT_BYTES..].copy_from_slice(&checksum.to_le_bytes());
    record
}

fn has_other_format_version(record: &[u8]) -> bool {
    let Some((content, checksum)) = record.split_at_checked(CONTENT_BYTES) else { return false };
    content[28..] != FORMAT.to_le_bytes() && checksum == crc32c::crc32c(content).to_le_bytes()
}

fn decode(record: &[u8]) -> Option<Synced> {
    let record: &[u8; RECORD_BYTES] = record.try_into().ok()?;
    let number = |at: usize| Some(u64::from_le_bytes(*record[at..].first_chunk()?));
    let checksum = u32::from_le_bytes(*record[24..].first_chunk()?);
    let manifest = ManifestPosition { number: number(8)?, length: number(16)?, checksum };
    let synced = Synced { sequence: number(0)?, manifest };
    (*record == encode(&synced)).then_some(synced)
}

fn failed(action: &str, path: &Path, error: &io::Error) -> EngineError {
    let message = format!("cannot {action} {}: {error}", path.display());
    match error.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::NotADirectory => EngineError::Open(message),
        _ => EngineError::Io(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn synced(sequence: u64) -> Synced {
        Synced { sequence, ..Synced::default() }
    }

    /// Creates an empty manifest and a `CURRENT` file that names it.
    fn create_manifest(folder: &Path) {
        std::fs::write(folder.join("CURRENT"), "MANIFEST-000001\n").unwrap();
        std::fs::write(folder.join("MANIFEST-000001"), "").unwrap();
    }

    #[test]
    fn synced_position_survives_reopening_and_never_decreases() {
        let folder = tempfile::tempdir().unwrap();
        let mut record = SyncedPositionFile::open(folder.path()).unwrap();
        create_manifest(folder.path());
        record.record(synced(7)).unwrap();
        record.record(synced(3)).unwrap();
        drop(record);

        let record = SyncedPositionFile::open(folder.path()).unwrap();
        record.check(7).unwrap();
        assert!(matches!(record.check(6), Err(EngineError::Damaged(_))));
    }

    #[test]
    fn store_with_a_corrupt_synced_position_file_fails_to_open() {
        let folder = tempfile::tempdir().unwrap();
        create_manifest(folder.path());
        let whole = Synced { sequence: 7, manifest: ManifestPosition { number: 1, length: 0, checksum: 0 } };
        std::fs::write(folder.path().join(FILE_NAME), encode(&whole)).unwrap();
        SyncedPositionFile::open(folder.path()).unwrap();
        for position in 0..RECORD_BYTES {
            let mut record = encode(&whole);
            record[position] ^= 0x10;
            std::fs::write(folder.path().join(FILE_NAME), record).unwrap();
            assert!(matches!(SyncedPositionFile::open(folder.path()), Err(EngineError::Damaged(_))));
        }
    }

    #[test]
    fn store_of_another_format_is_refused_but_not_reported_as_damaged() {
        for format in [FORMAT - 1, FORMAT + 1] {
            let folder = tempfile::tempdir().unwrap();
            create_manifest(folder.path());
            let mut record = encode(&synced(7));
            record[28..CONTENT_BYTES].copy_from_slice(&format.to_le_bytes());
            let checksum = crc32c::crc32c(&record[..CONTENT_BYTES]);
            record[CONTENT_BYTES..].copy_from_slice(&checksum.to_le_bytes());
            std::fs::write(folder.path().join(FILE_NAME), record).unwrap();
            assert!(matches!(SyncedPositionFile::open(folder.path()), Err(EngineError::Open(_))));
        }
    }

    #[test]
    fn database_fails_to_open_if_the_file_with_its_last_synced_position_is_missing() {
        for file in ["CURRENT", "000004.log", "WAL-0", "000009.sst", "000010.blob", "MANIFEST-000005"] {
            let folder = tempfile::tempdir().unwrap();
            std::fs::write(folder.path().join(file), "").unwrap();
            assert!(matches!(SyncedPositionFile::open(folder.path()), Err(EngineError::Damaged(_))), "{file}");
        }
    }

    #[test]
    fn store_with_a_synced_file_but_no_database_fails_to_open_as_damaged() {
        let folder = tempfile::tempdir().unwrap();
        SyncedPositionFile::open(folder.path()).unwrap().record(synced(7)).unwrap();
        assert!(matches!(SyncedPositionFile::open(folder.path()), Err(EngineError::Damaged(_))));
    }

    #[test]
    fn store_opens_after_an_interrupted_first_start() {
        let folder = tempfile::tempdir().unwrap();
        File::create(folder.path().join(FILE_NAME)).unwrap();
        SyncedPositionFile::open(folder.path()).unwrap();
        File::create(folder.path().join("MANIFEST-000001")).unwrap();
        SyncedPositionFile::open(folder.path()).unwrap();
    }
}
