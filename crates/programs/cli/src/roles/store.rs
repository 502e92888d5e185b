//! Opens a host's RocksDB store, or replaces a damaged or missing store with an empty one.
//!
//! The replicas in a damaged or missing store may have forgotten their Raft votes and the log entries that they
//! acknowledged. Running these replicas again would violate Raft's safety, so the host starts with an empty store. The
//! empty store gets a higher store number (generation), and the cluster assigns new replicas to it.
//!
//! If the store fails to open for a reason other than damage, the host does not start. The data may be intact, so the
//! store is not replaced.

use std::fs::{OpenOptions, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{io, process};

use anyhow::{Context, Result, bail, ensure};
use conclave_cluster::{DataFolder, StoreInvalidator};
use conclave_storage::{Damage, EngineError};
use conclave_storage_rocksdb::{RocksEngine, RocksOptions};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use tokio::time::{Instant, sleep};
use tracing::{error, info};

use crate::system_clock::unix_time_in_seconds;

/// True if stored data survives a restart of the host.
pub const KEEPS_DATA: bool = true;

/// Result of opening the current store: usable, or damaged and never to be used again.
enum Opened {
    Whole(Box<RocksEngine>),
    Damaged(String),
}

/// Maximum time to wait for another process to close the store. During a restart, the previous host process may still
/// be shutting down.
const STORE_LOCK_TIMEOUT: Duration = Duration::from_secs(15);
const LOCK_PAUSE: Duration = Duration::from_millis(100);
/// Large values get the store's cache divided by this number.
const BLOB_CACHE_DIVISOR: usize = 6;

/// Waits until no other process has the store open. Another process may still be changing the store's files, and a
/// partly changed store would look damaged.
pub async fn wait_until_unlocked(folder: &DataFolder) -> Result<()> {
    let store = folder.store_path();
    let lock = store.join("LOCK");
    let is_in_use = || is_locked(&lock).with_context(|| format!("the store in {} cannot be opened", store.display()));
    if is_in_use()? {
        info!(store = %store.display(), "waiting until another process has closed the store");
    }
    let deadline = Instant::now() + STORE_LOCK_TIMEOUT;
    while is_in_use()? {
        ensure!(Instant::now() < deadline, "{} is in use by another process; stop it", store.display());
        sleep(LOCK_PAUSE).await;
    }
    // Reread the data folder's identity file. While we waited for the lock, the previous host process may have marked
    // the store as damaged in that file.
    folder.reload()?;
    Ok(())
}

/// True if another process holds RocksDB's lock on this file.
pub fn is_locked(path: &Path) -> io::Result<bool> {
    let file = match OpenOptions::new().read(true).write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        file => file?,
    };
    match fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(false),
        Err(Errno::AGAIN | Errno::ACCESS) => Ok(true),
        Err(error) => Err(error.into()),
    }
}

/// Opens the store in the data folder. If the store later finds corrupt or missing data, the host marks the store as
/// damaged in the data folder and aborts the process.
pub fn open(folder: &DataFolder, cache_bytes: usize) -> Result<RocksEngine> {
    let blob_cache_bytes = cache_bytes / BLOB_CACHE_DIVISOR;
    let block_cache_bytes = cache_bytes - blob_cache_bytes;
    let engine = open_or_replace(folder, &RocksOptions { block_cache_bytes, blob_cache_bytes, ..Default::default() })?;
    // The root of a volume may belong to another user, but the store is this process's own.
    let _ = close_to_others(folder.path());
    let store = folder.store_path();
    close_to_others(&store).with_context(|| format!("cannot keep other users out of {}", store.display()))?;
    Ok(engine)
}

/// Leaves the group's permissions, by which Kubernetes gives a pod its volume.
fn close_to_others(path: &Path) -> io::Result<()> {
    match std::fs::metadata(path)?.permissions().mode() {
        mode if mode & 0o007 == 0 => Ok(()),
        mode => std::fs::set_permissions(path, Permissions::from_mode(mode & !0o007)),
    }
}

fn open_or_replace(folder: &DataFolder, options: &RocksOptions) -> Result<RocksEngine> {
    if folder.condemned().is_none() {
        match open_current_store(folder, options)? {
            Opened::Whole(engine) => return Ok(*engine),
            Opened::Damaged(reason) => {
                folder.check_peers_can_rebuild_store(&reason)?;
                folder.verdict().condemn(&reason)?;
            }
        }
    }
    let successor = folder.succeed(unix_time_in_seconds())?.context("the store is condemned")?;
    error!(
        reason = successor.reason,
        condemned = %successor.condemned.display(),
        store = %successor.store.display(),
        "the store must not be used again: this host goes on with an empty one, and its replicas are rebuilt from their \
         peers; the old store is kept to be looked at until the next one is condemned"
    );
    match open_current_store(folder, options)? {
        Opened::Whole(engine) => Ok(*engine),
        Opened::Damaged(reason) => bail!("a new store is damaged already ({reason}): replace the disk"),
    }
}

fn open_current_store(folder: &DataFolder, options: &RocksOptions) -> Result<Opened> {
    let store = folder.store_path();
    if folder.is_store_created() && !RocksEngine::exists(&store)? {
        return Ok(Opened::Damaged(format!("{} holds no database, and it did", store.display())));
    }
    match RocksEngine::open(&store, options.clone(), abort_on_damage(folder.verdict())) {
        Ok(engine) => {
            folder.mark_store_created()?;
            Ok(Opened::Whole(Box::new(engine)))
        }
        Err(EngineError::Damaged(reason)) => Ok(Opened::Damaged(reason)),
        Err(reason) => Err(reason).with_context(|| format!("the store in {} cannot be opened", store.display())),
    }
}

/// Returns the callback that the store runs when it finds corrupt or missing data. The callback marks the store as
/// damaged and aborts the process, so that no thread serves more data from the store.
fn abort_on_damage(verdict: StoreInvalidator) -> Arc<Damage> {
    Damage::new(move |reason| {
        match verdict.condemn(reason) {
            Ok(()) => error!(reason, "the store is damaged and condemned: the process stops"),
            // The store could not be marked as damaged, so a restarted host will open it again. That host detects the
            // damage again when it next reads the corrupt data.
            Err(unwritten) => error!(reason, %unwritten, "the store is damaged: the process stops"),
        }
        process::abort();
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use conclave_cluster::{ClusterToken, Origin};
    use conclave_storage::{Engine, Family, WriteBatch};

    use super::*;

    fn folder(path: &Path) -> DataFolder {
        let token: ClusterToken = "the token of the tests".parse().expect("a token");
        let hosts = ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec();
        DataFolder::open(path, &token, Origin::founder(hosts, "a:1").expect("a founder")).expect("a folder")
    }

    /// Opens the store, writes a key and closes the store. Returns the store's generation, a number that rises whenever
    /// the store is replaced.
    fn write_to_store_and_get_generation(path: &Path) -> u32 {
        let folder = folder(path);
        let engine = open(&folder, 1 << 20).expect("a store");
        let mut batch = WriteBatch::new();
        batch.put(Family::Node, *b"key", *b"value");
        engine.write(batch).expect("written");
        engine.sync().expect("synced");
        folder.store()
    }

    #[test]
    fn missing_store_is_replaced_by_a_new_generation() {
        let root = tempfile::tempdir().expect("a folder");
        assert_eq!(
            (write_to_store_and_get_generation(root.path()), write_to_store_and_get_generation(root.path())),
            (1, 1)
        );
        fs::remove_dir_all(root.path().join("store")).expect("a lost disk");
        let second = write_to_store_and_get_generation(root.path());
        assert!(second > 1 && write_to_store_and_get_generation(root.path()) == second);
        // Replace the store with an empty folder, as if a new disk were mounted. As above, the host must create a new
        // store with a higher generation number.
        let store = folder(root.path()).store_path();
        fs::remove_dir_all(&store).expect("a lost disk");
        fs::create_dir(&store).expect("an empty disk");
        assert!(write_to_store_and_get_generation(root.path()) > second);
    }

    #[test]
    fn damaged_store_is_replaced_but_its_files_are_kept() {
        let root = tempfile::tempdir().expect("a folder");
        write_to_store_and_get_generation(root.path());
        fs::remove_file(root.path().join("store/SYNCED")).expect("damaged");
        assert!(write_to_store_and_get_generation(root.path()) > 1);
        assert!(root.path().join("store/CURRENT").exists(), "kept to be looked at");
        let engine = open(&folder(root.path()), 1 << 20).expect("a store");
        assert_eq!(engine.damage().reported(), None);
    }

    #[tokio::test]
    async fn unopenable_lock_file_gives_an_error_with_the_store_path() {
        let root = tempfile::tempdir().expect("a folder");
        let folder = folder(root.path());
        let store = folder.store_path();
        fs::create_dir_all(store.join("LOCK")).expect("a folder in place of the file");
        let refused = wait_until_unlocked(&folder).await.expect_err("no file").to_string();
        assert!(refused.contains(&store.display().to_string()), "{refused}");
    }

    #[test]
    fn locked_store_fails_startup_and_is_not_marked_damaged() {
        let root = tempfile::tempdir().expect("a folder");
        let first = folder(root.path());
        let _in_use = open(&first, 1 << 20).expect("a store");
        let again = folder(root.path());
        let refused = open(&again, 1 << 20).map(drop).expect_err("locked").to_string();
        assert!(refused.contains("cannot be opened"), "{refused}");
        assert_eq!((again.store(), again.condemned()), (1, None));
    }
}
