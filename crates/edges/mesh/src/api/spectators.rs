//! Creates, lists and revokes spectator links. A link's key is a room key with only the scope `mesh.watch`.

use conclave_proto::v1::{CreateRoomKeyRequest, ListRoomKeysRequest, RoomKey};
use serde_json::json;

use super::body::Fields;
use super::invites::{MAX_DAYS, days, parse_room_key_number};
use super::members::revoke_room_key;
use crate::caller::{Caller, WATCH_SCOPE, last_path_segment};
use crate::error::{Code, Error, Result};
use crate::names::random_id;
use crate::room::{Room, format_time};
use crate::tools::{Answer, fields};

pub(super) async fn create(caller: &Caller, meshwork: &str, mut body: Fields, base_url: &str) -> Result<Answer> {
    caller.require_account()?;
    let lifetime = body.count("days", MAX_DAYS)?.map(days);
    body.finish("days")?;
    let room = caller.open(meshwork).await?.room;
    let request = CreateRoomKeyRequest {
        parent: room.path(),
        participant: format!("spectator-{}", &random_id()[..12]),
        scopes: vec![WATCH_SCOPE.into()],
        prefix: "mc_watch_".into(),
        ttl: lifetime.and_then(|lifetime| lifetime.try_into().ok()),
        ..Default::default()
    };
    let created = caller.create_room_key(request).await?;
    let url = format!("{base_url}/console/watch#{}", created.key);
    Ok(fields(json!({"id": last_path_segment(&created.name), "key": created.key, "url": url})))
}

pub(super) async fn list(caller: &Caller, meshwork: &str) -> Result<Answer> {
    caller.require_account()?;
    let describe = |key: RoomKey| {
        fields(json!({
            "id": last_path_segment(&key.name),
            "created": key.create_time.map(format_time),
            "expires": key.expire_time.map(format_time),
        }))
    };
    let keys = keys_of(&caller.open(meshwork).await?.room).await?;
    Ok(fields(json!({"spectators": Vec::from_iter(keys.into_iter().map(describe))})))
}

pub(super) async fn revoke(caller: &Caller, meshwork: &str, id: &str) -> Result<Answer> {
    caller.require_account()?;
    let room = caller.open(meshwork).await?.room;
    if !keys_of(&room).await?.iter().any(|key| last_path_segment(&key.name) == id) {
        return Err(Error::new(Code::NotFound, "there is no such link; `conclave mesh spectators` lists them"));
    }
    revoke_room_key(&room, parse_room_key_number(id)?).await?;
    Ok(fields(json!({"id": id, "state": "revoked"})))
}

async fn keys_of(room: &Room) -> Result<Vec<RoomKey>> {
    let (mut keys, mut page_token) = (Vec::new(), String::new());
    loop {
        let page = room.call(ListRoomKeysRequest { parent: room.path(), page_size: 1_000, page_token }).await?;
        keys.extend(page.room_keys.into_iter().filter(|key| key.scopes == [WATCH_SCOPE]));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(keys);
        }
    }
}
