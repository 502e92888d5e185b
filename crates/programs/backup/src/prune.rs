//! Deletes backups, and then the parts that no remaining backup needs.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::LocalBoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use tokio_util::sync::CancellationToken;

use crate::folder::UNFINISHED;
use crate::lock::Lock;
use crate::manifest::{id_at, is_part_id};
use crate::{PARTS_AT_ONCE, Repository, now_ms};

/// Chooses the backups to delete.
pub enum Rule {
    /// All but the `last` newest and those that are younger than `within`.
    Keep {
        last: usize,
        within: Duration,
    },
    Delete(String),
}

pub struct Prune {
    pub repository: Repository,
    pub rule: Rule,
    pub is_dry_run: bool,
    pub stop: CancellationToken,
}

pub struct Report {
    pub kept: Vec<String>,
    pub deleted: Vec<String>,
    pub deleted_parts: usize,
}

impl Prune {
    pub fn run(&self) -> LocalBoxFuture<'_, Result<Report>> {
        Box::pin(async move {
            // Write no lock into a place that is no repository.
            self.repository.ids().await?;
            let lock = Lock::new(&self.repository.store, "prune")?;
            lock.hold(&self.stop, Box::pin(self.delete(&lock))).await
        })
    }

    async fn delete(&self, lock: &Lock<'_>) -> Result<Report> {
        let store = &self.repository.store;
        let (kept, deleted) = self.rule.split(self.repository.ids().await?)?;
        let mut unused = store.list("parts").await?;
        let mut needed = HashSet::new();
        for id in &kept {
            let remedy = || format!("nothing was deleted, because backup {id} is damaged; delete it with --backup");
            match (self.add_parts(id, &mut needed).await, &self.rule) {
                // The needed parts are unknown, so all stay. Several damaged backups can still go one by one.
                (Err(_), Rule::Delete(_)) => unused.clear(),
                (added, _) => added.with_context(remedy)?,
            }
        }
        unused.retain(|name| {
            let part = name.rsplit('/').next().unwrap_or_default();
            !needed.remove(part) && (is_part_id(part) || part.ends_with(UNFINISHED))
        });
        ensure!(
            needed.is_empty() || matches!(self.rule, Rule::Delete(_)),
            "nothing was deleted, because {} parts of the backups to keep are missing: run `conclave backup verify`",
            needed.len()
        );
        if !self.is_dry_run {
            for (folder, names) in [("backups", &deleted), ("parts", &unused)] {
                let delete = |name| async move {
                    lock.check()?;
                    store.delete(&format!("{folder}/{name}")).await
                };
                stream::iter(names).map(Ok).try_for_each_concurrent(PARTS_AT_ONCE, delete).await?;
                store.sync(folder).await?;
            }
        }
        Ok(Report { kept, deleted, deleted_parts: unused.len() })
    }

    async fn add_parts(&self, id: &str, parts: &mut HashSet<String>) -> Result<()> {
        let backup = self.repository.manifest(id).await?;
        let mut entries = self.repository.entries(&backup);
        while let Some(entry) = entries.try_next().await? {
            parts.extend(entry.part().map(str::to_owned));
        }
        parts.extend(backup.index);
        Ok(())
    }
}

impl Rule {
    /// Splits sorted ids into those to keep and those to delete.
    fn split(&self, mut ids: Vec<String>) -> Result<(Vec<String>, Vec<String>)> {
        match self {
            Rule::Delete(id) => {
                ensure!(ids.contains(id), "there is no backup {id:?}: see `conclave backup list`");
                Ok(ids.into_iter().partition(|other| other != id))
            }
            Rule::Keep { last, within } => {
                let oldest = id_at(now_ms().saturating_sub(within.as_millis().try_into().unwrap_or(u64::MAX)));
                let first_kept = ids.partition_point(|id| *id < oldest).min(ids.len().saturating_sub(*last));
                Ok((ids.split_off(first_kept), ids))
            }
        }
    }
}
