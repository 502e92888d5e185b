//! Tracks the synced length of RocksDB's manifest, to detect a truncated or replaced manifest.
//!
//! The manifest lists the database's SST files and logs. RocksDB appends records to the manifest and syncs each one.
//! RocksDB detects corruption in the middle of the manifest. However, it treats two kinds of damage as a harmless
//! incomplete last write:
//! - The manifest is truncated.
//! - A corrupt record claims to extend past the end of the file.
//!
//! In both cases RocksDB reports no error, and drops the affected manifest records and the SST files that they list. To
//! detect this loss, the engine keeps the manifest's synced length and checksum in the `SYNCED` file.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use conclave_storage::EngineError;

use crate::wal;

/// RocksDB's file that names the manifest in use.
const CURRENT: &str = "CURRENT";
const PREFIX: &str = "MANIFEST-";

/// Number of a new database's first manifest. RocksDB creates this manifest before the `CURRENT` file.
const FIRST: u64 = 1;

/// Size of each read while computing the checksum of a manifest.
const READ_BYTES: usize = 64 << 10;

/// Identifies a prefix of one manifest by file number, length and checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ManifestPosition {
    pub number: u64,
    pub length: u64,
    pub checksum: u32,
}

/// Tracks the length and checksum of the current manifest as it grows.
pub struct Manifest {
    folder: PathBuf,
    /// Inode of RocksDB's `CURRENT` file. RocksDB replaces that file when it switches to a new manifest, so a changed
    /// inode reveals the switch.
    current: u64,
    file: File,
    mark: ManifestPosition,
}

impl Manifest {
    /// Starts tracking the current manifest of the open database in `folder`. The tracked length is 0 until the first
    /// call of `mark`, even if the file is not empty.
    pub fn follow(folder: &Path) -> io::Result<Manifest> {
        let current = fs::metadata(folder.join(CURRENT))?.ino();
        // The `SYNCED` file will record the manifest number that `CURRENT` names. Sync the folder first, so that
        // `CURRENT` is durable by then.
        File::open(folder)?.sync_all()?;
        let number = current_manifest_number(folder)?.ok_or_else(|| io::Error::other("CURRENT names no manifest"))?;
        let file = File::open(path(folder, number))?;
        Ok(Manifest {
            folder: folder.to_owned(),
            current,
            file,
            mark: ManifestPosition { number, ..Default::default() },
        })
    }

    /// Returns the manifest's length and checksum as of the last `mark` call, without reading the file.
    pub fn known(&self) -> ManifestPosition {
        self.mark
    }

    /// Syncs the manifest and returns its current length and checksum.
    pub fn mark(&mut self) -> io::Result<ManifestPosition> {
        if fs::metadata(self.folder.join(CURRENT))?.ino() != self.current {
            *self = Manifest::follow(&self.folder)?;
        }
        let length = self.file.metadata()?.len();
        if length > self.mark.length {
            // RocksDB may not have synced the manifest's new bytes yet. Sync them now, because the length that is
            // recorded in the `SYNCED` file must cover only durable bytes.
            self.file.sync_data()?;
            self.mark.checksum = checksum(&self.file, self.mark.length..length, self.mark.checksum)?;
            self.mark.length = length;
        }
        Ok(self.mark)
    }
}

/// Checks the current manifest against the length and checksum recorded in `mark`. If RocksDB has since switched to a
/// manifest with a higher file number, the new manifest is accepted without a check.
pub fn check(folder: &Path, mark: &ManifestPosition) -> Result<(), EngineError> {
    let failed = |error: io::Error| EngineError::Io(format!("the manifest in {}: {error}", folder.display()));
    let Some(number) = current_manifest_number(folder).map_err(failed)? else {
        return Err(EngineError::Damaged(format!("{} names no manifest", folder.join(CURRENT).display())));
    };
    let path = path(folder, number);
    if number != mark.number {
        return match number > mark.number {
            true => Ok(()),
            false => Err(EngineError::Damaged(format!("{} was followed by {}", path.display(), mark.number))),
        };
    }
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(EngineError::Damaged(format!("{} is missing", path.display())));
        }
        Err(error) => return Err(failed(error)),
    };
    if file.metadata().map_err(failed)?.len() < mark.length {
        return Err(EngineError::Damaged(format!("{} is shorter than the {} synced", path.display(), mark.length)));
    }
    if checksum(&file, 0..mark.length, 0).map_err(failed)? != mark.checksum {
        return Err(EngineError::Damaged(format!("{} is not what was written", path.display())));
    }
    Ok(())
}

/// True if the folder holds or once held a database. Looks for RocksDB's `CURRENT` file, and for files that are only
/// created later than `CURRENT`, such as SST and WAL files.
pub fn has_database(folder: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        let is_later_manifest = || parse_manifest_number(&name).is_some_and(|number| number != FIRST);
        let is_log = || name.ends_with(".log") || name.starts_with(wal::PREFIX);
        let is_flushed = || name.ends_with(".sst") || name.ends_with(".blob");
        if name == CURRENT || is_flushed() || is_log() || is_later_manifest() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the number of the manifest that RocksDB's `CURRENT` file names, if it names one.
fn current_manifest_number(folder: &Path) -> io::Result<Option<u64>> {
    match fs::read(folder.join(CURRENT)) {
        Ok(content) => {
            Ok(str::from_utf8(&content).ok().and_then(|name| parse_manifest_number(name.strip_suffix('\n')?)))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn parse_manifest_number(name: &str) -> Option<u64> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

fn path(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("{PREFIX}{number:06}"))
}

/// Extends the CRC32C checksum `before` with the bytes of `file` in `range`.
fn checksum(file: &File, range: std::ops::Range<u64>, before: u32) -> io::Result<u32> {
    let mut checksum = before;
    let mut buffer = vec![0; READ_BYTES];
    let mut position = range.start;
    while position < range.end {
        let wanted = usize::try_from(range.end - position).unwrap_or(READ_BYTES).min(READ_BYTES);
        file.read_exact_at(&mut buffer[..wanted], position)?;
        checksum = crc32c::crc32c_append(checksum, &buffer[..wanted]);
        position += wanted as u64;
    }
    Ok(checksum)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(folder: &Path, number: u64, content: &[u8]) {
        fs::write(path(folder, number), content).unwrap();
        let draft = folder.join("draft");
        fs::write(&draft, format!("MANIFEST-{number:06}\n")).unwrap();
        fs::rename(draft, folder.join(CURRENT)).unwrap();
    }

    fn append(folder: &Path, number: u64, content: &[u8]) {
        let whole = [&fs::read(path(folder, number)).unwrap()[..], content].concat();
        fs::write(path(folder, number), whole).unwrap();
    }

    #[test]
    fn manifest_position_advances_on_append_and_on_switch_to_a_new_manifest() {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path(), 5, b"one");
        let mut manifest = Manifest::follow(folder.path()).unwrap();
        let one = manifest.mark().unwrap();
        append(folder.path(), 5, b"two");
        let two = manifest.mark().unwrap();
        assert_eq!((one.number, one.length, two.length), (5, 3, 6));
        assert_eq!(two.checksum, crc32c::crc32c(b"onetwo"));
        for mark in [one, two] {
            check(folder.path(), &mark).unwrap();
        }
        write(folder.path(), 9, b"three");
        assert_eq!(manifest.mark().unwrap().number, 9);
        check(folder.path(), &two).unwrap();
    }

    #[test]
    fn modified_truncated_outdated_or_missing_manifest_is_reported_as_damage() {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path(), 5, b"content");
        let mark = Manifest::follow(folder.path()).unwrap().mark().unwrap();
        let damaged = |what: &str| {
            let found = check(folder.path(), &mark);
            assert!(matches!(found, Err(EngineError::Damaged(_))), "{what}: {found:?}");
        };
        for length in 0..mark.length as usize {
            write(folder.path(), 5, &b"content"[..length]);
            damaged("short");
        }
        for bit in 0..mark.length as usize * 8 {
            let mut flipped = b"content and more".to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            write(folder.path(), 5, &flipped);
            damaged("flipped");
        }
        write(folder.path(), 4, b"content");
        damaged("older");
        write(folder.path(), 5, b"content");
        check(folder.path(), &mark).unwrap();
        fs::remove_file(path(folder.path(), 5)).unwrap();
        damaged("missing");
        fs::write(folder.path().join(CURRENT), "MANIFEST-00").unwrap();
        damaged("unnamed");
    }
}
