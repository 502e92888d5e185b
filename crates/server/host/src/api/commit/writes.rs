//! Validates and authorizes the writes of a commit.

use conclave_proto::v1;
use conclave_proto::v1::commit_write::Kind;
use conclave_room::Operation;
use conclave_room::operation::{AddToEntry, DeleteEntry, PutEntry};
use conclave_types::EntryKey;

use super::edits::Edit;
use super::{held, resolve};
use crate::api::context::Context;
use crate::api::handler::{self, Admitted, Handler};
use crate::documents::PushRequest;
use crate::documents::edits::block_change;
use crate::faults::Fault;

pub(super) enum AdmittedWrite {
    Operation(Box<Operation>),
    /// A document update that is authorized, but whose content is not checked yet.
    Update(PushRequest),
    /// An edit of blocks that is authorized and valid, but not yet turned into an update.
    Edit(Box<Edit>),
}

impl AdmittedWrite {
    /// Returns the key of the entry that the write changes, if it changes one.
    pub fn entry_key(&self) -> Option<EntryKey> {
        let AdmittedWrite::Operation(operation) = self else { return None };
        match &**operation {
            Operation::PutEntry(PutEntry { write, .. })
            | Operation::AddToEntry(AddToEntry { write, .. })
            | Operation::DeleteEntry(DeleteEntry { write }) => Some(write.key.clone()),
            _ => None,
        }
    }
}

pub(super) async fn admit(ctx: &Context, asked: v1::CommitWrite) -> Result<AdmittedWrite, Fault> {
    let rule = "must set put_entry, add_to_entry, delete_entry, send_items, ack_deliveries, nack_deliveries, \
                post_message, push_update, put_file, finish_upload, move_file, delete_file, append_to_stream, \
                close_stream, update_job or edit_blocks: make other writes in calls of their own";
    match asked.kind.ok_or_else(|| Fault::field_invalid("kind", rule))? {
        Kind::PutEntry(v1::PutEntryRequest { return_previous: true, .. })
        | Kind::AddToEntry(v1::AddToEntryRequest { return_previous: true, .. })
        | Kind::DeleteEntry(v1::DeleteEntryRequest { return_previous: true, .. }) => {
            let rule = "must not be set in a commit: read the entry first, and make its revision a condition";
            Err(Fault::field_invalid("return_previous", rule))
        }
        Kind::PutEntry(request) => operation(ctx, request, "name").await,
        Kind::AddToEntry(request) => operation(ctx, request, "name").await,
        Kind::DeleteEntry(request) => operation(ctx, request, "name").await,
        Kind::SendItems(request) => operation(ctx, request, "parent").await,
        Kind::AckDeliveries(request) => operation(ctx, request, "parent").await,
        Kind::NackDeliveries(request) => operation(ctx, request, "parent").await,
        Kind::PostMessage(request) => operation(ctx, request, "parent").await,
        Kind::PutFile(request) => operation(ctx, request, "name").await,
        Kind::FinishUpload(request) => operation(ctx, request, "name").await,
        Kind::MoveFile(request) => operation(ctx, request, "name").await,
        Kind::DeleteFile(request) => operation(ctx, request, "name").await,
        Kind::AppendToStream(request) => operation(ctx, request, "name").await,
        Kind::CloseStream(request) => operation(ctx, request, "name").await,
        Kind::UpdateJob(request) => operation(ctx, request, "name").await,
        Kind::EditBlocks(request) => {
            let (path, create) = (resolve_and_authorize_write(ctx, &request, "name")?, request.create.unwrap_or(true));
            Ok(AdmittedWrite::Edit(Box::new(Edit { path, create, change: block_change(request)? })))
        }
        Kind::AddToTrash(request) => Ok(AdmittedWrite::Operation(Box::pin(held::add(ctx, request)).await?.into())),
        Kind::TakeFromTrash(request) => Ok(AdmittedWrite::Operation(held::take(ctx, request)?.into())),
        Kind::PushUpdate(request) => {
            let path = resolve_and_authorize_write(ctx, &request, "name")?;
            let (create, update, author) = (request.create, request.update, ctx.claims.participant.clone());
            Ok(AdmittedWrite::Update(PushRequest { room: ctx.room, path, create, author, update }))
        }
    }
}

/// Builds the operation for one write of a commit. It is the same operation that `request` would produce as a
/// standalone call.
async fn operation<R: Handler>(ctx: &Context, request: R, name_field: &str) -> Result<AdmittedWrite, Fault> {
    let target = resolve_and_authorize_write(ctx, &request, name_field)?;
    match request.admit(ctx, target).await? {
        Admitted::Write(operation, _) => Ok(AdmittedWrite::Operation(Box::new(operation))),
        _ => Err(Fault::internal("a write of a commit that is not one operation")),
    }
}

fn resolve_and_authorize_write<R: Handler>(ctx: &Context, request: &R, name_field: &str) -> Result<R::Target, Fault> {
    if !request.request_id().is_empty() {
        return Err(Fault::field_invalid("request_id", "must not be set in a write: set it on the commit"));
    }
    let target = resolve(ctx, request.resource(), name_field)?;
    handler::authorize(ctx, &R::METHOD, &target)?;
    Ok(target)
}
