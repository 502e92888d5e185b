//! Actors that change files. They abandon some uploads, and send the parts of the others backwards.

use conclave_client::ClientError;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::file_condition::Kind;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::file::{FILE_PART_BYTES, MAX_FILE_CHANGES};

use super::{LIFETIME_MS, call, content, file_name, prepare_room};
use crate::history::{FileChange, FileOutcome, FileWrite, Outcome};
use crate::load::actor::Actor;
use crate::load::reply::classify_client_error;

const PATHS: [&str; 4] = ["a", "b", "folder/c", "folder/d"];

/// Changes files until the room could no longer retain all changes. `large` of a thousand files have two parts.
pub async fn write(mut actor: Actor, large: usize) {
    prepare_room(&mut actor).await;
    while actor.turn().await {
        let invoked = actor.recorder.now();
        let planned = actor.recorder.with_file_history(|history| {
            let index = history.writes.len();
            if index as u64 >= MAX_FILE_CHANGES {
                return None;
            }
            let first = actor.dice.roll(PATHS.len());
            let path = PATHS[first].to_owned();
            let change = match actor.dice.roll(6) {
                0 => FileChange::Delete { path },
                1 => FileChange::Move { path, to: PATHS[(first + 1) % PATHS.len()].to_owned() },
                _ if actor.dice.roll(1_000) < large => {
                    FileChange::Write { path, size: u64::from(FILE_PART_BYTES) + index as u64 }
                }
                _ => FileChange::Write { path, size: index as u64 },
            };
            let if_absent = matches!(change, FileChange::Write { .. }) && actor.dice.roll(4) == 0;
            let write = FileWrite { change, if_absent, invoked, outcome: FileOutcome::Unknown };
            history.writes.push(write.clone());
            Some((index, write))
        });
        let Some((index, write)) = planned else { return };
        let outcome = match send(&mut actor, write).await {
            Ok(Some(revision)) => FileOutcome::Changed { revision, answered: actor.recorder.now() },
            Err(error) if error.reason == Some(ErrorReason::UploadMismatch) => {
                actor.recorder.with_file_history(|history| history.corruptions.push(format!("write {index}: {error}")));
                FileOutcome::NoEffect
            }
            Err(error) if matches!(classify_client_error(&error), Outcome::Unknown { .. }) => FileOutcome::Unknown,
            Ok(None) | Err(_) => FileOutcome::NoEffect,
        };
        actor.recorder.with_file_history(|history| history.writes[index].outcome = outcome);
    }
}

/// Returns the revision of the change, or `None` if nothing was changed.
async fn send(actor: &mut Actor, write: FileWrite) -> Result<Option<u64>, ClientError> {
    let condition = write.if_absent.then_some(v1::FileCondition { kind: Some(Kind::Absent(true)) });
    match write.change {
        FileChange::Delete { path } => {
            let response = call(actor, v1::DeleteFileRequest { name: file_name(&path), ..Default::default() }).await?;
            Ok(response.deleted.then_some(response.revision))
        }
        FileChange::Move { path, to } => {
            let request =
                v1::MoveFileRequest { name: file_name(&path), new_path: to, overwrite: true, ..Default::default() };
            Ok(Some(call(actor, request).await?.revision))
        }
        FileChange::Write { path, size } if size < u64::from(FILE_PART_BYTES) && size.is_multiple_of(2) => {
            let request =
                v1::PutFileRequest { name: file_name(&path), data: content(size), condition, ..Default::default() };
            Ok(Some(call(actor, request).await?.revision))
        }
        FileChange::Write { path, size } => {
            let name = file_name(&path);
            let upload = upload_parts(actor, &name, size).await?;
            if actor.dice.roll(5) == 0 {
                return Ok(None);
            }
            let request = v1::FinishUploadRequest { name, upload, size_bytes: size, condition, ..Default::default() };
            Ok(Some(call(actor, request).await?.revision))
        }
    }
}

/// Returns the id of an upload that has all its parts.
async fn upload_parts(actor: &Actor, name: &str, size: u64) -> Result<String, ClientError> {
    let ttl = Some(duration_of_ms(LIFETIME_MS));
    let create = v1::CreateUploadRequest { name: name.to_owned(), size_bytes: Some(size), ttl, ..Default::default() };
    let upload = call(actor, create).await?.upload.unwrap_or_default();
    let content = content(size);
    for (index, part) in content.chunks(upload.part_bytes.max(1) as usize).enumerate().rev() {
        let request = v1::UploadPartRequest {
            name: name.to_owned(),
            upload: upload.id.clone(),
            offset: index as u64 * u64::from(upload.part_bytes),
            data: content.slice_ref(part),
            ..Default::default()
        };
        call(actor, request).await?;
    }
    Ok(upload.id)
}
