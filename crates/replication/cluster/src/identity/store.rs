//! Tracks which store in the data folder is in use, and replaces a store that was condemned (marked unusable).
//!
//! ```text
//!  store N, created ──condemn──► store N, condemned ──succeed──► store M, not created ──create──► store M, created
//! ```
//! Each arrow is one durable change of the identity file. If a crash interrupts a step, the host repeats the step. The
//! host marks a store as created before it first writes to the store. If a store with this mark is missing, the host
//! knows that it has lost data and is not starting for the first time. Store numbers never decrease, so no number is
//! reused, and a number tells which store a replica was assigned to. Every writer of the identity file locks the file's
//! whole content, so a concurrent update cannot erase the "condemned" flag.
//!
//! The new store's number M is the current Unix time in seconds, or N+1 if that is greater. Always using N+1 would be
//! unsafe: if the identity file was restored from an old copy, an earlier store may already have had the number N+1.
//! The cluster would then mistake the new, empty store for that earlier store, which held acknowledged writes.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use conclave_faults::Point;

use super::{DataFolder, FolderError, Identity, Origin, io_error};

/// Sequence number of a node's first store. A store that replaces an unusable one gets a higher number.
pub const FIRST_STORE: u32 = 1;

const STORE: &str = "store";
/// Maximum length of the stored reason why a store is unusable. Only operators read the reason.
const MAX_REASON_BYTES: usize = 512;

/// Handle for marking this host's current store (its RocksDB database) as unusable. Any thread may use the handle.
#[derive(Debug, Clone)]
pub struct StoreInvalidator(Arc<Identity>);

impl StoreInvalidator {
    /// Durably records that the store must not be used again. Only the first reason is kept.
    pub fn condemn(&self, reason: &str) -> Result<(), FolderError> {
        self.0.change(|record| {
            record.condemned.get_or_insert_with(|| shorten_to_one_line(reason));
            Ok(())
        })?;
        conclave_faults::reached(Point::StoreCondemned);
        Ok(())
    }
}

/// Record that a node's unusable store was replaced by a new one, with the reason and both paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    pub reason: String,
    /// Path of the unusable store. That store stays on disk for inspection, until the new store becomes unusable too
    /// and is replaced.
    pub condemned: PathBuf,
    /// Path of the new store.
    pub store: PathBuf,
}

impl DataFolder {
    /// Returns the number of the store (the database in the data folder) that is in use. The first store has number 1,
    /// and each replacement gets a higher number.
    pub fn store(&self) -> u32 {
        self.identity.record.lock().store
    }

    /// Returns the path of the store in use.
    pub fn store_path(&self) -> PathBuf {
        store_path(self.path(), self.store())
    }

    /// True if the current store was already created. A created store that is missing from disk means data loss.
    pub fn is_store_created(&self) -> bool {
        self.identity.record.lock().store_begun
    }

    /// Returns the reason why the store was marked unusable, or `None` if the store is usable.
    pub fn condemned(&self) -> Option<String> {
        self.identity.record.lock().condemned.clone()
    }

    /// Returns a handle for marking the current store as unusable.
    pub fn verdict(&self) -> StoreInvalidator {
        StoreInvalidator(self.identity.clone())
    }

    /// Records that the store exists. Call this after creating the store and before its first write.
    pub fn mark_store_created(&self) -> Result<(), FolderError> {
        self.identity.change(|record| {
            record.store_begun = true;
            Ok(())
        })
    }

    /// Fails if this host is the only one in its cluster, because no peer could rebuild its store.
    pub fn check_peers_can_rebuild_store(&self, reason: &str) -> Result<(), FolderError> {
        match &self.origin {
            Origin::Founder { hosts, .. } if hosts.len() == 1 && self.other_hosts().is_empty() => {
                Err(FolderError::NoPeers { store: self.store_path(), reason: reason.into() })
            }
            _ => Ok(()),
        }
    }

    /// Switches to a new store with a higher number if the current store is marked unusable. `seconds` is the current
    /// Unix time.
    ///
    /// Keeps the unusable store on disk for inspection and removes all older stores. The disk thus needs space for at
    /// most two stores.
    pub fn succeed(&self, seconds: u32) -> Result<Option<Successor>, FolderError> {
        let Some(reason) = self.condemned() else { return Ok(None) };
        self.check_peers_can_rebuild_store(&reason)?;
        let condemned = self.store_path();
        self.identity.change(|record| {
            record.store = seconds.max(record.store + 1);
            record.store_begun = false;
            record.condemned = None;
            Ok(())
        })?;
        let store = self.store_path();
        for old in stores(self.path())?.into_iter().filter(|path| *path != condemned && *path != store) {
            remove(&old)?;
        }
        conclave_faults::reached(Point::StoreCondemned);
        Ok(Some(Successor { reason, condemned, store }))
    }
}

/// Returns the paths of all stores in a folder, unordered.
fn stores(folder: &Path) -> Result<Vec<PathBuf>, FolderError> {
    let failed = |source| io_error(folder, "looking for stores", source);
    let is_store = |path: &PathBuf| {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let number = name.strip_prefix(STORE).and_then(|rest| rest.strip_prefix('-'));
        name == STORE || number.is_some_and(|number| number.parse::<u32>().is_ok())
    };
    let entries = fs::read_dir(folder).map_err(failed)?;
    let paths =
        entries.map(|entry| Ok(entry.map_err(failed)?.path())).collect::<Result<Vec<PathBuf>, FolderError>>()?;
    Ok(paths.into_iter().filter(is_store).collect())
}

fn store_path(folder: &Path, number: u32) -> PathBuf {
    match number {
        FIRST_STORE => folder.join(STORE),
        number => folder.join(format!("{STORE}-{number}")),
    }
}

fn remove(store: &Path) -> Result<(), FolderError> {
    match fs::remove_dir_all(store) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(io_error(store, "removing a store that was condemned before", source))
        }
        _ => Ok(()),
    }
}

/// Shortens `reason` to a single line, since each field is one line of the identity file.
fn shorten_to_one_line(reason: &str) -> String {
    let mut line: String = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    let end = (0..=MAX_REASON_BYTES.min(line.len())).rev().find(|end| line.is_char_boundary(*end));
    line.truncate(end.unwrap_or_default());
    match line.is_empty() {
        true => "no reason was given".into(),
        false => line,
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use conclave_types::ClusterUuid;

    use super::*;
    use crate::identity::tests::{founder, token};

    fn open(path: &Path) -> DataFolder {
        DataFolder::open(path, &token(), founder()).expect("a folder")
    }

    #[test]
    fn each_unusable_store_gets_one_replacement_and_older_stores_are_removed() {
        let root = tempfile::tempdir().expect("a folder");
        let mut folder = open(root.path());
        assert_eq!((folder.store(), folder.is_store_created(), folder.condemned()), (1, false, None));
        for number in 2..=4 {
            fs::create_dir(folder.store_path()).expect("a store");
            folder.mark_store_created().expect("begun");
            assert_eq!(folder.succeed(0).expect("no verdict"), None);
            let condemned = folder.store_path();
            folder.verdict().condemn("block 7\nis not what was written").expect("condemned");
            // Reopen the data folder, as if the host had restarted at this point.
            let again = open(root.path());
            let successor = again.succeed(0).expect("a successor").expect("condemned before");
            assert_eq!(successor.reason, "block 7 is not what was written");
            assert_eq!(
                (&successor.condemned, &successor.store),
                (&condemned, &root.path().join(format!("store-{number}")))
            );
            assert!(condemned.exists());
            folder = open(root.path());
            assert_eq!((folder.store(), folder.is_store_created(), folder.condemned()), (number, false, None));
            assert_eq!(folder.succeed(0).expect("no verdict"), None);
        }
        let left: Vec<bool> = ["store", "store-2", "store-3"].map(|name| root.path().join(name).exists()).to_vec();
        assert_eq!(left, [false, false, true], "only the newest condemned store is kept");
    }

    #[test]
    fn restored_identity_file_never_reuses_a_store_number() {
        let root = tempfile::tempdir().expect("a folder");
        let lose_store = |seconds| {
            let folder = open(root.path());
            folder.mark_store_created().expect("begun");
            folder.verdict().condemn("gone").expect("condemned");
            folder.succeed(seconds).expect("a successor").expect("condemned before");
            folder.store()
        };
        drop(open(root.path()));
        let file = root.path().join(crate::identity::FILE);
        let old = fs::read(&file).expect("an identity");
        assert_eq!(lose_store(1_000), 1_000);
        assert_eq!(lose_store(1_000), 1_001, "also within a second, or with a clock that went back");
        fs::write(&file, old).expect("the copy");
        assert_eq!(lose_store(2_000), 2_000);
    }

    #[test]
    fn concurrent_identity_file_updates_are_both_kept() {
        let root = tempfile::tempdir().expect("a folder");
        let cluster = ClusterUuid([3; 16]);
        for round in 0..20 {
            let path = root.path().join(round.to_string());
            let folder = open(&path);
            let verdict = folder.verdict();
            thread::scope(|scope| {
                scope.spawn(|| verdict.condemn("damaged").expect("condemned"));
                scope.spawn(|| folder.learn_cluster(cluster).expect("learned"));
            });
            let again = open(&path);
            assert_eq!((again.cluster(), again.condemned()), (Some(cluster), Some("damaged".into())));
        }
    }

    #[test]
    fn store_marked_unusable_twice_keeps_the_first_reason_cut_to_the_length_limit() {
        let root = tempfile::tempdir().expect("a folder");
        let folder = open(root.path());
        folder.verdict().condemn(&"é ".repeat(1_000)).expect("condemned");
        folder.verdict().condemn("later").expect("condemned");
        let reason = open(root.path()).condemned().expect("a reason");
        assert!(reason.starts_with("é é") && reason.len() <= MAX_REASON_BYTES, "{reason}");
        assert_eq!(shorten_to_one_line(" \n"), "no reason was given");
    }

    #[test]
    fn first_store_counts_as_created_once_the_identity_file_has_a_cluster_id() {
        let root = tempfile::tempdir().expect("a folder");
        let folder = open(root.path());
        folder.learn_cluster(ClusterUuid([3; 16])).expect("learned");
        assert!(open(root.path()).is_store_created());
        folder.verdict().condemn("gone").expect("condemned");
        folder.succeed(0).expect("a successor");
        assert!(!open(root.path()).is_store_created(), "the second store does not exist yet");
    }

    #[test]
    fn single_host_cluster_refuses_to_replace_its_store() {
        let root = tempfile::tempdir().expect("a folder");
        let origin = Origin::founder(vec!["a:1".into()], "a:1").expect("a founder");
        let folder = DataFolder::open(root.path(), &token(), origin).expect("a folder");
        folder.verdict().condemn("block 7").expect("condemned");
        let refused = folder.succeed(0).expect_err("nobody to rebuild from").to_string();
        assert!(refused.contains("block 7") && refused.contains("its whole cluster"), "{refused}");
        assert_eq!(folder.store(), 1);
    }
}
