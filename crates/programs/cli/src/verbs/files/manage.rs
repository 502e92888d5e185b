//! Implements the commands of `conclave room files` that transfer no content.

use anyhow::{Context, Result, bail, ensure};
use conclave_proto::v1;
use conclave_proto::v1::commit_write::Kind;
use conclave_types::ContentId;
use conclave_types::limits::MAX_COMMIT_WRITES;
use serde_json::json;

use super::remote::Remote;
use super::{last_name, print_files};
use crate::flags::{FileLimitsArgs, Output, Place, PurgeFlag};
use crate::verbs::access_output::{self, time};
use crate::verbs::undo::Deletions;

pub async fn list(remote: &Remote, output: Output, place: &Place, delimiter: &str) -> Result<()> {
    if let Some(file) = remote.file_at(place).await? {
        return print_files(output, &[], &[file]);
    }
    let listed = remote.list(&place.prefix(), delimiter).await?;
    print_files(output, &listed.folders, &listed.files)
}

/// Moves a file, or all files of a folder. `template` holds the options of each move.
pub async fn move_files(
    remote: &Remote,
    output: Output,
    from: &Place,
    to: &Place,
    template: v1::MoveFileRequest,
) -> Result<()> {
    let request = |path: &str, new_path| v1::MoveFileRequest { name: remote.name(path), new_path, ..template.clone() };
    if let Some(file) = remote.file_at(from).await? {
        remote.client.call_with_retries(request(&file.path, to.path_for(last_name(&file.path)))).await?;
        return print_count(output, "moved", 1);
    }
    let [old, new] = [from, to].map(Place::prefix);
    let mut files = remote.files_below(from).await?;
    ensure!(!new.starts_with(&old), "a folder cannot move into itself: choose a path outside it");
    // When `a/` moves up, `a/a/b` takes the path of `a/b`, which must have left by then.
    files.sort_by_key(|file| file.path.len());
    let moves = files.iter().map(|file| Kind::MoveFile(request(&file.path, file.path.replacen(&old, &new, 1))));
    commit_all(remote, moves.collect(), &mut Vec::new()).await?;
    print_count(output, "moved", files.len())
}

pub async fn delete_one(remote: &Remote, output: Output, place: &Place, mode: PurgeFlag) -> Result<()> {
    match remote.file_at(place).await? {
        Some(file) => delete(remote, output, &[file], mode).await,
        None if remote.is_folder(place).await? => bail!("the path is a folder: add --recursive to delete its files"),
        None => print_count(output, "deleted", 0),
    }
}

pub async fn delete_all(remote: &Remote, output: Output, place: &Place, mode: PurgeFlag) -> Result<()> {
    match remote.file_at(place).await? {
        Some(file) => delete(remote, output, &[file], mode).await,
        None => delete(remote, output, &remote.list(&place.prefix(), "").await?.files, mode).await,
    }
}

pub async fn uploads(remote: &Remote, output: Output, to_delete: Option<ContentId>) -> Result<()> {
    let uploads = remote.uploads("").await?;
    if let Some(id) = to_delete.map(|id| id.to_string()) {
        let Some(found) = uploads.iter().find(|upload| upload.id == id) else {
            return print_count(output, "deleted", 0);
        };
        let request = v1::DeleteUploadRequest { name: remote.name(&found.path), upload: id, ..Default::default() };
        return print_count(output, "deleted", remote.client.call_with_retries(request).await?.deleted.into());
    }
    let record = |v1::Upload { id, path, received_bytes, size_bytes, writer, expire_time, .. }| {
        vec![json!(id), json!(path), json!(received_bytes), json!(size_bytes), json!(writer), time(expire_time)]
    };
    let columns = ["id", "path", "received_bytes", "size_bytes", "writer", "expire_time"];
    access_output::list(output, &columns, uploads.into_iter().map(record))
}

pub async fn limits(remote: &Remote, output: Output, given: &FileLimitsArgs) -> Result<()> {
    let parent = remote.room.clone();
    let limits = v1::FileLimits {
        max_files: given.max_files.unwrap_or_default(),
        max_embedded_bytes: given.max_embedded_bytes.unwrap_or_default(),
        max_object_bytes: given.max_object_bytes.unwrap_or_default(),
        download_grace: given.download_grace.map(TryInto::try_into).transpose()?,
    };
    if limits != v1::FileLimits::default() {
        let update = v1::UpdateFileLimitsRequest { parent: parent.clone(), limits: Some(limits), ..Default::default() };
        remote.client.update_file_limits(update).await?;
    }
    let found = remote.client.describe_files(v1::DescribeFilesRequest { parent, ..Default::default() }).await?;
    let limits = found.limits.unwrap_or_default();
    let fields = [
        ("files", json!(found.file_count)),
        ("max_files", json!(limits.max_files)),
        ("embedded_bytes", json!(found.embedded_bytes)),
        ("max_embedded_bytes", json!(limits.max_embedded_bytes)),
        ("object_bytes", json!(found.object_bytes)),
        ("max_object_bytes", json!(limits.max_object_bytes)),
        ("uploads", json!(found.upload_count)),
        ("download_grace", json!(limits.download_grace.map(|grace| grace.to_string()))),
    ];
    access_output::fields(output, &fields)
}

async fn delete(remote: &Remote, output: Output, files: &[v1::File], PurgeFlag { purge }: PurgeFlag) -> Result<()> {
    let request =
        |file: &v1::File| v1::DeleteFileRequest { name: remote.name(&file.path), purge, ..Default::default() };
    let (mut results, mut deletions) = (Vec::new(), Deletions::default());
    let outcome = commit_all(remote, files.iter().map(request).map(Kind::DeleteFile).collect(), &mut results).await;
    results.iter().zip(files).for_each(|(result, file)| deletions.add(&result.trash_id, &file.path));
    deletions.offer(&remote.client, &remote.room).await;
    outcome?;
    print_count(output, "deleted", files.len())
}

/// Applies the writes in order, in as few commits as possible. After a failure, `results` has those that were applied.
async fn commit_all(remote: &Remote, writes: Vec<Kind>, results: &mut Vec<v1::WriteResult>) -> Result<()> {
    for (index, chunk) in writes.chunks(MAX_COMMIT_WRITES).enumerate() {
        let chunk = chunk.iter().map(|kind| v1::CommitWrite { kind: Some(kind.clone()) }).collect();
        let request = v1::CommitRequest { parent: remote.room.clone(), writes: chunk, ..Default::default() };
        let progress = || format!("stopped after {} of {} files", index * MAX_COMMIT_WRITES, writes.len());
        results.extend(remote.client.call_with_retries(request).await.with_context(progress)?.results);
    }
    Ok(())
}

fn print_count(output: Output, column: &str, count: usize) -> Result<()> {
    access_output::one(output, &[column], vec![json!(count)])
}
