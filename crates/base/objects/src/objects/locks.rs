//! Reads and extends the Object Lock of an object's current version.

use std::sync::atomic::Ordering;

use http::Method;
use object_store::ObjectStoreExt;
use object_store::path::Path;

use super::{Objects, within};
use crate::{ObjectError, xml};

/// The answer to whether an object is locked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockState {
    Unlocked,
    Locked(ObjectLock),
    /// The credential may not ask, and the bucket may have Object Lock.
    Hidden,
}

/// Keeps one version of an object from being deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectLock {
    mode: &'static str,
    /// The end as the store wrote it, so that no rounding shortens it.
    until: String,
    until_ms: i64,
}

impl Objects {
    pub async fn lock_state(&self, key: &str) -> Result<LockState, ObjectError> {
        let answer = within(self.time_limit(), self.clients.bucket.get(Some(key), &[("retention", "")])).await?;
        if answer.is_denied() {
            return Ok(if self.may_be_locked(key).await? { LockState::Hidden } else { LockState::Unlocked });
        }
        // Stores without Object Lock refuse with all kinds of statuses, or ignore the question and send the object.
        let [mode, until] = answer.root().and_then(|root| root.texts(["Mode", "RetainUntilDate"])).unwrap_or_default();
        Ok(match ["COMPLIANCE", "GOVERNANCE"].into_iter().find(|known| *known == mode) {
            Some(mode) => LockState::Locked(ObjectLock { mode, until_ms: xml::time_ms(&until)?, until }),
            None => LockState::Unlocked,
        })
    }

    /// Locks an object at least as long as `lock` says.
    pub async fn extend_lock(&self, key: &str, lock: &ObjectLock) -> Result<(), ObjectError> {
        let result = self.set_lock(key, lock).await;
        let Err(ObjectError::Refused(_)) = result else { return result };
        // A store refuses to shorten a lock or to change its mode, as after a change of the bucket's default.
        match self.lock_state(key).await? {
            LockState::Locked(present) if present.until_ms >= lock.until_ms => Ok(()),
            LockState::Locked(ObjectLock { mode, .. }) if mode != lock.mode => {
                self.set_lock(key, &ObjectLock { mode, ..lock.clone() }).await
            }
            _ => result,
        }
    }

    /// Looks for the two signs that need no right of their own: Object Lock requires versioning, and some stores
    /// demand checksums for it.
    async fn may_be_locked(&self, key: &str) -> Result<bool, ObjectError> {
        let version = self.in_time(self.clients.usual.head(&Path::from(key))).await?.version;
        Ok(version.is_some_and(|id| id != "null") || self.clients.needs_checksums.load(Ordering::Relaxed))
    }

    async fn set_lock(&self, key: &str, ObjectLock { mode, until, .. }: &ObjectLock) -> Result<(), ObjectError> {
        let fields = format!("<Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate>");
        let body = format!(r#"<Retention xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{fields}</Retention>"#);
        let request = self.clients.bucket.send(Method::PUT, Some(key), &[("retention", "")], body);
        within(self.time_limit(), request).await?.root().map(drop)
    }
}
