//! Deletes backups, and then the parts that no remaining backup needs.

mod retention;

use std::collections::HashMap;

use anyhow::{Context, Result, ensure};
use futures::future::LocalBoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use tokio_util::sync::CancellationToken;

use crate::folder::UNFINISHED;
use crate::lock::Lock;
use crate::manifest::{Part, is_part_id};
use crate::repository::{MANIFESTS, unless_damaged};
use crate::{PARTS_AT_ONCE, Repository, now_ms};
pub use retention::Retention;

/// Chooses the backups to delete.
pub enum Rule {
    Keep(Retention),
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
        let mut stored = store.list_with_sizes("parts").await?;
        let mut needed = HashMap::new();
        for id in &kept {
            let remedy = || format!("nothing was deleted, because backup {id} is damaged; delete it with --backup");
            match (unless_damaged(self.add_parts(id, &mut needed).await)?, &self.rule) {
                // The needed parts are unknown, so all stay. Several damaged backups can still go one by one.
                (Err(_), Rule::Delete(_)) => stored.clear(),
                (added, _) => added.with_context(remedy)?,
            }
        }
        let mut unused = Vec::new();
        for (name, size) in stored {
            // Anything deeper is not this repository's.
            let Some((_, id)) = name.split_once('/').filter(|(_, id)| !id.contains('/')) else { continue };
            match needed.get(id) {
                // Another version may have written the same content again, with another size.
                Some(Some(expected))
                    if *expected != size
                        && unless_damaged(self.repository.read(format!("parts/{name}")).await)?.is_err() => {}
                Some(_) => drop(needed.remove(id)),
                None if is_part_id(id) || id.ends_with(UNFINISHED) => unused.push(name),
                None => {}
            }
        }
        ensure!(
            needed.is_empty() || matches!(self.rule, Rule::Delete(_)),
            "nothing was deleted, because {} parts of the backups to keep are missing or cut off: \
             run `conclave backup verify` for each, and delete damaged ones with --backup",
            needed.len()
        );
        if !self.is_dry_run {
            for (folder, names) in [(MANIFESTS[1], &deleted), (MANIFESTS[0], &deleted), ("parts", &unused)] {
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

    async fn add_parts(&self, id: &str, sizes: &mut HashMap<String, Option<u64>>) -> Result<()> {
        let mut add = |part: &Part| sizes.extend(part.copies().map(|id| (id.clone(), part.stored_bytes)));
        let backup = self.repository.manifest(id).await?;
        let mut entries = self.repository.entries(&backup);
        while let Some(entry) = entries.try_next().await? {
            entry.part().into_iter().for_each(&mut add);
        }
        backup.index_parts().iter().for_each(add);
        Ok(())
    }
}

impl Rule {
    /// Splits sorted ids into those to keep and those to delete.
    fn split(&self, ids: Vec<String>) -> Result<(Vec<String>, Vec<String>)> {
        match self {
            Rule::Delete(id) => {
                ensure!(ids.contains(id), "there is no backup {id:?}: see `conclave backup list`");
                Ok(ids.into_iter().partition(|other| other != id))
            }
            Rule::Keep(retention) => {
                let kept = retention.kept(&ids, now_ms());
                Ok(ids.into_iter().partition(|id| kept.contains(id)))
            }
        }
    }
}
