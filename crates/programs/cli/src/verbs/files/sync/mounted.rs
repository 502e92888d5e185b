//! Runs passes inside a gateway, a worker or a sidecar, over a folder that a container has mounted.

use std::time::Duration;

use anyhow::Result;
use conclave_client::{Client, ClientError};
use conclave_containers::{REUSED, SyncPass, SyncedFolder};
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;

use super::{Failures, Folder, Remote, Syncer, check};
use crate::flags::{FileChoice, Place, SyncFilesArgs};

pub fn open_mounted(client: Client, mounted: SyncedFolder) -> SyncPass {
    let mut kept = None;
    let mut pass = move || -> Result<()> {
        let syncer = kept.take().map_or_else(|| open(&client, &mounted), Ok)?;
        check_all(&tokio::runtime::Handle::current().block_on(Box::pin(kept.insert(syncer).pass()))?)
    };
    Box::new(move || pass().map_err(explain))
}

fn open(client: &Client, mounted: &SyncedFolder) -> Result<Syncer> {
    let arguments = SyncFilesArgs {
        room: mounted.room.parse()?,
        folder: mounted.files.clone(),
        path: mounted.prefix.strip_suffix('/').map(str::parse).transpose()?.map_or(Place::Root, Place::Folder),
        read_only: mounted.read_only,
        shared: true,
        allow_mass_delete: true,
        for_container: true,
        choice: FileChoice::default(),
        watch: true,
        interval: Duration::ZERO,
    };
    let covered = mounted.covered.iter().map(|path| format!("/{}", glob::Pattern::escape(path)).parse());
    let covered: Vec<_> = covered.collect::<Result<_, String>>().map_err(anyhow::Error::msg)?;
    let syncer = Syncer {
        remote: Remote { client: client.clone(), room: format!("rooms/{}", mounted.room) },
        output: None,
        arguments,
        folder: Folder::create(&mounted.files)?.shared().excluding(&covered),
        state_folder: Folder::create(&mounted.state)?,
        view: None,
        deletions: parking_lot::Mutex::default(),
    };
    if mounted.state.join(REUSED).try_exists()? {
        tokio::runtime::Handle::current().block_on(Box::pin(super::reuse::prune(&syncer)))?;
        syncer.state_folder.remove(REUSED)?;
        syncer.state_folder.sync_parent(REUSED);
    }
    Ok(syncer)
}

/// Prefers a transient error, after which the folder of an ended container is kept for another pass.
fn check_all(failures: &Failures) -> Result<()> {
    let mut refusals = failures.values().filter_map(anyhow::Error::downcast_ref::<ClientError>);
    refusals.find(|error| error.is_transient()).map_or_else(|| check(failures), |error| Err(error.clone().into()))
}

fn explain(error: anyhow::Error) -> ClientError {
    let failed =
        |error| ApiError::new(ErrorReason::ContainerFailed, format!("a mounted folder is not in step: {error}"));
    error.downcast().unwrap_or_else(|error: anyhow::Error| refusal(failed(error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pass_fails_transiently_if_one_file_was_refused_for_overload() {
        let mut failures = Failures::from([("a".into(), anyhow::anyhow!("cannot be read"))]);
        assert!(!explain(check_all(&failures).unwrap_err()).is_transient());
        failures.insert("b".into(), refusal(ApiError::overloaded(Duration::from_secs(1))).into());
        assert!(explain(check_all(&failures).unwrap_err()).is_transient());
    }
}
