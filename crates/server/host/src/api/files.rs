//! Handlers of `FileService`, except those of [uploads](super::uploads).

use conclave_proto::v1;
use conclave_room::operation::{DeleteFile, MoveFile, PutFile};
use conclave_room::{FileWrite, Outcome};
use conclave_room_wire::files;
use conclave_types::{FilePath, NameError};

use super::context::Context;
use super::handler::{Admission, Handler, Opening, StreamHandler, if_etag, read, write};
use super::target::Room;
use super::trash;
use crate::events::feed::Subject;
use crate::faults::Fault;
use crate::files::{download, reads, requests, share};
use crate::scope;

pub(super) fn file_write(
    ctx: &Context,
    path: &FilePath,
    condition: Option<v1::FileCondition>,
) -> Result<FileWrite, Fault> {
    Ok(FileWrite {
        room: ctx.room,
        path: path.clone(),
        writer: ctx.claims.participant.clone(),
        condition: requests::condition(condition)?,
    })
}

impl Handler for v1::PutFileRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        requests::check_embedded_data(&self.data)?;
        ctx.shard.instruments().files_written.add(self.data.len() as u64);
        let operation = PutFile {
            write: file_write(ctx, &path, self.condition)?,
            attributes: requests::attributes(self.content_type, self.metadata)?,
            crc32c: crc32c::crc32c(&self.data),
            sha256: requests::compute_sha256(&ctx.shard, self.data.clone()).await?,
            data: self.data,
            max_shard_bytes: share::max_shard_bytes(&ctx.shard, &ctx.claims.project).await?,
        };
        write(operation, move |ctx, outcome| match outcome {
            Outcome::FileWritten { revision, file: Some(file) } => {
                Ok(v1::PutFileResponse { file: Some(files::file(ctx.room, &path, *file)), revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::MoveFileRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        let to: FilePath = self.new_path.parse().map_err(|error| NameError { field: "new_path", ..error })?;
        scope::check_may_write_file(&ctx.claims, &to).map_err(|fault| fault.with("field", "new_path"))?;
        if to == path {
            return Err(Fault::field_invalid("new_path", "must differ from the file's path"));
        }
        let operation =
            MoveFile { write: file_write(ctx, &path, self.condition)?, to: to.clone(), overwrite: self.overwrite };
        write(operation, move |ctx, outcome| match outcome {
            Outcome::FileWritten { revision, file: Some(file) } => {
                Ok(v1::MoveFileResponse { file: Some(files::file(ctx.room, &to, *file)), revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::DeleteFileRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        let operation = DeleteFile {
            write: file_write(ctx, &path, self.condition)?,
            trash: trash::terms_of_file(ctx, &path, self.purge)?,
        };
        write(operation, |ctx, outcome| match outcome {
            Outcome::FileDeleted { revision, deleted } => {
                let trash_id =
                    if deleted { trash::id_of_deletion(&ctx.shard, ctx.room, revision) } else { String::new() };
                Ok(v1::DeleteFileResponse { revision: revision.0, deleted, trash_id })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::GetFileRequest {
    type Target = FilePath;

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        read(ctx, |ctx| async move {
            ctx.shard.wait_for_read_consistency(self.consistency).await?;
            reads::get_file(ctx.room_on_leader(), &path)
        })
    }
}

impl Handler for v1::ReadFileRequest {
    type Target = FilePath;

    fn trashed_room(&self) -> &str {
        &self.trash_id
    }

    async fn admit(self, ctx: &Context, path: FilePath) -> Admission<Self> {
        read(ctx, |ctx| async move { download::read_file(ctx.room_on_leader(), &path, self).await })
    }
}

impl Handler for v1::ListFilesRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move {
            ctx.shard.wait_for_read_consistency(self.consistency).await?;
            reads::list_files(ctx.room_on_leader(), &ctx.claims, &self)
        })
    }
}

impl StreamHandler for v1::WatchFilesRequest {
    type Target = Room;

    fn admit(self, _: &Context, _: Room, _: String) -> Result<Opening, Fault> {
        Ok(Opening::of(Subject::Files { prefix: self.prefix.parse()? }, self.after_revision))
    }
}

impl Handler for v1::DescribeFilesRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move {
            ctx.shard.wait_for_read_consistency(self.consistency).await?;
            reads::describe(ctx.room_on_leader())
        })
    }
}

impl Handler for v1::UpdateFileLimitsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let operation = requests::update_limits(ctx.room, self.limits)?;
        write(if_etag::<Self>(ctx, &self.etag, operation)?, |_, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::UpdateFileLimitsResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}
