//! Keeps a prune and a backup apart, because a running backup relies on parts that no manifest names yet.
//!
//! A command writes its lock and then looks for others, so of two commands at least one sees the other. A lock is an
//! empty file with its expiry in the name, which also fits on a full disk. A command that may not delete files ends
//! its lock with a further file, whose expiry is 0.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use futures::future::LocalBoxFuture;
use tokio_util::sync::CancellationToken;

use crate::now_ms;
use crate::store::Store;

/// Time after which the lock of a killed command expires. The holder relies on half of it, as clocks may differ.
pub const LIFETIME_MS: u64 = 10 * 60 * 1_000;
pub const RENEW_EVERY: Duration = Duration::from_secs(60);

const RELEASE_WITHIN: Duration = Duration::from_secs(10);

/// A lock that commands of the same kind share.
pub struct Lock<'a> {
    store: &'a Store,
    command: &'static str,
    owner: String,
    renewed_ms: Cell<u64>,
}

impl<'a> Lock<'a> {
    pub fn new(store: &'a Store, command: &'static str) -> Result<Lock<'a>> {
        Ok(Lock { store, command, owner: format!("{command}-{:016x}", getrandom::u64()?), renewed_ms: now_ms().into() })
    }

    /// Holds the lock while `work` runs.
    pub async fn hold<T>(&self, stop: &CancellationToken, work: LocalBoxFuture<'_, Result<T>>) -> Result<T> {
        let result = match stop.run_until_cancelled(self.renew()).await.unwrap_or_else(|| Err(anyhow!("interrupted"))) {
            Err(error) => Err(error),
            Ok(()) => tokio::select! {
                result = work => result,
                error = self.keep_renewing() => Err(error),
                () = stop.cancelled() => Err(anyhow!("interrupted")),
            },
        };
        // A lock that is not released expires.
        let _ = tokio::time::timeout(RELEASE_WITHIN, self.release()).await;
        result
    }

    /// Fails if the lock may have expired, as after a suspension of the machine.
    pub fn check(&self) -> Result<()> {
        let age_ms = now_ms().abs_diff(self.renewed_ms.get());
        ensure!(age_ms < LIFETIME_MS / 2, "the lock on the repository was not renewed in time: try again");
        Ok(())
    }

    /// Returns the name of the lock's newest file.
    pub fn file(&self) -> String {
        self.file_at(self.renewed_ms.get())
    }

    fn file_at(&self, time_ms: u64) -> String {
        format!("locks/{}-{}", self.owner, time_ms + LIFETIME_MS)
    }

    async fn release(&self) -> Result<()> {
        for name in self.store.list("locks").await?.iter().filter(|name| name.starts_with(&self.owner)) {
            if self.store.delete(&format!("locks/{name}")).await.is_err() {
                return self.store.put(&format!("locks/{}-0", self.owner), Default::default()).await;
            }
        }
        Ok(())
    }

    async fn keep_renewing(&self) -> anyhow::Error {
        loop {
            tokio::time::sleep(RENEW_EVERY).await;
            if let Err(error) = self.renew().await {
                return error;
            }
        }
    }

    async fn renew(&self) -> Result<()> {
        let now = now_ms();
        self.store.put(&self.file_at(now), Default::default()).await?;
        self.check()?;
        self.renewed_ms.set(now);
        let names = BTreeSet::from_iter(self.store.list("locks").await?);
        let mut may_delete = true;
        // In this order, the file that ends a lock is deleted last.
        for name in names.iter().rev() {
            let [command, owner, expiry] = name.split('-').collect::<Vec<_>>()[..] else { continue };
            let Ok(expiry_ms) = expiry.parse::<u64>() else { continue };
            if expiry_ms < now || names.contains(&format!("{command}-{owner}-0")) {
                may_delete = may_delete && self.store.delete(&format!("locks/{name}")).await.is_ok();
                continue;
            }
            ensure!(
                command == self.command,
                "`conclave backup {}` is running on this repository: try again when it has ended, or {} minutes after \
                 it was killed",
                command.escape_debug(),
                LIFETIME_MS / 60_000
            );
        }
        Ok(())
    }
}
