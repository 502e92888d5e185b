//! Creates, describes and deletes rooms, and replaces their view tokens.

use std::sync::Arc;

use conclave_edge::{Caller, Transaction};
use conclave_proto::v1::{
    CreateRoomRequest, DeleteRoomRequest, ErrorReason, GetRoomRequest, StateLimits, UpdateStateLimitsRequest,
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::request::Request;
use crate::Shared;
use crate::error::{Error, Result};
use crate::identity::{Holder, authenticate, discard, is_owner, issue};
use crate::json::{self, member};
use crate::limits::MAX_ROOM_BYTES;
use crate::records::{Entry, ROOM, Room, SHARED, entry_key};
use crate::time::Time;
use crate::visit::{REPLACED_KEY, Visit, job, room_of};

/// The annotation of every room that this edge creates. Its value is the room's id.
const ANNOTATION: &str = "parc";
/// Maximum size of `meta`. Every request decodes the records that hold it.
const MAX_META_BYTES: usize = 16 << 10;

pub async fn create(shared: Arc<Shared>, request: Request) -> Result {
    let id = json::name(&request.body, "id")?.unwrap_or_else(|| Uuid::new_v4().to_string());
    let meta = meta_of(&request.body)?;
    let creator = authorize_creation(&shared, request.token.as_deref()).await?;
    let room = room_of(&shared, creator.as_ref(), &id);
    if creator.is_some_and(|creator| !creator.covers(&room.name)) {
        return Err(Error::invalid_token());
    }
    let exists = || Error::new(409, "room_exists").with("id", id.as_str());
    if !reserve(&room, &id).await? {
        return Err(exists());
    }

    let limits = Some(StateLimits { max_bytes: MAX_ROOM_BYTES, ..Default::default() });
    let limits = UpdateStateLimitsRequest { parent: room.path(), limits, ..Default::default() };
    let limited = async { Result::Ok(room.call(limits).await?) };
    let (owner, viewer, _) = tokio::try_join!(issue(&room, Holder::Owner), issue(&room, Holder::Viewer), limited)?;
    let record = Room {
        id: id.clone(),
        created_at: Time::now(&shared.edge),
        meta,
        room_key: owner.number,
        view_key: viewer.number,
    };
    if first_records(&record).commit(&room).await.map_err(Error::of_write)?.is_none() {
        tokio::join!(discard(&room, owner.number), discard(&room, viewer.number));
        return Err(exists());
    }
    let mut reply = description(&record);
    json::merge(&mut reply, json!({"token": owner.text, "view_token": viewer.text}));
    Ok(reply)
}

/// Returns the caller if it owns a project. Clients that send their token of another room count as anonymous.
async fn authorize_creation(shared: &Shared, token: Option<&str>) -> Result<Option<Caller>> {
    let token = token.filter(|token| !["room_", "view_", "as_"].iter().any(|prefix| token.starts_with(prefix)));
    if let Some(owner) = authenticate(&shared.edge, token).await?.filter(is_owner) {
        return Ok(Some(owner));
    }
    if !shared.options.anyone_creates {
        let message = "creating a room needs a Conclave token with the scope admin, or gateway.parc_anyone_creates";
        return Err(Error::authentication_required().message(message));
    }
    shared.creations.take().map(|()| None).map_err(|pause| {
        let limit = shared.options.rooms_per_minute;
        let message = format!("this gateway creates {limit} rooms a minute (gateway.parc_rooms_per_minute); try later");
        Error::new(429, "rate_limited").message(message).with("limit", limit).with("retry_after", pause.as_secs() + 1)
    })
}

/// Creates the Conclave room, or finds it left over from an unfinished creation. Returns false if it is in use.
async fn reserve(room: &conclave_edge::Room, id: &str) -> Result<bool> {
    let annotations = [(ANNOTATION.to_owned(), id.to_owned())].into();
    match room.call(CreateRoomRequest { name: room.path(), annotations, ..Default::default() }).await {
        Ok(_) => Ok(true),
        Err(error) if error.reason == Some(ErrorReason::RoomExists) => {
            let found = room.call(GetRoomRequest { name: room.path(), ..Default::default() }).await?.room;
            let is_own = found.unwrap_or_default().annotations.get(ANNOTATION).is_some_and(|value| value == id);
            Ok(is_own && room.entry(ROOM).await?.is_none())
        }
        Err(error) => Err(error.into()),
    }
}

fn first_records(room: &Room) -> Transaction {
    let dashboard = json!({
        "title": "agent-sync",
        "subtitle": room.id,
        "default_tab": "agents",
        "tabs": ["agents", "state", "messages", "actions", "views", "audit", "cel"],
        "pinned_views": [],
        "hero": null,
    });
    let dashboard = Entry { value: dashboard, version: 1, updated_at: room.created_at, ..Entry::default() };
    let mut transaction = Transaction::default();
    transaction.require(ROOM, 0);
    transaction.put(ROOM, room);
    transaction.put(&entry_key(SHARED, "_dashboard"), &dashboard);
    transaction
}

/// Lists the token's room.
pub async fn list(shared: Arc<Shared>, request: Request) -> Result {
    let token = request.token.ok_or_else(Error::authentication_required)?;
    let described = async {
        let caller = authenticate(&shared.edge, Some(&token)).await?;
        let hint = "this lists the room of a parc token; GET /v1/rooms?annotations=parc lists a project's";
        let name = caller
            .as_ref()
            .and_then(|caller| caller.room.as_ref())
            .ok_or_else(|| Error::invalid_token().message(hint))?;
        describe(&Visit::begin(shared.clone(), caller.as_ref(), name).await?).await
    };
    match described.await {
        Err(Error { status: 401 | 404, .. }) if token.starts_with("room_") || token.starts_with("view_") => {
            Ok(json!([]))
        }
        described => Ok(json!([described?])),
    }
}

pub async fn describe(visit: &Visit) -> Result {
    visit.read(&job(|draft, _| Ok(description(&draft.get(ROOM).ok_or_else(Error::room_not_found)?)))).await
}

pub async fn delete(visit: &Visit, id: &str) -> Result {
    visit.require_admin().await?;
    visit
        .room
        .call(DeleteRoomRequest { name: visit.room.path(), ..Default::default() })
        .await
        .map_err(Error::of_write)?;
    Ok(json!({"deleted": true, "room": id}))
}

pub async fn rotate_view_token(visit: Visit) -> Result {
    visit.require_admin().await?;
    let token = issue(&visit.room, Holder::Viewer).await?;
    let view_key = token.number;
    let rotate = job(move |draft, identity| {
        identity.require_admin()?;
        let room: Room = draft.get(ROOM).ok_or_else(Error::room_not_found)?;
        let replaced = room.view_key;
        draft.put(ROOM, &Room { view_key, ..room })?;
        Ok(json!({"ok": true, REPLACED_KEY: replaced}))
    });
    let mut reply = visit.change_keys(&rotate, &[view_key]).await?;
    reply["view_token"] = token.text.into();
    Ok(reply)
}

/// The protocol has this request for rooms without a view token, but every room gets one when it is created.
pub async fn generate_view_token(visit: &Visit) -> Result {
    visit.require_admin().await?;
    Err(Error::new(409, "view_token_exists").message("the room has a view token; rotate-view-token replaces it"))
}

/// Returns the member `meta` as JSON text.
pub fn meta_of(request: &Value) -> Result<String> {
    let meta = member(request, "meta").map_or_else(|| "{}".into(), Value::to_string);
    if meta.len() > MAX_META_BYTES { Err(Error::too_large("meta", MAX_META_BYTES, "bytes")) } else { Ok(meta) }
}

fn description(room: &Room) -> Value {
    json!({"id": room.id, "created_at": room.created_at.plain(), "meta": room.meta})
}
