//! Decides what to do with each path. A change always wins over a deletion.

use std::collections::{BTreeMap, BTreeSet};

use conclave_proto::v1::File;

use super::state::Synced;
use crate::verbs::files::local::Stamp;

/// The work for one path. Each step holds what it expects to find, and fails if that has changed.
#[derive(Debug, PartialEq)]
pub enum Step {
    Upload {
        local: Stamp,
        replaces: Option<Box<File>>,
    },
    Download {
        remote: Box<File>,
        replaces: Option<Stamp>,
    },
    /// Both sides have changed, possibly to the same content.
    Reconcile {
        local: Stamp,
        remote: Box<File>,
    },
    DeleteLocal(Stamp),
    DeleteRemote {
        etag: String,
    },
    /// Both sides have deleted the file.
    Forget,
}

impl Step {
    pub fn changes_only_the_room(&self) -> bool {
        matches!(self, Step::Upload { .. } | Step::DeleteRemote { .. })
    }

    pub fn is_deletion(&self) -> bool {
        matches!(self, Step::DeleteLocal(_) | Step::DeleteRemote { .. })
    }

    /// Returns the number of bytes that the step is sure to transfer.
    pub fn size_bytes(&self) -> u64 {
        match self {
            Step::Upload { local, .. } => local.size_bytes,
            Step::Download { remote, .. } => remote.size_bytes,
            _ => 0,
        }
    }
}

pub fn plan(
    synced: &BTreeMap<String, Synced>,
    local: &BTreeMap<String, Stamp>,
    remote: &BTreeMap<String, File>,
) -> BTreeMap<String, Step> {
    let paths: BTreeSet<&String> = synced.keys().chain(local.keys()).chain(remote.keys()).collect();
    let step = |path: &String| decide(synced.get(path), local.get(path).copied(), remote.get(path));
    paths.into_iter().filter_map(|path| step(path).map(|step| (path.clone(), step))).collect()
}

fn decide(synced: Option<&Synced>, local: Option<Stamp>, remote: Option<&File>) -> Option<Step> {
    let local_changed = local != synced.map(|synced| synced.stamp);
    let remote_changed = remote.map(|file| (&file.etag, file.crc32c)) != synced.map(|old| (&old.etag, old.crc32c));
    (local_changed || remote_changed).then(|| match (local, remote.cloned().map(Box::new)) {
        (None, None) => Step::Forget,
        (Some(local), Some(remote)) if local_changed && remote_changed => Step::Reconcile { local, remote },
        (Some(local), replaces) if local_changed => Step::Upload { local, replaces },
        (replaces, Some(remote)) if remote_changed => Step::Download { remote, replaces },
        (Some(local), None) => Step::DeleteLocal(local),
        (_, Some(remote)) => Step::DeleteRemote { etag: remote.etag },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unchanged_file_is_replaced_or_deleted() {
        // Each number is a version, and 0 is no file. The columns: last synced, local, in the room.
        let stamp = |inode: u64| (inode > 0).then(|| Stamp { inode, ..Stamp::default() });
        let file = |etag: u64| (etag > 0).then(|| File { etag: etag.to_string(), ..File::default() });
        for (synced, local, remote, expected) in [
            (1, 1, 1, "None"),
            (0, 1, 0, "Some(Upload"),
            (1, 2, 1, "Some(Upload"),
            (1, 2, 0, "Some(Upload"),
            (0, 0, 1, "Some(Download"),
            (1, 1, 2, "Some(Download"),
            (1, 0, 2, "Some(Download"),
            (0, 1, 1, "Some(Reconcile"),
            (1, 2, 2, "Some(Reconcile"),
            (1, 1, 0, "Some(DeleteLocal"),
            (1, 0, 1, "Some(DeleteRemote"),
            (1, 0, 0, "Some(Forget"),
        ] {
            let record = file(synced).zip(stamp(synced)).map(|(file, stamp)| Synced::new(&file, stamp));
            let step = format!("{:?}", decide(record.as_ref(), stamp(local), file(remote).as_ref()));
            assert!(step.starts_with(expected), "{synced} {local} {remote}: {step}");
        }
    }
}
