//! Reads every part of a backup, and checks it.

use std::pin::pin;

use anyhow::{Result, ensure};
use futures::TryStreamExt;
use futures::future::LocalBoxFuture;

use crate::progress::Progress;
use crate::{Manifest, PARTS_AT_ONCE, Repository};

/// Number of bad parts after which the check ends, because the store itself may be down.
const MAX_PROBLEMS: usize = 20;

/// Fails with the names of the missing and damaged parts.
pub fn run<'a>(repository: &'a Repository, backup: &'a Manifest) -> LocalBoxFuture<'a, Result<()>> {
    Box::pin(async move {
        backup.table()?;
        let progress = Progress::new("verified", backup.size_bytes);
        let reads = repository.entries(backup).map_ok(|entry| async move {
            let Some(part) = entry.part() else { return anyhow::Ok(0) };
            Ok(repository.read_part(part).await?.len())
        });
        let mut reads = pin!(reads.try_buffer_unordered(PARTS_AT_ONCE));
        let mut problems = Vec::new();
        while problems.len() < MAX_PROBLEMS {
            match reads.try_next().await {
                Ok(Some(bytes)) => progress.add(bytes),
                Ok(None) => break,
                Err(error) => problems.push(format!("{error:#}")),
            }
        }
        ensure!(
            problems.is_empty(),
            "backup {} cannot be restored; take a new one with `conclave backup create --full`: {}",
            backup.id(),
            problems.join("; ")
        );
        Ok(())
    })
}
