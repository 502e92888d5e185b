//! Handles `UndeleteRoom` and `RestoreTrash`.

use std::collections::HashSet;
use std::sync::Arc;

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, refusal};
use conclave_proto::resource::RoomPath;
use conclave_proto::status::ApiError;
use conclave_proto::v1::change_trash_record_request::Change;
use conclave_proto::v1::{self, ErrorReason, TrashEntry, TrashFailure, TrashFilter, TrashKind, TrashRecord};
use conclave_records::fields::invalid;
use conclave_records::{Result, rooms};
use conclave_types::{DocumentPath, FilePath};
use futures::future::join_all;

use crate::filter::{Filter, is_held_by_table_server, parse_id};
use crate::records::Store;
use crate::selection::{Selected, Selection};
use crate::{Helpers, rights};

const RESTORES_IN_FLIGHT: usize = 64;
/// Number of failures in a response, which must fit its receipt.
const MAX_FAILURES: usize = 20;

/// The bytes that the quotas still allow, and the error beyond them.
struct Space(Option<(u64, ApiError)>);

pub async fn room(
    ctx: ServiceContext,
    request: v1::UndeleteRoomRequest,
    helpers: Arc<dyn Helpers>,
) -> Result<v1::UndeleteRoomResponse> {
    let name = request.name.parse::<RoomPath>().map_err(refusal)?.room;
    parse_id("trash_id", &request.trash_id)?;
    let filter = TrashFilter { id: request.trash_id, kind: TrashKind::Room.into(), ..Default::default() };
    let mut selection = Selection::open(&ctx, &request.name, Filter::new(filter)?, "").await?;
    let Selected { entry, record } = selection.take(1).await?.pop().ok_or_else(not_found)?;
    Space(helpers.space_left(ctx.project(), name.as_str()).await?).spend(entry.size_bytes)?;
    match selection.store.change(&record, restore_by(&ctx), "").await {
        Err(error) if error.reason == Some(ErrorReason::RoomExists) => {
            let message = "another room has this name now: delete that room, or fork the deleted one from the trash";
            Err(refusal(ApiError::new(ErrorReason::RoomExists, message)))
        }
        restored => restored,
    }?;
    // The room is back, so a failed read must not fail the call.
    let room = rooms::find(&ctx.actor(), name.as_str(), &record.holder_uid).await.ok().flatten();
    Ok(v1::UndeleteRoomResponse { room })
}

pub async fn content(
    ctx: ServiceContext,
    request: v1::RestoreTrashRequest,
    helpers: Arc<dyn Helpers>,
) -> Result<v1::RestoreTrashResponse> {
    let v1::RestoreTrashRequest { parent, filter, new_path, .. } = request;
    let room = parent.parse::<RoomPath>().map_err(refusal)?.room;
    let filter = filter.ok_or_else(|| invalid("filter", "must be set: an empty filter restores all entries"))?;
    if filter.kind() == TrashKind::Room {
        return Err(invalid("filter.kind", "must not be a room: UndeleteRoom brings a room back"));
    }
    let filter = Filter::new(filter)?;
    if !new_path.is_empty() && !filter.names_one() {
        return Err(invalid("new_path", "needs filter.path, or filter.id without last_id"));
    }
    let mut selection = Selection::open(&ctx, &parent, filter, "").await?;
    let mut space = Space(helpers.space_left(ctx.project(), room.as_str()).await?);
    let (mut response, mut first_error, mut paths) = (v1::RestoreTrashResponse::default(), None, HashSet::new());
    loop {
        let mut batch = selection.take(RESTORES_IN_FLIGHT).await?;
        if batch.is_empty() {
            break;
        }
        batch.retain(|Selected { entry, .. }| {
            entry.kind() != TrashKind::Room && paths.insert((entry.kind, entry.path.clone(), entry.branch.clone()))
        });
        let admitted = batch.iter().map(|one| (one, admit(&ctx, &one.entry, &new_path, &mut space)));
        let (ctx, store, helpers, new_path) = (&ctx, &selection.store, &*helpers, &new_path);
        let restores: Vec<_> = admitted
            .map(|(one, admitted)| async move {
                admitted?;
                restore(ctx, store, helpers, one, new_path).await
            })
            .collect();
        for (one, result) in batch.iter().zip(join_all(restores).await) {
            let Err(error) = result else {
                response.restored_count += 1;
                continue;
            };
            response.failed_count += 1;
            response.failures.extend((response.failures.len() < MAX_FAILURES).then(|| failure(&one.entry, &error)));
            first_error.get_or_insert(error);
        }
    }
    if response.restored_count == 0 { Err(first_error.unwrap_or_else(not_found)) } else { Ok(response) }
}

fn admit(ctx: &ServiceContext, entry: &TrashEntry, new_path: &str, space: &mut Space) -> Result<()> {
    rights::require_write(&ctx.claims, entry.kind(), &entry.path).map_err(refusal)?;
    if !new_path.is_empty() {
        let parsed = match entry.kind() {
            TrashKind::Document => new_path.parse::<DocumentPath>().map(drop),
            TrashKind::File => new_path.parse::<FilePath>().map(drop),
            // The table server checks the name.
            _ => Ok(()),
        };
        parsed.map_err(|error| refusal(conclave_types::NameError { field: "new_path", ..error }))?;
        rights::require_write(&ctx.claims, entry.kind(), new_path).map_err(refusal)?;
    }
    space.spend(entry.size_bytes)
}

async fn restore(
    ctx: &ServiceContext,
    store: &Store,
    helpers: &dyn Helpers,
    Selected { entry, record }: &Selected,
    new_path: &str,
) -> Result<()> {
    if !is_held_by_table_server(entry.kind()) {
        return store.change(record, restore_by(ctx), new_path).await;
    }
    let record: TrashRecord = store.reread(record).await?.ok_or_else(not_found)?;
    helpers.restore_named(ctx.clone(), record, new_path.into()).await
}

impl Space {
    fn spend(&mut self, bytes: u64) -> Result<()> {
        let Some((left, error)) = &mut self.0 else { return Ok(()) };
        *left = left.checked_sub(bytes).ok_or_else(|| refusal(error.clone()))?;
        Ok(())
    }
}

fn restore_by(ctx: &ServiceContext) -> Change {
    Change::RestoreBy(ctx.claims.participant.to_string())
}

fn failure(entry: &TrashEntry, error: &ClientError) -> TrashFailure {
    let reason = error.reason.unwrap_or(ErrorReason::OutcomeUnknown).as_str_name().trim_start_matches("ERROR_REASON_");
    TrashFailure { entry: Some(entry.clone()), reason: reason.into(), message: format!("{:.256}", error.message) }
}

fn not_found() -> ClientError {
    let message = "the trash has no such entry: it has expired, or was restored or purged";
    refusal(ApiError::new(ErrorReason::TrashEntryNotFound, message))
}
