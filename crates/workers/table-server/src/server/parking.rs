//! Keeps the spools of a room whose engine has made way for that of another room.

use tempfile::TempDir;
use tokio::sync::OwnedSemaphorePermit;

use super::Tenure;
use super::owned_room::OwnedRoom;

/// Parked spools may take as much of the disk as those of the running engines.
pub(super) const MIB_PER_ENGINE: usize = 2 << 10;

/// A folder with spools. Dropping it removes them.
pub(super) struct Parked {
    pub folder: TempDir,
    _space: OwnedSemaphorePermit,
}

impl Parked {
    /// Ends a room's engine. Returns `None` if it had no spools, or if they cannot be kept.
    pub async fn take_from(mut room: OwnedRoom, tenure: &Tenure) -> Option<Parked> {
        let folder = tempfile::tempdir_in(&tenure.options.cache).ok()?;
        room.park_spools(folder.path()).await.ok()?;
        let files = folder.path().read_dir().ok()?;
        let bytes: u64 = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum();
        let space = tenure.parking_mib.clone().try_acquire_many_owned(bytes.div_ceil(1 << 20) as u32).ok()?;
        (bytes > 0).then_some(Parked { folder, _space: space })
    }
}
