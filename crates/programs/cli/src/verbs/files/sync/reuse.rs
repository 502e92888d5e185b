//! Prepares the folder of an ended container for the next one. No container may have it mounted.
//!
//! Afterwards the folder and its state have only files that the room has in the same version, so the next pass only
//! downloads. It would otherwise bring back files that were deleted meanwhile, or that the room has refused.

use std::fs::{self, Metadata, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use anyhow::Result;

use super::Syncer;
use super::listing::Listing;
use super::state::{State, Synced};
use crate::verbs::files::local::{Kind, Stamp};

pub async fn prune(Syncer { remote, folder, state_folder, arguments, .. }: &Syncer) -> Result<()> {
    let listing = Listing::read(remote, arguments.path.prefix(), folder).await?;
    let mut former = State::load(state_folder).unwrap_or_default().files;
    former.retain(|path, synced| {
        listing.files.get(path).is_some_and(|file| synced.is_of(file) && synced.revision == file.revision)
    });
    let mut state = State::default();
    state.adapt(remote.name(&listing.prefix), &listing, folder);

    let root = &arguments.folder;
    let mut folders = vec![root.clone()];
    let mut visited = 0;
    while let Some(parent) = folders.get(visited) {
        visited += 1;
        for entry in fs::read_dir(parent)? {
            let place = entry?.path();
            let path = place.strip_prefix(root)?.to_str().unwrap_or_default();
            let found = fs::symlink_metadata(&place)?;
            if found.is_dir() && crate::verbs::files::local::below(&former, path).next().is_none() {
                fs::remove_dir_all(&place)?;
            } else if found.is_dir() {
                open_to_all(&place, &found, 0o777)?;
                folders.push(place);
            } else if let Some(synced) = former.get(path).and_then(|synced| adopt(&place, &found, synced)) {
                state.files.insert(path.to_owned(), synced);
            } else {
                fs::remove_file(&place)?;
            }
        }
    }
    // This fails for the folders that still have files.
    folders.iter().skip(1).rev().for_each(|empty| drop(fs::remove_dir(empty)));
    state.record(Vec::new(), state_folder)
}

/// Gives an unchanged file the mode of a downloaded one, and returns its record.
fn adopt(place: &Path, found: &Metadata, synced: &Synced) -> Option<Synced> {
    let stamp = || Stamp::of(&rustix::fs::lstat(place).ok()?);
    if stamp()? != synced.stamp || found.nlink() != 1 || synced.changing.is_some() {
        return None;
    }
    match synced.stamp.kind? {
        Kind::Plain => open_to_all(place, found, 0o666).ok()?,
        Kind::Executable => open_to_all(place, found, 0o777).ok()?,
        Kind::Link => {}
    }
    Some(Synced { stamp: stamp()?, ..synced.clone() })
}

fn open_to_all(place: &Path, found: &Metadata, mode: u32) -> std::io::Result<()> {
    if found.mode() & 0o7777 == mode { Ok(()) } else { fs::set_permissions(place, Permissions::from_mode(mode)) }
}
