//! Keeps the spools and the databases' files of a room whose engine has made way for that of another room.

use std::path::Path;
use std::{fs, io};

use conclave_edge::budget::{Held, Share};
use tempfile::TempDir;

use super::Failure;
use crate::unavailable;

/// Parked spools may take as much of the disk as those of the running engines.
pub(super) const MIB_PER_ENGINE: usize = 2 << 10;
/// Size of the parked databases of all rooms.
pub(super) const DATABASES_MIB: usize = 4 << 10;
/// Start of the names of the files that hold parked spools.
pub(super) const SPOOLS: &str = "parked-";
/// Start of the names that an engine gives its databases' files when it parks its spools.
const DATABASES: &str = "database-";

/// The parked files of one room. Dropping this removes them.
pub(super) struct Parking {
    spool_space: Share,
    database_space: Share,
    spools: Option<Parked>,
    /// The files, and the fence of the engine that has left them.
    databases: Option<(Parked, u64)>,
}

struct Parked {
    folder: TempDir,
    _space: Held,
}

impl Parking {
    pub fn new(spool_space: Share, database_space: Share) -> Parking {
        Parking { spool_space, database_space, spools: None, databases: None }
    }

    /// Moves the files that an engine has parked in `folder` into `cache`, as far as there is space.
    pub fn keep(&mut self, folder: &Path, cache: &Path, fence: u64) {
        self.spools = Parked::take(SPOOLS, folder, cache, &self.spool_space);
        self.databases = Parked::take(DATABASES, folder, cache, &self.database_space).map(|files| (files, fence));
    }

    /// Moves the files into the folder of a new engine, and returns true if they include spools.
    ///
    /// Databases are dropped unless `replaced_fence` is that of their engine. After another owner or a restore, a head
    /// may have the same numbers and yet another content.
    pub fn hand_over(&mut self, folder: &Path, replaced_fence: Option<u64>) -> Result<bool, Failure> {
        let failed = |error| Failure::Repeat(unavailable(format!("the room's parked files cannot be moved: {error}")));
        if let Some((databases, _)) = self.databases.take().filter(|(_, fence)| Some(*fence) == replaced_fence) {
            move_files(DATABASES, databases.folder.path(), folder).map_err(failed)?;
        }
        let Some(spools) = self.spools.take() else { return Ok(false) };
        move_files(SPOOLS, spools.folder.path(), folder).map(|()| true).map_err(failed)
    }
}

impl Parked {
    /// Returns `None` if there are no such files, or if they cannot be kept.
    fn take(prefix: &str, from: &Path, cache: &Path, space: &Share) -> Option<Parked> {
        let folder = tempfile::tempdir_in(cache).ok()?;
        move_files(prefix, from, folder.path()).ok()?;
        let files = folder.path().read_dir().ok()?;
        let bytes: u64 = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum();
        let space = space.take(bytes.div_ceil(1 << 20) as usize).ok()?;
        (bytes > 0).then_some(Parked { folder, _space: space })
    }
}

/// Moves files into or out of an engine's folder, beyond which the engine itself cannot reach.
fn move_files(prefix: &str, from: &Path, to: &Path) -> io::Result<()> {
    // A new engine may not have created its folder yet.
    fs::create_dir_all(to)?;
    for file in from.read_dir()? {
        let name = file?.file_name();
        if name.as_encoded_bytes().starts_with(prefix.as_bytes()) {
            fs::rename(from.join(&name), to.join(&name))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use conclave_edge::budget::Budget;

    use super::*;

    #[test]
    fn databases_are_handed_over_only_within_the_space_and_without_another_owner() {
        let (cache, space) = (TempDir::new().unwrap(), Budget::new(8));
        let mut parking = Parking::new(Budget::new(8).share("p", "r"), space.share("p", "r"));
        for (mib, replaced_fence, is_kept) in
            [(2, Some(7), true), (9, Some(7), false), (2, Some(8), false), (2, None, false)]
        {
            let [old, new] = [(); 2].map(|()| TempDir::new().unwrap());
            for (name, bytes) in [("database-1", mib << 20), ("parked-1", 1), ("1.db", 1)] {
                fs::File::create(old.path().join(name)).unwrap().set_len(bytes).unwrap();
            }
            parking.keep(old.path(), cache.path(), 7);
            assert!(parking.hand_over(new.path(), replaced_fence).unwrap());
            let found = ["database-1", "parked-1", "1.db"].map(|name| new.path().join(name).exists());
            assert_eq!(found, [is_kept, true, false]);
            assert_eq!((space.used(), cache.path().read_dir().unwrap().count()), (0, 0));
        }
    }
}
