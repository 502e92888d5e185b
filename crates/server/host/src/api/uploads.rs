//! Handlers of the methods of `FileService` that upload a file in parts.

use conclave_proto::v1;
use conclave_room::Outcome;
use conclave_room::operation::{CreateUpload, DeleteUpload, FinishUpload, UploadPart};
use conclave_room_wire::files;
use conclave_types::FilePath;

use super::context::Context;
use super::files::file_write;
use super::handler::{Admission, Handler, read, write};
use super::target::Room;
use crate::files::{reads, requests, share};

impl Handler for v1::CreateUploadRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        let (home, part_bytes) = requests::home(self.store, self.part_bytes)?;
        let operation = CreateUpload {
            write: file_write(ctx, &path, self.condition)?,
            attributes: requests::attributes(self.content_type, self.metadata)?,
            home,
            part_bytes,
            total_bytes: self.size_bytes,
            ttl_ms: requests::ttl_ms(self.ttl)?,
            max_shard_bytes: share::max_shard_bytes(&ctx.shard, &ctx.claims.project).await?,
        };
        write(operation, |ctx, outcome| match outcome {
            Outcome::UploadCreated { revision, upload } => {
                Ok(v1::CreateUploadResponse { upload: Some(files::upload(ctx.room, *upload)), revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::UploadPartRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        ctx.shard.instruments().files_written.add(self.data.len() as u64);
        let operation = UploadPart {
            room: ctx.room,
            path,
            id: requests::upload_id(&self.upload)?,
            offset: self.offset,
            part: requests::part(self.data, self.stored)?,
            max_shard_bytes: share::max_shard_bytes(&ctx.shard, &ctx.claims.project).await?,
        };
        write(operation, |_, outcome| match outcome {
            Outcome::PartStored { revision, received_bytes, duplicate } => {
                Ok(v1::UploadPartResponse { received_bytes, revision: revision.0, duplicate })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::FinishUploadRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        let operation = FinishUpload {
            write: file_write(ctx, &path, self.condition)?,
            id: requests::upload_id(&self.upload)?,
            size_bytes: self.size_bytes,
            crc32c: self.crc32c,
            sha256: requests::declared_sha256(&self.sha256)?,
        };
        write(operation, move |ctx, outcome| match outcome {
            Outcome::FileWritten { revision, file: Some(file) } => {
                Ok(v1::FinishUploadResponse { file: Some(files::file(ctx.room, &path, *file)), revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::DeleteUploadRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        let operation = DeleteUpload { room: ctx.room, path, id: requests::upload_id(&self.upload)? };
        write(operation, |_, outcome| match outcome {
            Outcome::FileDeleted { revision, deleted } => {
                Ok(v1::DeleteUploadResponse { revision: revision.0, deleted })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::GetUploadRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        let id = requests::upload_id(&self.upload)?;
        read(ctx, |ctx| async move {
            ctx.shard.read_barrier().await?;
            reads::get_upload(ctx.room_on_leader(), &path, id)
        })
    }
}

impl Handler for v1::ListUploadsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move {
            ctx.shard.read_barrier().await?;
            reads::list_uploads(ctx.room_on_leader(), &ctx.claims, &self)
        })
    }
}
