//! Locks every file that a new backup needs as long as that backup, in a bucket with Object Lock.
//!
//! The bucket's default retention runs from the upload of an object. A reused part would therefore lose its lock
//! together with the first backup that had it.

use std::pin::pin;

use anyhow::{Context, Result, bail};
use conclave_objects::{LockState, ObjectError, ObjectLock};
use futures::{StreamExt, TryStreamExt, stream};

use crate::manifest::Part;
use crate::progress::note;
use crate::repository::{HEADER, MANIFESTS, part_name};
use crate::store::{Store, retrying};
use crate::{Manifest, PARTS_AT_ONCE, Repository};

const RIGHTS: &str = "allow s3:GetObjectRetention and s3:PutObjectRetention";

/// The way in which a backup keeps its parts locked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Locking {
    None,
    Extend,
    /// The credential may not read or extend locks, so every part is written again.
    Rewrite,
}

impl Locking {
    /// Judges by `fresh`, a file that was just written, and tries the extension on the header.
    pub async fn find(repository: &Repository, fresh: &str) -> Result<Locking> {
        let reason = match state(&repository.store, fresh).await? {
            LockState::Unlocked => return Ok(Locking::None),
            LockState::Hidden => "the bucket may have Object Lock",
            LockState::Locked(lock) => match extend(&repository.store, HEADER, &lock).await {
                Err(error) if matches!(error.downcast_ref(), Some(ObjectError::Refused(_))) => {
                    "their locks cannot be extended"
                }
                result => return result.map(|()| Locking::Extend),
            },
        };
        note(&format!("notice: all parts are written again, because {reason}: {RIGHTS}"));
        repository.write_header().await?;
        Ok(Locking::Rewrite)
    }

    /// Call this after writing the manifests, whose lock is only known then.
    pub async fn finish(self, repository: &Repository, backup: &Manifest) -> Result<()> {
        if self != Locking::Extend {
            return Ok(());
        }
        let [first, last] = MANIFESTS.map(|folder| format!("{folder}/{}", backup.id()));
        let LockState::Locked(lock) = state(&repository.store, &last).await? else { bail!("{last} has no lock") };
        let listed = repository.entries(backup).try_filter_map(|entry| async move { Ok(entry.part().cloned()) });
        let files = |part: Part| stream::iter(Vec::from_iter(part.copies().map(|id| part_name(id))));
        let parts = stream::iter(backup.index_parts()).map(Ok).chain(listed).map_ok(files).try_flatten();
        let names = pin!(stream::iter([first, HEADER.to_owned()]).map(Ok).chain(parts));
        let lock = &lock;
        let extend_one = |name: String| async move { extend(&repository.store, &name, lock).await };
        names.try_for_each_concurrent(PARTS_AT_ONCE, extend_one).await
    }
}

async fn state(store: &Store, name: &str) -> Result<LockState> {
    let Store::Objects(objects, patience) = store else { return Ok(LockState::Unlocked) };
    Ok(retrying(name, *patience, || objects.lock_state(name)).await?.unwrap_or(LockState::Unlocked))
}

async fn extend(store: &Store, name: &str, lock: &ObjectLock) -> Result<()> {
    let Store::Objects(objects, patience) = store else { return Ok(()) };
    retrying(name, *patience, || objects.extend_lock(name, lock)).await?.with_context(|| format!("{name} is missing"))
}
