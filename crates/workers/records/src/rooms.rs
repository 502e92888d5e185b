//! Ties records to one life of their room: a later room with the same name inherits nothing.

use conclave_edge::{Actor, ServiceContext, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, GetRoomRequest, Room, StartRunRequest};
use conclave_types::RoomName;
use conclave_worker::{Dispatch, Event, Job, Worker};

use crate::Result;
use crate::fields::invalid;

pub const DELETED: &str = "room.deleted";
pub const RESTORED: &str = "room.restored";
pub const PURGED: &str = "room.purged";

/// True for the event after which a room cannot come back.
pub fn is_erased(event: &Event) -> bool {
    event.kind == PURGED || (event.kind == DELETED && !event.data.contains_key("trash"))
}

/// Reads the room that has this name now.
pub async fn get(actor: &Actor, room: &str) -> Result<Room> {
    let request = GetRoomRequest { name: format!("rooms/{room}"), ..Default::default() };
    Ok(Box::pin(actor.call(request)).await?.room.unwrap_or_default())
}

/// Returns the room with this name and uid, unless it was deleted.
pub async fn find(actor: &Actor, room: &str, uid: &str) -> Result<Option<Room>> {
    Ok(present(actor, room).await?.filter(|room| room.uid == uid))
}

/// Like [`get`], but returns `None` if no room has this name.
pub async fn present(actor: &Actor, room: &str) -> Result<Option<Room>> {
    match get(actor, room).await {
        Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => Ok(None),
        found => found.map(Some),
    }
}

/// Returns the name and the uid of the room to which the field `new_room` moves a record.
pub async fn destination(ctx: &ServiceContext, room: &str) -> Result<(String, String)> {
    let name = room.parse::<RoomName>().map_err(|error| invalid("new_room", error.rule))?;
    if !ctx.claims.covers_room(&name) {
        return Err(refusal(ApiError::scope_missing("a grant for the new room")));
    }
    Ok((room.into(), get(&ctx.actor(), room).await?.uid))
}

/// Returns a test for the uids whose records the caller may see under a room's name. Records that outlast their room
/// are only for the credentials of the whole project.
pub async fn visible_lives(ctx: &ServiceContext, room: &str) -> Result<impl Fn(&str) -> bool + use<>> {
    let sees_all = ctx.claims.covers_all_rooms();
    let room = if sees_all { None } else { present(&ctx.actor(), room).await? };
    Ok(move |uid: &str| sees_all || room.as_ref().is_some_and(|room| room.uid == uid))
}

/// Starts or prolongs the room's run, so that its services take the new work.
pub async fn wake(actor: &Actor, room: &str, cause: &str) -> Result<()> {
    let request = StartRunRequest { parent: format!("rooms/{room}"), cause: cause.into(), ..Default::default() };
    match Box::pin(actor.call(request)).await {
        Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => Ok(()),
        started => started.map(drop),
    }
}

/// Sends a job of this kind for each room that is gone for good. Its key is `rooms/{room}`, and its payload the room's uid.
pub fn send_job_on_erasure(worker: &mut Worker, kind: &'static str) {
    let dispatch = move |event: &Event| Dispatch {
        cause: event.id.clone(),
        job: Job::new(kind, &event.project, &format!("rooms/{}", event.room), &event.room_uid),
    };
    worker.listen(move |_, events| {
        std::future::ready(Ok(events.iter().filter(|event| is_erased(event)).map(dispatch).collect()))
    });
}
