//! Handlers of `RoomService`.

use std::sync::Arc;

use conclave_auth::{AccessibleRooms, Claims};
use conclave_proto::methods::Call;
use conclave_proto::page::RoomsPage;
use conclave_proto::v1;
use conclave_room::operation::{CreateRoom, DeleteRoom};
use conclave_room::read::{size_in_trash, stored_room_deletion};
use conclave_room::{Outcome, TrashTerms};
use conclave_types::{RoomUid, TrashId};

use super::calls::{Unary, propose};
use super::context::Context;
use super::handler::{self, Admission, Handler, Opening, StreamHandler, read, write};
use super::target::Room;
use super::{room_lives, trash};
use crate::events::feed::{Subject, Topics};
use crate::faults::Fault;
use crate::serving::Serving;
use crate::shard::{Shard, broken};
use crate::wall_times::convert_response;
use crate::{fields, rooms, scope};

impl Unary for v1::CreateRoomRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::CreateRoomResponse, Fault> {
        let (room, Room) = handler::resolve(&claims, &self)?;
        scope::check_room_access(&claims, &room)?;
        let v1::CreateRoomRequest { metadata, annotations, request_id, .. } = self;
        fields::labels("metadata", &metadata)?;
        fields::labels("annotations", &annotations)?;
        let (shard, slot) = serving.shard_of(&claims, &room)?;
        let leading = shard.leading()?;
        room_lives::check_name(&shard, &claims, &room).await?;
        let operation = CreateRoom { slot, project: claims.project.clone(), room, metadata, annotations };
        match propose(&shard, &leading, &claims, &request_id, operation.into()).await? {
            Outcome::RoomCreated { room, revision } => {
                let response = v1::CreateRoomResponse { room: read_current_room(&shard, room)?, revision: revision.0 };
                Ok(convert_response::<Self>(leading.time.offset(), response))
            }
            other => Err(handler::fault_for_outcome(&Self::METHOD, other)),
        }
    }
}

impl Unary for v1::ListRoomsRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::ListRoomsResponse, Fault> {
        let filter = rooms::Filter::new(&claims, &self)?;
        let page = RoomsPage::from_page_token(&self.page_token)?;
        let shard = serving.shard(page.shard)?;
        let response = rooms::list_rooms(&shard, &claims, page, &self, filter, serving.shard_count()?).await?;
        Ok(convert_response::<Self>(shard.leading()?.time.offset(), response))
    }
}

impl Handler for v1::GetRoomRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move { rooms::get_room(&ctx.shard, &ctx.claims, ctx.room, &ctx.room_name, self).await })
    }
}

impl Handler for v1::UpdateRoomRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        write(rooms::update_room(ctx.room, self)?, |ctx, outcome| match outcome {
            Outcome::RoomUpdated { revision } => {
                Ok(v1::UpdateRoomResponse { room: read_current_room(&ctx.shard, ctx.room)?, revision: revision.0 })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl Unary for v1::DeleteRoomRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::DeleteRoomResponse, Fault> {
        let (name, Room) = handler::resolve(&claims, &self)?;
        let revision = match Context::locate(serving, claims.clone(), name.clone()).await {
            Ok(ctx) => {
                let expected_etag = rooms::etag(ctx.room, &self.etag)?;
                let tokens_end = room_lives::tokens_end(serving, &ctx);
                let operation = DeleteRoom {
                    room: ctx.room,
                    expected_etag,
                    trash: measured_terms(&ctx, self.purge).await?,
                    tokens_end,
                    // Only a user's room at feature level 5 has tokens to end, or a lock.
                    ignores_lock: claims.rooms == AccessibleRooms::System && tokens_end.is_some(),
                };
                match propose(&ctx.shard, &ctx.leading, &claims, &self.request_id, operation.into()).await? {
                    Outcome::RoomDeleted { revision } => revision,
                    other => return Err(handler::fault_for_outcome(&Self::METHOD, other)),
                }
            }
            // The first attempt of this request may have deleted the room.
            Err(missing) if missing.reason == v1::ErrorReason::RoomNotFound => {
                let (shard, slot) = serving.shard_of(&claims, &name)?;
                let request = (&claims.project, &claims.participant, self.request_id.as_bytes());
                stored_room_deletion(&shard.tables(), shard.id(), slot, request).map_err(broken)?.ok_or(missing)?
            }
            Err(fault) => return Err(fault),
        };
        // The deletion has taken effect, so a failed read must not fail it.
        let kept = trash::find_room(serving, &claims, &name, revision).ok().flatten();
        let trash_id = kept.map(|_| TrashId::Room(revision).to_string()).unwrap_or_default();
        Ok(v1::DeleteRoomResponse { revision: revision.0, trash_id })
    }
}

async fn measured_terms(ctx: &Context, purge: bool) -> Result<Option<Box<TrashTerms>>, Fault> {
    let Some(mut terms) = trash::terms(ctx, purge)? else { return Ok(None) };
    let (tables, shard, room) = (ctx.shard.snapshot_tables(), ctx.shard.id(), ctx.room);
    terms.size_bytes =
        ctx.shard.workers().request(move || size_in_trash(&tables, shard, room)).await?.map_err(broken)?;
    Ok(Some(terms))
}

impl StreamHandler for v1::WatchRoomRequest {
    type Target = Room;

    fn admit(self, _: &Context, _: Room, _: String) -> Result<Opening, Fault> {
        Ok(Opening::of(Subject::Room { topics: Topics::named(&self.topics)? }, self.after_revision))
    }
}

/// Returns the room's current state, or `None` if the room has been deleted.
fn read_current_room(shard: &Shard, uid: RoomUid) -> Result<Option<v1::Room>, Fault> {
    Ok(shard.room(uid)?.as_ref().map(rooms::room))
}
