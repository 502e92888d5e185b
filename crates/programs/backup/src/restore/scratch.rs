//! Builds a data folder out of a host's sight, so that a host never starts with half a backup.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::folder::if_present;

const UNFINISHED: &str = "unfinished-restore";
/// A host refuses a folder that has other files but not this one.
const IDENTITY: &str = "conclave-identity";

/// A private folder, which is deleted when this value is dropped.
pub struct Scratch {
    pub path: PathBuf,
    _lock: File,
}

impl Scratch {
    /// True if `data` holds nothing but the remains of a restore that was killed.
    pub fn fits_into(data: &Path) -> Result<bool> {
        let entries = if_present(fs::read_dir(data)).with_context(|| data.display().to_string())?;
        for entry in entries.into_iter().flatten() {
            if !matches!(entry?.file_name().to_str(), Some(UNFINISHED | "lost+found")) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes the folder inside `data`, which may be the root of a volume.
    pub fn inside(data: &Path) -> Result<Scratch> {
        let name = data.display();
        let lock = fs::create_dir_all(data).and_then(|()| File::open(data)).with_context(|| name.to_string())?;
        lock.try_lock().with_context(|| format!("another restore is using {name}"))?;
        ensure!(
            Scratch::fits_into(data)?,
            "{name} is not empty, and a restore overwrites nothing: give another --data"
        );
        let path = data.join(UNFINISHED);
        let emptied = if_present(fs::remove_dir_all(&path)).and_then(|_| fs::create_dir(&path));
        emptied.with_context(|| path.display().to_string())?;
        Ok(Scratch { path, _lock: lock })
    }

    /// Makes the folder in the system's folder for temporary files.
    pub fn temporary() -> Result<Scratch> {
        let path = std::env::temp_dir().join(format!("conclave-restore-{:016x}", getrandom::u64()?));
        let made = DirBuilder::new().mode(0o700).create(&path);
        made.with_context(|| format!("{} cannot be created: set TMPDIR", path.display()))?;
        Ok(Scratch { _lock: File::open(&path)?, path })
    }

    /// Moves the content into `data`, the identity last. The store must be closed.
    pub fn publish(&self, data: &Path) -> Result<()> {
        let names = fs::read_dir(&self.path)?.map(|entry| Ok(entry?.file_name()));
        let mut names = names.collect::<Result<Vec<_>>>()?;
        names.sort_by_key(|name| name == IDENTITY);
        for name in names {
            fs::rename(self.path.join(&name), data.join(&name))?;
            File::open(data)?.sync_all()?;
        }
        Ok(())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}
