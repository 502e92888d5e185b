//! Keeps the spools of a room whose engine has made way for that of another room.

use std::path::Path;
use std::{fs, io};

use conclave_edge::budget::{Held, Share};
use tempfile::TempDir;

use super::owned_room::OwnedRoom;
use super::{Failure, Tenure};
use crate::unavailable;

/// Parked spools may take as much of the disk as those of the running engines.
pub(super) const MIB_PER_ENGINE: usize = 2 << 10;
/// Start of the names of the files that hold parked spools.
pub(super) const PREFIX: &str = "parked-";

/// A folder with spools. Dropping it removes them.
pub(super) struct Parked {
    pub folder: TempDir,
    _space: Held,
}

impl Parked {
    /// Ends a room's engine. Returns `None` if it had no spools, or if they cannot be kept.
    pub async fn take_from(mut room: OwnedRoom, tenure: &Tenure, space: &Share) -> Option<Parked> {
        let folder = tempfile::tempdir_in(&tenure.options.cache).ok()?;
        room.park_spools(folder.path()).await.ok()?;
        let files = folder.path().read_dir().ok()?;
        let bytes: u64 = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum();
        let space = space.take(bytes.div_ceil(1 << 20) as usize).ok()?;
        (bytes > 0).then_some(Parked { folder, _space: space })
    }
}

/// Moves parked spools into or out of an engine's folder, beyond which the engine itself cannot reach.
pub(super) fn move_files(from: &Path, to: &Path) -> Result<(), Failure> {
    let move_all = || -> io::Result<()> {
        // A new engine may not have created its folder yet.
        fs::create_dir_all(to)?;
        for file in from.read_dir()? {
            let name = file?.file_name();
            if name.as_encoded_bytes().starts_with(PREFIX.as_bytes()) {
                fs::rename(from.join(&name), to.join(&name))?;
            }
        }
        Ok(())
    };
    move_all().map_err(|error| Failure::Repeat(unavailable(format!("the room's spools cannot be moved: {error}"))))
}
