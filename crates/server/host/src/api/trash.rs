//! Handlers of `TrashRecordService` and `LockRoom`, and the choice whether a deletion goes to the trash.

use std::sync::Arc;

use conclave_auth::{AccessibleRooms, Claims};
use conclave_proto::methods::Call;
use conclave_proto::v1;
use conclave_proto::v1::change_trash_record_request::Change;
use conclave_room::operation::{ChangeTrash, LockRoom};
use conclave_room::read::{self, Trashed};
use conclave_room::{Outcome, Refusal, TableError, TrashChange, TrashPosition, TrashTerms};
use conclave_room_wire::refusal::refused;
use conclave_types::{FilePath, NameError, Revision, RoomName, RoomUid, ShardId, TrashId};

use super::calls::{Unary, propose};
use super::context::Context;
use super::handler::{self, Admission, Handler, write};
use super::target::Room;
use crate::faults::Fault;
use crate::page::Page;
use crate::serving::Serving;
use crate::shard::tables::SnapshotTables;
use crate::shard::{Shard, broken};
use crate::{fields, rooms, scope};

/// The folders in which Conclave stores the bodies of large items. Consumers delete such a file with its item.
const ITEM_BODY_FOLDERS: [&str; 2] = [".webhooks/", ".conclave-items/"];

/// Returns the terms of a caller's deletion, or `None` if it skips the trash, as Conclave's own deletions do.
pub fn terms(ctx: &Context, purge: bool) -> Result<Option<Box<TrashTerms>>, Fault> {
    if purge {
        scope::check_may_purge(&ctx.claims)?;
    }
    let is_skipped = purge || ctx.claims.rooms == AccessibleRooms::System;
    Ok(if is_skipped {
        None
    } else {
        ctx.shard.trash_terms(&ctx.claims.project, &ctx.claims.participant).map(Box::new)
    })
}

/// Like [`terms`]. A purged file also gets no grace time for its downloads.
pub fn terms_of_file(ctx: &Context, path: &FilePath, purge: bool) -> Result<Option<Box<TrashTerms>>, Fault> {
    let is_body = ITEM_BODY_FOLDERS.iter().any(|folder| path.as_str().starts_with(folder));
    let terms = terms(ctx, purge)?.filter(|_| !is_body);
    let at_once = || ctx.shard.terms_for_erasing(&ctx.claims.participant).map(Box::new);
    Ok(if purge { at_once() } else { terms })
}

/// Returns the id of the entry that the deletion at `revision` has left; empty if there is none.
pub fn id_of_deletion(shard: &Shard, room: RoomUid, revision: Revision) -> String {
    // The deletion has taken effect, so a failed read must not fail it.
    let entry = read::trash_entry(&shard.tables(), shard.id(), room, revision).map_err(broken).ok().flatten();
    entry.map(|_| TrashId::Room(revision).to_string()).unwrap_or_default()
}

/// Finds the room that had this name until the deletion at `revision`, if it is in the trash.
pub fn find_room(
    serving: &Serving,
    claims: &Claims,
    name: &RoomName,
    revision: Revision,
) -> Result<Option<RoomUid>, Fault> {
    let (shard, slot) = serving.shard_of(claims, name)?;
    let tables = shard.snapshot_tables();
    let found = read::trashed_rooms(&tables, shard.id(), (slot, &claims.project, name), &(revision..=revision)).next();
    Ok(found.transpose().map_err(broken)?.map(|trashed| trashed.room))
}

/// Like [`Context::locate`], for a room in the trash that a fork reads.
pub async fn locate(serving: &Serving, claims: Arc<Claims>, room_name: RoomName, id: &str) -> Result<Context, Fault> {
    scope::check(&claims, conclave_proto::methods::Scope::System, scope::Resource::Room)?;
    let (shard, _) = serving.shard_of(&claims, &room_name)?;
    let leading = shard.leading()?;
    shard.read_barrier().await?;
    let room = find_room(serving, &claims, &room_name, id.parse::<TrashId>()?.revision())?;
    let room = room.ok_or_else(|| refused(Refusal::TrashEntryNotFound))?;
    Ok(Context { shard, leading, claims, room, room_name, root_key: serving.root_key()?, frame: None })
}

impl Handler for v1::LockRoomRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        if self.unlock {
            scope::check_may_purge(&ctx.claims)?;
        }
        write(LockRoom { room: ctx.room, is_locked: !self.unlock }, |ctx, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::LockRoomResponse {
                room: ctx.shard.room(ctx.room)?.as_ref().map(rooms::room),
                revision: revision.0,
            }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Unary for v1::ReadTrashRecordsRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::ReadTrashRecordsResponse, Fault> {
        let (name, Room) = handler::resolve(&claims, &self)?;
        let limit = fields::page_size(self.page_size)?;
        let (shard, slot) = serving.shard_of(&claims, &name)?;
        shard.read_barrier().await?;
        let (tables, id) = (shard.snapshot_tables(), shard.id());
        let last = if self.last_revision == 0 { u64::MAX } else { self.last_revision };
        let revisions = Revision(self.first_revision)..=Revision(last);
        let room = read::find_room(&tables, id, slot, &claims.project, &name).map_err(broken)?;
        let mut found = Vec::new();
        if !revisions.is_empty() {
            let inside = room.map(|room| read::trash_in_room(&tables, id, room, &revisions)).into_iter().flatten();
            let rooms = read::trashed_rooms(&tables, id, (slot, &claims.project, &name), &revisions);
            found = inside.take(limit + 1).chain(rooms.take(limit + 1)).collect::<Result<_, _>>().map_err(broken)?;
        }
        found.sort_by_key(|trashed: &Trashed| std::cmp::Reverse(trashed.revision));
        let (mut records, more) = page_of(&tables, id, found.into_iter().map(Ok), limit)?;
        if revisions.start() != revisions.end() {
            records.iter_mut().for_each(|record| record.payload.clear());
        }
        Ok(v1::ReadTrashRecordsResponse {
            records,
            more,
            room_uid: room.map(|uid| uid.to_string()).unwrap_or_default(),
        })
    }
}

impl Unary for v1::ScanTrashRecordsRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::ScanTrashRecordsResponse, Fault> {
        scope::check(&claims, Self::METHOD.scope, scope::Resource::Room)?;
        let limit = fields::page_size(self.page_size)?;
        let position = || TrashPosition::from_bytes(&self.after);
        let invalid = || Fault::field_invalid("page_token", "is not one that this call returned");
        let after = (!self.after.is_empty()).then(|| position().ok_or_else(invalid)).transpose()?;
        let shard = serving.shard(ShardId::from_resource_name(&self.parent)?)?;
        shard.read_barrier().await?;
        let (tables, id, project) = (shard.snapshot_tables(), shard.id(), &claims.project);
        let found = match self.oldest_first {
            true => read::oldest_trash(&tables, id, project, after).map_err(broken)?,
            false => read::newest_trash(&tables, id, project, after),
        };
        let (mut records, more) = page_of(&tables, id, found, limit)?;
        records.iter_mut().for_each(|record| record.payload.clear());
        Ok(v1::ScanTrashRecordsResponse {
            records,
            more,
            counted_bytes: read::trash_bytes(&tables, id, project).map_err(broken)?,
            max_bytes: shard.max_trash_bytes(project),
            shard_count: serving.shard_count()?.into(),
        })
    }
}

impl Unary for v1::ChangeTrashRecordRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::ChangeTrashRecordResponse, Fault> {
        let (name, Room) = handler::resolve(&claims, &self)?;
        let (shard, slot) = serving.shard_of(&claims, &name)?;
        let leading = shard.leading()?;
        if shard.feature_level() < Self::METHOD.feature_level {
            return Err(Fault::not_yet_available(&Self::METHOD, &[]));
        }
        let room = self.holder_uid.parse::<RoomUid>().ok().filter(|room| room.slot == slot);
        let room =
            room.ok_or_else(|| Fault::field_invalid("holder_uid", "must be the uid of a room with this name"))?;
        let new_path = (!self.new_path.is_empty()).then(|| self.new_path.parse()).transpose();
        let new_path = new_path.map_err(|error| NameError { field: "new_path", ..error })?;
        let change = match self.change.ok_or_else(|| Fault::field_invalid("change", "must be set"))? {
            Change::RestoreBy(participant) => TrashChange::Restore { participant: participant.parse()?, new_path },
            Change::Purge(_) => TrashChange::Purge,
            Change::TableBytes(bytes) => TrashChange::TableBytes(bytes),
        };
        let operation = ChangeTrash { room, revision: Revision(self.revision), change };
        match propose(&shard, &leading, &claims, &self.request_id, operation.into()).await? {
            Outcome::RoomUpdated { revision } => Ok(v1::ChangeTrashRecordResponse { revision: revision.0 }),
            other => Err(handler::fault_for_outcome(&Self::METHOD, other)),
        }
    }
}

/// Returns the entries that fit into a page of `limit`, and whether another follows.
fn page_of(
    tables: &SnapshotTables,
    shard: ShardId,
    found: impl Iterator<Item = Result<Trashed, TableError>>,
    limit: usize,
) -> Result<(Vec<v1::TrashRecord>, bool), Fault> {
    let mut page = Page::new(limit);
    for trashed in found {
        let trashed = trashed.map_err(broken)?;
        let holder = trashed.holder(tables, shard).map_err(broken)?;
        if !page.add(conclave_room_wire::trash::record(trashed, holder)) {
            return Ok((page.resources, true));
        }
    }
    Ok((page.resources, false))
}
