//! Handlers of `DocumentService`.

use conclave_document::Change;
use conclave_proto::methods::Call;
use conclave_proto::v1;
use conclave_room::Outcome;
use conclave_room::operation::{DeleteDocument, RenameDocument};
use conclave_types::limits::MAX_AWARENESS_BYTES;
use conclave_types::{DocumentPath, Revision};

use super::context::Context;
use super::handler::{Admission, Admitted, Handler, Opening, StreamHandler, check_level, if_etag, read, write};
use super::target::{Room, Target};
use crate::documents::{self, ChangeRequest, Prepared, PushRequest, edits, versions};
use crate::events::feed::Subject;
use crate::faults::Fault;
use crate::scope;
use crate::shard::broken;

impl StreamHandler for v1::OpenDocumentRequest {
    type Target = DocumentPath;

    fn admit(self, _: &Context, path: DocumentPath, _: String) -> Result<Opening, Fault> {
        let vector = documents::vector(&self.state_vector)?;
        Ok(Opening::of(Subject::Document { path, vector, create: self.create.unwrap_or(true) }, self.after_revision))
    }
}

impl Handler for v1::PushUpdateRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        // The first attempt of a push may have created a document that has since been deleted. A retry of that push
        // must get the original response. Detect retries here, because otherwise the retry would be refused as an
        // attempt to bring back the deleted document.
        let is_repeated = self.create.is_none()
            && match ctx.frame {
                Some(frame) => frame.is_repeated,
                None => documents::is_retried_push(&ctx.shard, &ctx.claims, &self.request_id, ctx.room, &path)?,
            };
        let create = if is_repeated { Some(true) } else { self.create };
        let request =
            PushRequest { room: ctx.room, path, create, author: ctx.claims.participant.clone(), update: self.update };
        // The leader checks a large update on the worker pool. Wait here for that check, because the session's next
        // update may depend on this update.
        let (operation, pushing) = ctx.leading.documents.admit(&ctx.shard, request).await?;
        write(operation, |_, outcome| {
            pushing.settled(&outcome);
            match outcome {
                Outcome::Pushed { revision } => Ok(v1::PushUpdateResponse { revision: revision.0 }),
                other => Err(Self::fault(other)),
            }
        })
    }
}

impl Handler for v1::EditTextRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        let change = edits::text_change(self.root, self.edits)?;
        let changing = change_request(ctx, path, self.create, self.request_id, change);
        prepare_server_side_edit::<Self>(ctx, changing, |revision| v1::EditTextResponse { revision }).await
    }
}

impl Handler for v1::PatchDocumentRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        let change = edits::parse_json_patch(&self.patch)?;
        let changing = change_request(ctx, path, self.create, self.request_id, change);
        prepare_server_side_edit::<Self>(ctx, changing, |revision| v1::PatchDocumentResponse { revision }).await
    }
}

impl Handler for v1::EditBlocksRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        let changing = change_request(ctx, path, self.create, self.request_id.clone(), edits::block_change(self)?);
        prepare_server_side_edit::<Self>(ctx, changing, |revision| v1::EditBlocksResponse { revision }).await
    }
}

impl Handler for v1::ReadBlocksRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        read(ctx, |ctx| async move { documents::read_blocks(&ctx.shard, ctx.room, path, self).await })
    }
}

fn change_request(
    ctx: &Context,
    path: DocumentPath,
    create: Option<bool>,
    request_id: String,
    change: Change,
) -> ChangeRequest {
    ChangeRequest { room: ctx.room, path, create: create.unwrap_or(true), request_id, change }
}

/// Validates a document edit from a client that has no CRDT library, and builds the operation to propose. `response`
/// builds the method's response from the revision after the edit.
async fn prepare_server_side_edit<R: Handler>(
    ctx: &Context,
    changing: ChangeRequest,
    response: fn(u64) -> R::Response,
) -> Admission<R> {
    match documents::prepare(&ctx.shard, &ctx.leading, &ctx.claims, changing).await? {
        Prepared::Same(revision) => Ok(Admitted::Done(response(revision))),
        Prepared::Propose(changed) => write(changed.operation.clone(), move |_, outcome| match outcome {
            Outcome::Pushed { revision } => {
                changed.settled(&outcome);
                Ok(response(revision.0))
            }
            other => Err(R::fault(other)),
        }),
    }
}

impl Handler for v1::DescribeDocumentRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        read(ctx, |ctx| async move { documents::describe(&ctx.shard, ctx.room, &ctx.room_name, path, self).await })
    }
}

impl Handler for v1::CreateDocumentVersionRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        write(versions::build_create_version_operation(&ctx.shard, ctx.room, path, self)?, |_, outcome| match outcome {
            Outcome::VersionCreated { revision } => Ok(v1::CreateDocumentVersionResponse { version: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::ListDocumentVersionsRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        read(ctx, |ctx| async move { versions::list(&ctx.shard, ctx.room, &path, self).await })
    }
}

impl Handler for v1::DeleteDocumentVersionRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        write(versions::build_delete_version_operation(ctx.room, path, self.version)?, |_, outcome| match outcome {
            Outcome::VersionDeleted { revision } => Ok(v1::DeleteDocumentVersionResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::DiffDocumentRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        read(ctx, |ctx| async move { versions::diff(&ctx.shard, ctx.room, &path, self).await })
    }
}

impl Handler for v1::RestoreDocumentRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        // A restore may need several operations, but a handler can return only one operation to propose. `restore`
        // therefore proposes its operations itself. For the same reason, a restore is available only as a unary call,
        // not as a session frame.
        let response = documents::restore(&ctx.shard, &ctx.leading, &ctx.claims, ctx.room, path, self).await?;
        Ok(Admitted::Done(response))
    }
}

impl Handler for v1::ListDocumentsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move { documents::list(&ctx.shard, ctx.room, &ctx.room_name, &ctx.claims, self).await })
    }
}

impl Handler for v1::RenameDocumentRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, from: DocumentPath) -> Admission<Self> {
        let (room, to) = DocumentPath::parse(&self.new_name)?;
        ctx.check_is_same_room(&room)?;
        scope::check_may_edit_document(&ctx.claims, &to)?;
        let operation = RenameDocument { room: ctx.room, from, to };
        write(if_etag::<Self>(ctx, &self.etag, operation)?, |_, outcome| match outcome {
            Outcome::DocumentRenamed { revision } => Ok(v1::RenameDocumentResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::DeleteDocumentRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        let if_revision = (self.if_revision > 0).then_some(Revision(self.if_revision));
        if if_revision.is_some() {
            check_level(ctx, &Self::METHOD.with_condition())?;
        }
        let mut trash = super::trash::terms(ctx, self.purge)?;
        if let Some(terms) = &mut trash {
            let (tables, shard) = (ctx.shard.snapshot_tables(), ctx.shard.id());
            let found = conclave_room::read::document(&tables, shard, ctx.room, &path).map_err(broken)?;
            let size = found.map(|found| conclave_room::read::document_size(&tables, shard, ctx.room, &found));
            terms.size_bytes = size.transpose().map_err(broken)?.unwrap_or_default();
        }
        write(DeleteDocument { room: ctx.room, path, trash, if_revision }, |ctx, outcome| match outcome {
            Outcome::DocumentDeleted { revision } => {
                let trash_id = super::trash::id_of_deletion(&ctx.shard, ctx.room, revision);
                Ok(v1::DeleteDocumentResponse { revision: revision.0, trash_id })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Handler for v1::SendAwarenessRequest {
    type Target = DocumentPath;

    async fn admit(self, ctx: &Context, path: DocumentPath) -> Admission<Self> {
        if self.payload.len() > MAX_AWARENESS_BYTES {
            return Err(Fault::too_large("payload", MAX_AWARENESS_BYTES, self.payload.len()));
        }
        // Treat this request as a read, because a read starts only after the session's earlier frames are answered.
        // This request must wait for them, because one of them may create the document.
        read(ctx, |ctx| async move {
            let sender = &ctx.claims.participant;
            let document = documents::open(&ctx.shard, &ctx.leading, ctx.room, &path, false, sender).await?;
            let document = (ctx.room, document.number);
            let sender = (sender, &ctx.shard.memory().connections.of(&ctx.claims));
            let receivers =
                ctx.leading.awareness.send(&ctx.leading.hub, document, path, sender, ctx.session(), self.payload);
            Ok(v1::SendAwarenessResponse { receiver_count: receivers as u32 })
        })
    }
}
