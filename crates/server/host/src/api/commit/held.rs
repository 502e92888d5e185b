//! Validates and authorizes the writes by which table servers use the trash.

use conclave_proto::methods::Call;
use conclave_proto::v1;
use conclave_room::operation::{AddToTrash, TakeFromTrash};
use conclave_room::{Held, HeldKind, Operation, read};
use conclave_types::{KeyPrefix, Revision};

use crate::api::context::Context;
use crate::api::handler;
use crate::api::target::{Room, Target};
use crate::faults::Fault;
use crate::shard::broken;

/// Limit on the payload, the path and the branch together.
const MAX_DESCRIPTION_BYTES: usize = 16 << 10;

pub(super) async fn add(ctx: &Context, request: v1::AddToTrash) -> Result<Operation, Fault> {
    authorize(ctx)?;
    let v1::AddToTrash { prefix, entry, payload, purge } = request;
    let v1::TrashEntry { room, kind, path, branch, deleter, .. } = entry.unwrap_or_default();
    if !prefix.ends_with('/') {
        return Err(Fault::field_invalid("prefix", "must end in /"));
    }
    let bytes = payload.len() + path.len() + branch.len();
    if bytes > MAX_DESCRIPTION_BYTES {
        return Err(Fault::too_large("payload", MAX_DESCRIPTION_BYTES, bytes));
    }
    let kind = HeldKind::from_number(kind)
        .ok_or_else(|| Fault::field_invalid("entry.kind", "must be a database, a table or a memory"))?;
    let held = Box::new(Held { prefix: prefix.parse()?, owner: Room::parse(&room)?.0, kind, path, branch, payload });
    let size_bytes = measure(ctx, &held.prefix).await?;
    let trash = ctx.shard.trash_terms(&ctx.claims.project, &deleter.parse()?).filter(|_| !purge).map(Box::new);
    Ok(AddToTrash { room: ctx.room, held, size_bytes, trash }.into())
}

pub(super) fn take(ctx: &Context, request: v1::TakeFromTrash) -> Result<Operation, Fault> {
    authorize(ctx)?;
    Ok(TakeFromTrash { room: ctx.room, revision: Revision(request.revision) }.into())
}

/// Requires the feature level of the trash, and the scope `system`.
fn authorize(ctx: &Context) -> Result<(), Fault> {
    handler::authorize(ctx, &v1::ChangeTrashRecordRequest::METHOD, &Room)
}

/// The size frees a quota, so it must not come from a head: a tenant can import any head.
async fn measure(ctx: &Context, prefix: &KeyPrefix) -> Result<u64, Fault> {
    let (tables, room) = (ctx.shard.snapshot_tables(), (ctx.shard.id(), ctx.room));
    let (mut total, mut from) = (0, Vec::new());
    while let Some(next) = read::measure_prefix(&tables, room, prefix, &from, &mut total).map_err(broken)? {
        from = next;
        tokio::task::yield_now().await;
    }
    Ok(total)
}
