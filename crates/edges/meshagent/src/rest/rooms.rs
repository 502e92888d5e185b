//! Creates, reads, changes and deletes rooms. Reading takes a room's name, and changing takes its id.

use std::collections::BTreeMap;

use conclave_proto::v1::{CreateRoomRequest, Room};
use futures::FutureExt;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tonic::Code;

use super::{DELETE, Failure, GET, POST, PUT, Request, Result, Route, room_list};
use crate::aliases::{DISABLED_ANNOTATION, NAME_ANNOTATION, id_of, name_of};
use crate::room_grants::Grant;

pub const ROUTES: &[Route] = &[
    (POST, "rooms", "rooms.create", |request| create(request).boxed()),
    (GET, "rooms", "rooms.list", |request| room_list::list(request).boxed()),
    (GET, "rooms/{room}", "rooms.get", |request| get(request).boxed()),
    (PUT, "rooms/{room}", "rooms.update", |request| update(request).boxed()),
    (DELETE, "rooms/{room}", "rooms.delete", |request| delete(request).boxed()),
];

/// The body of a creation or an update. An absent field changes nothing.
#[derive(Deserialize)]
struct Settings {
    name: Option<String>,
    metadata: Option<Map<String, Value>>,
    annotations: Option<BTreeMap<String, String>>,
    enabled: Option<bool>,
    if_not_exists: Option<bool>,
    /// Room grants to add, by user.
    permissions: Option<BTreeMap<String, Map<String, Value>>>,
}

async fn create(request: &Request) -> Result<Value> {
    let settings: Settings = request.json()?;
    let name = settings.name.as_deref().ok_or_else(|| Failure::invalid("name is missing"))?;
    let Room { metadata, annotations, .. } = settings.apply(Room::default())?;
    let directory = request.directory();
    let room = match directory.create(name, CreateRoomRequest { metadata, annotations, ..Default::default() }).await {
        Err(taken) if taken.code == Code::AlreadyExists && settings.if_not_exists == Some(true) => {
            // A room that exists keeps its settings, and gets no further owner.
            return Ok(describe(directory.find(name).await?.ok_or(taken)?));
        }
        created => created?,
    };
    settings.store_grants(request, &room).await?;
    Ok(describe(room))
}

async fn get(request: &Request) -> Result<Value> {
    request.room().await.map(describe)
}

async fn update(request: &Request) -> Result<Value> {
    let settings: Settings = request.json()?;
    let room = settings.apply(by_id(request).await?)?;
    settings.store_grants(request, &room).await?;
    let name = settings.name.unwrap_or_else(|| name_of(&room));
    Ok(describe(request.directory().update(room, &name).await?))
}

async fn delete(request: &Request) -> Result<Value> {
    let room = by_id(request).await?;
    request.directory().delete(room).await?;
    Ok(json!({}))
}

pub async fn by_id(request: &Request) -> Result<Room> {
    with_id(request, request.parameter("room")).await
}

pub async fn with_id(request: &Request, id: &str) -> Result<Room> {
    request.directory().find_by_id(id).await?.ok_or_else(|| Failure::not_found("room with the id", id))
}

impl Settings {
    fn grants(&self, room: &Room) -> Result<Vec<Grant>> {
        self.permissions.iter().flatten().map(|(user, api)| Ok(Grant::new(room, user, api.clone())?)).collect()
    }

    async fn store_grants(&self, request: &Request, room: &Room) -> Result<()> {
        for grant in self.grants(room)? {
            grant.write(&request.records()).await?;
        }
        Ok(())
    }

    /// Applies all settings but the name and the grants, which it checks.
    fn apply(&self, mut room: Room) -> Result<Room> {
        self.grants(&room)?;
        if let Some(metadata) = &self.metadata {
            room.metadata = metadata.iter().map(|(key, value)| (key.clone(), encode(value))).collect();
        }
        if let Some(annotations) = &self.annotations {
            if let Some(key) = annotations.keys().find(|key| is_reserved(key)) {
                return Err(Failure::invalid(format!("the annotation {key} is reserved: set name or enabled instead")));
            }
            room.annotations.retain(|key, _| is_reserved(key));
            room.annotations.extend(annotations.clone());
        }
        match self.enabled {
            Some(true) => drop(room.annotations.remove(DISABLED_ANNOTATION)),
            Some(false) => drop(room.annotations.insert(DISABLED_ANNOTATION.into(), "true".into())),
            None => {}
        }
        Ok(room)
    }
}

pub fn describe(mut room: Room) -> Value {
    let (id, name) = (id_of(&room.name, &room.uid), name_of(&room));
    let enabled = !room.annotations.contains_key(DISABLED_ANNOTATION);
    room.annotations.retain(|key, _| !is_reserved(key));
    let metadata: Map<String, Value> = room.metadata.into_iter().map(|(key, text)| (key, decode(&text))).collect();
    json!({"id": id, "name": name, "metadata": metadata, "annotations": room.annotations, "enabled": enabled})
}

fn is_reserved(annotation: &str) -> bool {
    matches!(annotation, NAME_ANNOTATION | DISABLED_ANNOTATION)
}

/// Turns a JSON value into native metadata, which is text. A text stays as it is unless it could be read as JSON.
fn encode(value: &Value) -> String {
    match value {
        Value::String(text) if decode(text) == *value => text.clone(),
        _ => value.to_string(),
    }
}

fn decode(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_keeps_its_types_and_plain_text_stays_plain() {
        for value in json!([1, "1", null, "null", "\"a\"", "", " true ", {"a": [1.5]}, "ü"]).as_array().unwrap() {
            assert_eq!(decode(&encode(value)), *value);
        }
        assert_eq!(encode(&json!("blue team")), "blue team");
    }
}
