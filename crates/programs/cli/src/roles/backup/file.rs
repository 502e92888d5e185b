//! Implements `conclave backup restore-file`.

use anyhow::{Result, ensure};
use conclave_backup::files::{File, SavedFiles};
use conclave_client::Checksums;
use serde_json::json;

use super::{open_for_reading, report};
use crate::flags::backup::RestoreFileArgs;
use crate::verbs::files::local::{Folder, Kind, is_reserved};

pub async fn run(RestoreFileArgs { room, path, to, project, source }: &RestoreFileArgs) -> Result<()> {
    let repository = open_for_reading(&source.common, &source.past)?;
    let backup = repository.find(&source.backup).await?;
    let mut saved = SavedFiles::open(&repository, &backup, project.as_str(), room.as_str()).await?;
    let prefix = path.prefix();
    let wanted = prefix.trim_end_matches('/');
    let mut files = saved.list(wanted).await?;
    files.retain(|(path, _)| path.as_str() == wanted || path.as_str().starts_with(&prefix));
    let id = backup.id();
    ensure!(
        !files.is_empty(),
        "in backup {id}, the room has no file and no folder at {wanted:?}: try another --backup, or restore-room \
         for a document"
    );
    let parent_bytes = wanted.rfind('/').map_or(0, |slash| slash + 1);
    let folder = Folder::create(to)?;
    let mut restored = Vec::new();
    for (path, file) in &files {
        let relative = &path.as_str()[parent_bytes..];
        match copy(&mut saved, file, &folder, relative).await {
            Ok(()) => restored.push(relative),
            Err(error) => eprintln!("error: {:?}: {error:#}", path.as_str()),
        }
    }
    let text = format!("{} files of backup {id} are now in {}.", restored.len(), to.display());
    report(source.common.output, &text, &json!({ "backup": id, "files": restored }))?;
    ensure!(restored.len() == files.len(), "{} of {} files failed", files.len() - restored.len(), files.len());
    Ok(())
}

async fn copy(saved: &mut SavedFiles, file: &File, folder: &Folder, path: &str) -> Result<()> {
    ensure!(!is_reserved(path), "the name is reserved: restore the room instead");
    if folder.stamp(path)?.is_some() {
        let Checksums { size_bytes, crc32c, .. } = folder.checksums(path)?;
        ensure!(
            (size_bytes, crc32c) == (file.content.size_bytes, file.content.crc32c),
            "another file has its name: give another --to"
        );
        return Ok(());
    }
    let mut draft = folder.draft(path, Kind::of_labels(&file.attributes.metadata))?;
    saved.copy(&file.content, &mut draft.file).await?;
    draft.keep().map(drop)
}
