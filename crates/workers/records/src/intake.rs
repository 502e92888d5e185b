//! Brings something from outside into a room. One commit creates its files and sends the item that names them.

use std::time::Duration;

use bytes::Bytes;
use conclave_client::UploadOptions;
use conclave_edge::{Room, Transaction, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    CreateUploadRequest, DeleteFileRequest, DeleteUploadRequest, ErrorReason, NewItem, SendItemsRequest,
};

use crate::{Result, contended, rooms};

/// Time after which a room removes the parts that a dead gateway has left.
const UPLOAD_TTL: Duration = Duration::from_mins(5);
/// Size of the files that travel in the commit itself, beside the largest item.
const INLINE_BYTES: u64 = 128 << 10;
/// Number of attempts at the commit while the room's settings change.
const ATTEMPTS: usize = 3;

pub struct Intake<'a> {
    pub room: Room,
    pub room_uid: &'a str,
    pub queue: &'a str,
    /// The cause of the room's run.
    pub cause: &'static str,
    pub item: NewItem,
    /// Their paths must be new.
    pub files: Vec<NewFile>,
}

pub struct NewFile {
    pub path: String,
    pub content_type: String,
    pub content: Vec<Bytes>,
}

impl Intake<'_> {
    /// Returns false if the queue has dropped the item as a repeat. Fails with `ROOM_NOT_FOUND` if the room was deleted.
    pub async fn store(&self) -> Result<bool> {
        let mut writes = Vec::new();
        let stored = async {
            Box::pin(self.upload(&mut writes)).await?;
            Box::pin(self.commit(writes.clone())).await
        };
        let stored = stored.await;
        for (file, write) in self.files.iter().zip(writes) {
            let name = self.name(file);
            match (&stored, write) {
                // After a failure of this call, the upload expires.
                (Err(_), Write::FinishUpload(finish)) => drop(
                    self.room.call(DeleteUploadRequest { name, upload: finish.upload, ..Default::default() }).await,
                ),
                (Ok(false), _) => {
                    drop(self.room.call(DeleteFileRequest { name, purge: true, ..Default::default() }).await)
                }
                _ => {}
            }
        }
        stored
    }

    async fn upload(&self, writes: &mut Vec<Write>) -> Result<()> {
        let client = self.room.actor.client()?;
        let mut total_bytes = 0;
        for file in &self.files {
            let size = file.content.iter().map(|part| part.len() as u64).sum();
            let options = UploadOptions {
                name: self.name(file),
                content_type: file.content_type.clone(),
                size: Some(size),
                ..Default::default()
            };
            total_bytes += size;
            let mut writer = if total_bytes <= INLINE_BYTES || size == 0 {
                client.upload(options)
            } else {
                let UploadOptions { name, content_type, size: size_bytes, .. } = options.clone();
                let request = CreateUploadRequest {
                    name,
                    content_type,
                    size_bytes,
                    ttl: UPLOAD_TTL.try_into().ok(),
                    ..Default::default()
                };
                client.resume_upload(options, self.room.call(request).await?.upload.unwrap_or_default())
            };
            for part in &file.content {
                Box::pin(writer.write(part.clone())).await?;
            }
            writes.extend(Box::pin(writer.into_write()).await?.kind);
        }
        Ok(())
    }

    async fn commit(&self, mut writes: Vec<Write>) -> Result<bool> {
        let Intake { room, room_uid, queue, cause, item, .. } = self;
        writes.push(Write::SendItems(SendItemsRequest {
            parent: format!("queues/{queue}"),
            items: vec![NewItem { files: self.files.iter().map(|file| file.path.clone()).collect(), ..item.clone() }],
            ..Default::default()
        }));
        let deleted = || refusal(ApiError::new(ErrorReason::RoomNotFound, "the room was deleted"));
        for _ in 0..ATTEMPTS {
            // The etag ties the commit to this room, and not to a later one with its name.
            let etag = rooms::find(&room.actor, &room.name, room_uid).await?.ok_or_else(deleted)?.etag;
            // The run starts first, so that no crash leaves the item in a room whose services sleep.
            rooms::wake(&room.actor, &room.name, cause).await?;
            let transaction = Transaction { conditions: vec![Condition::Etag(etag)], writes: writes.clone() };
            if let Some(committed) = Box::pin(transaction.commit(room)).await? {
                return Ok(committed.response.results.iter().all(|result| result.duplicates.is_empty()));
            }
        }
        Err(contended())
    }

    fn name(&self, file: &NewFile) -> String {
        format!("{}/files/{}", self.room.path(), file.path)
    }
}
