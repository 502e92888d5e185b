//! Checks the files of a backup, and names what a restore would lack.

use std::pin::pin;

use anyhow::{Context, Result, ensure};
use futures::TryStreamExt;
use futures::future::LocalBoxFuture;

use crate::losses::{Loss, Losses, abridged};
use crate::manifest::{Entry, Part, short_id};
use crate::progress::Progress;
use crate::repository::{MANIFESTS, part_name, unless_damaged};
use crate::{Manifest, PARTS_AT_ONCE, Repository, now_ms};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The parts that a check reads. Each day continues where the day before has stopped.
#[derive(Clone, Copy)]
pub struct Share {
    percent: u64,
    day: u64,
}

#[derive(Default)]
pub struct Findings {
    /// One line for each missing or damaged file of the repository.
    pub problems: Vec<String>,
    pub losses: Vec<Loss>,
}

impl Share {
    pub fn of_today(percent: u8) -> Share {
        Share { percent: percent.into(), day: now_ms() / DAY_MS }
    }

    pub(crate) fn includes(self, id: &str) -> bool {
        (short_id(id) % 100 + self.day * self.percent) % 100 < self.percent
    }
}

impl Findings {
    pub fn check(&self, backup: &Manifest) -> Result<()> {
        let rest = if self.losses.is_empty() { "all its data" } else { "all else" };
        let remedy = match self.problems.is_empty() {
            true => "replace or delete those files, and take a new backup",
            false => "take a new backup with `conclave backup create --full`",
        };
        ensure!(
            self.problems.is_empty() && self.losses.is_empty(),
            "backup {} is not intact ({}), but {rest} can be restored: {remedy}",
            backup.id(),
            self.summary()
        );
        Ok(())
    }

    pub(crate) fn summary(&self) -> String {
        let losses = (!self.losses.is_empty()).then(|| format!("lost: {}", abridged(&self.losses)));
        let problems = (!self.problems.is_empty()).then(|| abridged(&self.problems));
        problems.into_iter().chain(losses).collect::<Vec<_>>().join("; ")
    }
}

/// Reads a share of the parts, and checks the sizes of the others.
pub fn run<'a>(repository: &'a Repository, backup: &'a Manifest, share: Share) -> LocalBoxFuture<'a, Result<Findings>> {
    Box::pin(async move {
        backup.table()?;
        let mut found = parts(repository, backup, Some(share)).await?;
        found.problems.extend(repository.header_damage().await?);
        for folder in MANIFESTS.iter().take(if backup.spare_index.is_empty() { 1 } else { MANIFESTS.len() }) {
            let read = unless_damaged(repository.read(format!("{folder}/{}", backup.id())).await)?;
            found.problems.extend(read.err().map(|damage| damage.0));
        }
        Ok(found)
    })
}

/// Without a share, only names the files whose objects were missing when the backup was taken.
pub(crate) async fn parts(repository: &Repository, backup: &Manifest, share: Option<Share>) -> Result<Findings> {
    let mut found = Findings::default();
    for page in backup.index_parts() {
        found.problems.extend(check(repository, &page, Share::of_today(100)).await?.0);
    }
    let progress = Progress::new("verified", backup.size_bytes / 100 * share.map_or(0, |share| share.percent));
    let checks = repository.entries(backup).map_ok(|entry| async move {
        let checked = match entry.part().zip(share) {
            Some((part, share)) => check(repository, part, share).await?,
            None => Default::default(),
        };
        anyhow::Ok((entry, checked))
    });
    let mut checks = pin!(checks.try_buffer_unordered(PARTS_AT_ONCE));
    let mut lost = Vec::new();
    let unusable = || format!("backup {} cannot be restored without its index: use another backup", backup.id());
    while let Some((entry, (problems, bytes))) = unless_damaged(checks.try_next().await)?.with_context(unusable)? {
        progress.add(bytes);
        if matches!(entry, Entry::MissingObject { .. })
            || entry.part().is_some_and(|part| part.copies().count() == problems.len())
        {
            lost.push(entry);
        }
        found.problems.extend(problems);
    }
    found.losses = Box::pin(Losses::assess(repository, backup, &lost, &|_| true)).await?.named;
    Ok(found)
}

/// Returns a problem for each bad copy, and the size of the content that was read.
async fn check(repository: &Repository, part: &Part, share: Share) -> Result<(Vec<String>, usize)> {
    let mut problems = Vec::new();
    let mut bytes = 0;
    for id in part.copies() {
        let name = part_name(id)?;
        if !share.includes(id)
            && part.stored_bytes.is_some()
            && repository.store.size(&name).await? == part.stored_bytes
        {
            continue;
        }
        match unless_damaged(repository.read(name).await)? {
            Ok(content) => bytes = content.len(),
            Err(damage) => problems.push(damage.0),
        }
    }
    Ok((problems, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_of_a_tenth_read_each_part_once_in_ten_days() {
        for id in (0..1_000).map(|number| number.to_string()) {
            assert_eq!((20_003..20_013).filter(|&day| Share { percent: 10, day }.includes(&id)).count(), 1);
            assert!((20_003..20_007).any(|day| Share { percent: 30, day }.includes(&id)));
        }
    }
}
