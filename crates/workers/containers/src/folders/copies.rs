//! Keeps the folders of ended containers, so that the next container downloads only what has changed.
//!
//! A *copy* is only a source of content. Its first pass drops all that the room does not have in this very version.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use conclave_edge::to_json;
use sha2::{Digest, Sha256};

use super::{Origin, REUSED, SyncedFolder, children, create_private, discard};

const COPIES: &str = "copies";
const MAX_COPIES: usize = 256;
const MAX_AGE: Duration = Duration::from_secs(24 * 3_600);
const MIN_FREE_PERCENT: u64 = 10;

pub fn keep(root: &Path, origin: &Origin, folder: &SyncedFolder) -> io::Result<()> {
    let place = place(root, origin, folder);
    create_private(&root.join(COPIES))?;
    fs::File::create(folder.state.join(REUSED))?.sync_all()?;
    let _ = discard(root, &place);
    fs::rename(&folder.state, place)
}

/// Replaces the empty state of a new folder with a copy, if there is one.
pub fn take(root: &Path, origin: &Origin, folder: &SyncedFolder) {
    let _ = fs::rename(place(root, origin, folder), &folder.state);
}

/// Discards the copies whose names start with `prefix`: nothing, `PROJECT.`, or `PROJECT.ROOM_UID.`.
pub fn forget(root: &Path, prefix: &str) {
    let is_meant = |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix));
    children(&root.join(COPIES)).filter(is_meant).for_each(|path| drop(discard(root, &path)));
}

/// Discards the oldest copies beyond the limits, and all if the disk is nearly full.
pub fn expire(root: &Path, now: SystemTime) {
    let is_full = rustix::fs::statvfs(root).is_ok_and(|disk| disk.f_bavail < disk.f_blocks / 100 * MIN_FREE_PERCENT);
    let age = |path: &Path| now.duration_since(path.metadata().ok()?.modified().ok()?).ok();
    let mut copies: Vec<_> = children(&root.join(COPIES)).map(|path| (age(&path), path)).collect();
    copies.sort();
    for (index, (age, path)) in copies.iter().enumerate() {
        if is_full || index >= MAX_COPIES || *age > Some(MAX_AGE) {
            let _ = discard(root, path);
        }
    }
}

/// Only containers with the same permissions share a copy.
fn place(root: &Path, Origin { access, room_uid }: &Origin, folder: &SyncedFolder) -> PathBuf {
    let digest =
        Sha256::digest(to_json(&(&access.room, &access.paths, &folder.prefix, folder.read_only, &folder.covered)));
    root.join(COPIES).join(format!("{}.{room_uid}.{}", access.project, hex::encode(&digest[..16])))
}
