//! Lets all waiting jobs finish at the end of a run, and reads them.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use super::{close, worker};
use crate::load::actor::Actor;
use crate::load::jobs::{found, read_outcome};
use crate::patience::{POLL, eventually};

pub async fn read_back(reader: &Actor, mut worker: Actor) -> Result<()> {
    let work = async {
        loop {
            let _ = worker::consume(&mut worker, false).await;
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::select! {
        biased;
        read = read_all(reader) => read,
        never = work => never,
    }
}

async fn read_all(reader: &Actor) -> Result<()> {
    let mut done = BTreeSet::new();
    let mut has_waited_in_vain = false;
    loop {
        // The worker may find more jobs meanwhile. Parents come first, because a child can depend on its parent.
        let mut jobs = reader.recorder.waiting_jobs();
        jobs.retain(|name, _| !done.contains(name));
        if jobs.values().any(|job| job.spawn.is_none()) {
            jobs.retain(|_, job| job.spawn.is_none());
            for name in jobs.keys() {
                eventually(&format!("the last signal for {name}"), || close_if_found(reader, name)).await?;
            }
        }
        if jobs.is_empty() {
            return Ok(());
        }
        for name in jobs.into_keys() {
            // A job that does not end is left to the checker.
            has_waited_in_vain = has_waited_in_vain || eventually("an end", || has_ended(reader, &name)).await.is_err();
            let ending = eventually(&name, || read_outcome(reader, &name)).await?;
            reader.recorder.with_waiting_job(&name, |job| job.ending = ending);
            done.insert(name);
        }
    }
}

async fn close_if_found(reader: &Actor, name: &str) -> Result<()> {
    found(close(reader, name).await)?;
    Ok(())
}

async fn has_ended(reader: &Actor, name: &str) -> Result<()> {
    ensure!(read_outcome(reader, name).await?.is_none_or(|outcome| outcome.state.is_some()));
    Ok(())
}
