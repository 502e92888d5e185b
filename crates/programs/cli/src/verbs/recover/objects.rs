//! Copies the objects of files after a recovery. Until all have arrived, a file in the data folder lists the former
//! clusters under whose ids they lie.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use conclave_backup::objects::{copy, size_bytes};
use conclave_cluster::ClusterTable;
use conclave_cluster::recovery::newest_table;
use conclave_objects::Objects;
use conclave_storage::Engine;
use conclave_types::ClusterUuid;

pub const REMEDY: &str = "run `conclave recover --objects-only --object-store URL` while the host is stopped";
const SOURCES: &str = "conclave-object-sources";

pub fn remember_source(data: &Path, former: ClusterUuid) -> Result<()> {
    let mut file = File::options().create(true).append(true).open(data.join(SOURCES))?;
    writeln!(file, "\n{former}")?;
    Ok(file.sync_all()?)
}

/// Returns the size of the content that was not copied, because no store was given or its settings are unusable,
/// and the number of files whose objects the store lacks.
pub async fn copy_if_possible(
    data: &Path,
    engine: &dyn Engine,
    store: Result<Option<Objects>>,
) -> Result<(u64, usize)> {
    let bytes = size_bytes(engine, &table(engine)?)?;
    if bytes == 0 {
        fs::remove_file(data.join(SOURCES))?;
        return Ok((0, 0));
    }
    let Ok(Some(store)) = store.inspect_err(|error| eprintln!("notice: {error:#}")) else { return Ok((bytes, 0)) };
    let unfinished = || format!("the folder is recovered, but objects are not copied yet ({REMEDY})");
    copy_missing(data, engine, store).await.with_context(unfinished).map(|lost| (0, lost))
}

/// Implements `--objects-only`.
pub async fn finish(data: &Path, engine: &dyn Engine, store: Option<Objects>) -> Result<()> {
    if data.join(SOURCES).exists() {
        let lost = copy_missing(data, engine, store.context("--objects-only needs --object-store")?).await?;
        ensure!(lost == 0, "{lost} files or databases lack objects");
    }
    eprintln!("No object is left to copy.");
    Ok(())
}

/// Returns the number of files that still lack objects.
async fn copy_missing(data: &Path, engine: &dyn Engine, store: Objects) -> Result<usize> {
    let sources: Vec<_> = fs::read_to_string(data.join(SOURCES))?.split_whitespace().rev().map(String::from).collect();
    let losses = Box::pin(copy(engine, &table(engine)?, store, &sources)).await?;
    losses.iter().for_each(|loss| eprintln!("lost: {loss}"));
    if losses.is_empty() {
        fs::remove_file(data.join(SOURCES))?;
    } else {
        eprintln!("notice: if that was the wrong object store, {REMEDY}");
    }
    Ok(losses.len())
}

fn table(engine: &dyn Engine) -> Result<ClusterTable> {
    newest_table(engine)?.context("the folder has no metadata")
}
