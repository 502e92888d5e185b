//! Runs passes inside a gateway or a worker, over a folder that a container has mounted.

use std::time::Duration;

use anyhow::Result;
use conclave_client::ClientError;
use conclave_containers::{SyncPass, SyncedFolder};
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;

use super::{Folder, Remote, Syncer, check};
use crate::flags::{FileChoice, Place, SyncFilesArgs};

pub fn open_mounted(mounted: SyncedFolder) -> SyncPass {
    let mut kept = None;
    let mut pass = move || -> Result<()> {
        let syncer = kept.take().map_or_else(|| open(&mounted), Ok)?;
        check(&tokio::runtime::Handle::current().block_on(Box::pin(kept.insert(syncer).pass()))?)
    };
    Box::new(move || pass().map_err(explain))
}

fn open(mounted: &SyncedFolder) -> Result<Syncer> {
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
    Ok(Syncer {
        remote: Remote { client: mounted.client.clone(), room: format!("rooms/{}", mounted.room) },
        output: None,
        arguments,
        folder: Folder::create(&mounted.files)?.shared(),
        state_folder: Folder::create(&mounted.state)?,
        view: None,
    })
}

fn explain(error: anyhow::Error) -> ClientError {
    let failed =
        |error| ApiError::new(ErrorReason::ContainerFailed, format!("a mounted folder is not in step: {error}"));
    error.downcast().unwrap_or_else(|error: anyhow::Error| refusal(failed(error)))
}
