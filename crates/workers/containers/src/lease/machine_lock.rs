//! Locks one container against the other processes of this machine, until the holder lets go or dies.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use tokio::time::sleep;

use super::POLL;
use crate::Result;
use crate::engine::Engine;
use crate::folders::unusable;
use crate::name::Name;

const FOLDER: &str = "locks";

pub struct MachineLock {
    path: PathBuf,
    _file: File,
}

impl MachineLock {
    /// Waits for the lock. Returns `None` if the back end has no folders on this machine.
    pub async fn take(engine: &Engine, name: &Name) -> Result<Option<MachineLock>> {
        let Some(root) = &engine.root else { return Ok(None) };
        let folder = root.join(FOLDER);
        fs::create_dir_all(&folder).map_err(unusable)?;
        let path = folder.join(name.key());
        loop {
            if let Some(lock) = Self::try_take(&path).map_err(unusable)? {
                return Ok(Some(lock));
            }
            sleep(POLL).await;
        }
    }

    fn try_take(path: &Path) -> io::Result<Option<MachineLock>> {
        let file = File::create(path)?;
        match file.try_lock() {
            // The last holder may have removed the file since it was opened.
            Ok(()) => Ok((file.metadata()?.nlink() > 0).then(|| MachineLock { path: path.into(), _file: file })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

impl Drop for MachineLock {
    fn drop(&mut self) {
        // A file that stays does no harm.
        let _ = fs::remove_file(&self.path);
    }
}
