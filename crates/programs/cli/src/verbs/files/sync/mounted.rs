//! Runs passes inside a gateway or a worker, over a folder that a container has mounted.

use std::time::Duration;

use anyhow::Result;
use conclave_client::ClientError;
use conclave_containers::{SyncPass, SyncedFolder};
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;

use super::{Folder, Remote, Syncer};
use crate::flags::{Place, SyncFilesArgs};

pub fn open_mounted(mounted: SyncedFolder) -> SyncPass {
    let remote = Remote { client: mounted.client.clone(), room: format!("rooms/{}", mounted.room) };
    let mut unchanged = None;
    let mut pass = move || -> Result<()> {
        let arguments = SyncFilesArgs {
            room: mounted.room.parse()?,
            folder: mounted.files.clone(),
            path: mounted.prefix.strip_suffix('/').map(str::parse).transpose()?.map_or(Place::Root, Place::Folder),
            read_only: mounted.read_only,
            shared: true,
            watch: true,
            interval: Duration::ZERO,
        };
        let mut syncer = Syncer {
            remote: &remote,
            output: None,
            arguments: &arguments,
            folder: Folder::create(&mounted.files)?.shared(),
            state_folder: Folder::create(&mounted.state)?,
            unchanged: unchanged.take(),
            has_reported_skipped: true,
        };
        let result = tokio::runtime::Handle::current().block_on(Box::pin(syncer.pass()));
        unchanged = syncer.unchanged;
        result
    };
    Box::new(move || pass().map_err(explain))
}

fn explain(error: anyhow::Error) -> ClientError {
    let failed =
        |error| ApiError::new(ErrorReason::ContainerFailed, format!("a mounted folder is not in step: {error}"));
    error.downcast().unwrap_or_else(|error: anyhow::Error| refusal(failed(error)))
}
