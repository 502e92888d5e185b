//! Decides who may mount the project's storage.

use conclave_auth::Claims;
use conclave_edge::Edge;
use conclave_edge::containers::{PROJECT_STORAGE, project_storage};
use conclave_proto::v1::Room;

use crate::Result;
use crate::error::need;
use crate::folders::{Origin, PlannedFolder};
use crate::tokens::FileAccess;

/// Annotations of the storage. They list the rooms whose containers may mount it: names, or prefixes with `*`.
const READERS: &str = "conclave.readers";
const WRITERS: &str = "conclave.writers";

pub async fn open(edge: &Edge, claims: &Claims, room: &str, folder: &PlannedFolder) -> Result<Origin> {
    let storage = Box::pin(project_storage(&edge.own_actor(claims.project.as_str()))).await?;
    let access = FileAccess::of(claims, PROJECT_STORAGE);
    if claims.rooms.include(PROJECT_STORAGE) && folder.authorize(claims).is_ok() {
        return Ok(Origin { access, room_uid: storage.uid });
    }
    let key = if folder.read_only { READERS } else { WRITERS };
    need(
        is_shared_with(&storage, room, folder.read_only),
        &format!("an API key, or {room} in the annotation {key} of the room {PROJECT_STORAGE}"),
    )?;
    Ok(Origin { access: access.for_guest(room, folder), room_uid: storage.uid })
}

pub fn is_shared_with(storage: &Room, room: &str, read_only: bool) -> bool {
    let names_room = |entry: &str| entry.strip_suffix('*').map_or(entry == room, |prefix| room.starts_with(prefix));
    let lists = |key: &str| storage.annotations.get(key).is_some_and(|list| list.split([',', ' ']).any(names_room));
    lists(WRITERS) || (read_only && lists(READERS))
}
