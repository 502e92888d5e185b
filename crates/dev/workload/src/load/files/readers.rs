//! Lists and downloads files during a run, and reads all files and changes back at its end.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use conclave_client::{ClientError, UpdateKind};
use conclave_proto::v1::file_change::Kind;
use conclave_proto::v1::{self, event};
use tokio::time::timeout;
use tonic::Code;

use super::{ROOM_NAME, call, content, file_name, prepare_room};
use crate::history::{FileChange, FileListing};
use crate::load::actor::{ANSWER_WITHIN, Actor};
use crate::patience::eventually;

/// Length of one read, which does not end where a part ends.
const READ_BYTES: u32 = 200_000;

pub async fn read(mut actor: Actor) {
    prepare_room(&mut actor).await;
    while actor.turn().await {
        let files = list(&actor).await.unwrap_or_default();
        // Wait a turn, so that the listed version has often been replaced when the download reads it.
        if let Some(file) = files.get(actor.dice.roll(files.len()))
            && actor.turn().await
        {
            // A fault may outlast the grace time. Only wrong bytes count, and `download` records them.
            let _ = download(&actor, file).await;
        }
    }
}

/// Downloads every file, and records all changes for the checker.
pub async fn read_back(actor: &Actor) -> Result<()> {
    if actor.recorder.with_file_history(|history| history.writes.is_empty()) {
        return Ok(());
    }
    eventually("all files and their changes", || async {
        let files = match list(actor).await {
            // During a test of an upgrade, this client's gateway may be too old.
            Err(error) if error.code == Code::Unimplemented => return Ok(()),
            listed => listed?,
        };
        for file in &files {
            download(actor, file).await?;
        }
        let changes = timeout(ANSWER_WITHIN, read_changes(actor)).await??;
        actor.recorder.with_file_history(|history| history.changes = Some(changes));
        Ok(())
    })
    .await
}

async fn list(actor: &Actor) -> Result<Vec<v1::File>, ClientError> {
    let invoked = actor.recorder.now();
    let page = call(actor, v1::ListFilesRequest { parent: ROOM_NAME.to_owned(), ..Default::default() }).await?;
    let sizes = page.files.iter().map(|file| (file.path.clone(), file.size_bytes)).collect();
    let listing = FileListing { invoked, revision: page.revision, sizes };
    actor.recorder.with_file_history(|history| history.listings.push(listing));
    Ok(page.files)
}

async fn download(actor: &Actor, file: &v1::File) -> Result<(), ClientError> {
    let mut read = Vec::new();
    for offset in (0..file.size_bytes).step_by(READ_BYTES as usize) {
        let request = v1::ReadFileRequest {
            name: file_name(&file.path),
            offset,
            length: READ_BYTES,
            etag: file.etag.clone(),
            ..Default::default()
        };
        read.extend_from_slice(&call(actor, request).await?.data);
    }
    let is_intact = content(file.size_bytes) == read;
    actor.recorder.with_file_history(|history| match is_intact {
        true => history.downloads += 1,
        false => history.corruptions.push(format!("{} at revision {} has other bytes", file.path, file.revision)),
    });
    Ok(())
}

async fn read_changes(actor: &Actor) -> Result<BTreeMap<u64, FileChange>> {
    let request = v1::WatchFilesRequest { parent: ROOM_NAME.to_owned(), ..Default::default() };
    let mut stream = actor.client.watch_files(request).await?;
    let mut changes = BTreeMap::new();
    loop {
        let events = match stream.next().await.context("the stream ended")??.kind {
            UpdateKind::Events(batch) => batch.events()?,
            UpdateKind::Gap(gap) => bail!("changes are missing: {gap:?}"),
            UpdateKind::Live(_) => return Ok(changes),
        };
        for v1::Event { revision, kind, .. } in events {
            let Some(event::Kind::FileChange(change)) = kind else { bail!("revision {revision} is no file's change") };
            let change = match change.kind() {
                Kind::Written => FileChange::Write { path: change.path, size: change.size_bytes },
                Kind::Moved => FileChange::Move { path: change.path, to: change.new_path },
                Kind::Deleted => FileChange::Delete { path: change.path },
                Kind::Unspecified => bail!("the change at revision {revision} has no kind"),
            };
            changes.insert(revision, change);
        }
    }
}
