//! Manages [room grants](crate::room_grants) in the form of release 0.31.

use std::collections::BTreeMap;

use futures::FutureExt;
use futures::future::try_join_all;
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{DELETE, Failure, GET, POST, PUT, Request, Result, Route, rooms};
use crate::aliases::id_of;
use crate::records::CONCURRENT_READS;
use crate::room_grants::{BY_ROOM, BY_USER, Grant};

pub const ROUTES: &[Route] = &[
    (POST, "room-grants", "room_grants.create", |request| write(request).boxed()),
    (PUT, "room-grants/{room}", "room_grants.update", |request| write(request).boxed()),
    (GET, "room-grants/{room}/{user}", "room_grants.get", |request| get(request).boxed()),
    (DELETE, "room-grants/{room}/{user}", "room_grants.delete", |request| delete(request).boxed()),
    (GET, "room-grants", "room_grants.list", |request| list(request, BY_ROOM.into()).boxed()),
    (GET, "room-grants/by-room/{room}", "room_grants.list", |request| of_room(request).boxed()),
    (GET, "room-grants/by-user/{user}", "room_grants.of_user", |request| of_user(request).boxed()),
    (GET, "room-grants/by-room", "room_grants.list", |request| count_by(request, "room", "rooms").boxed()),
    (GET, "room-grants/by-user", "room_grants.list", |request| count_by(request, "user_id", "users").boxed()),
];

const PAGE_SIZE: usize = 50;

#[derive(Deserialize)]
struct NewGrant {
    room_id: String,
    user_id: Option<String>,
    email: Option<String>,
    permissions: Map<String, Value>,
}

async fn write(request: &Request) -> Result<Value> {
    let NewGrant { room_id, user_id, email, permissions } = request.json()?;
    let room = rooms::with_id(request, &room_id).await?;
    let grant = Grant::new(&room, &user_id.or(email).unwrap_or_default(), permissions)?;
    // A late update must not bring back a grant that was deleted.
    let is_update = !request.parameter("room").is_empty();
    if is_update && Grant::read(&request.records(), &room, &grant.user).await?.is_none() {
        return Err(Failure::not_found("grant for", &grant.user));
    }
    grant.write(&request.records()).await?;
    Ok(describe(&grant, &rooms::describe(room)))
}

async fn get(request: &Request) -> Result<Value> {
    named(request).await.map(|(grant, room)| describe(&grant, &room))
}

async fn delete(request: &Request) -> Result<Value> {
    named(request).await?.0.delete(&request.records()).await?;
    Ok(json!({}))
}

async fn of_room(request: &Request) -> Result<Value> {
    let room = request.room().await?;
    list(request, format!("{BY_ROOM}{}/", id_of(&room.name, &room.uid))).await
}

async fn of_user(request: &Request) -> Result<Value> {
    let key_id = conclave_edge::last_path_segment(&request.account.caller.source);
    let user = match (request.parameter("user"), request.person()) {
        (user, Some(person)) if user == "me" || user == person.name => &person.name,
        (_, Some(_)) => return Err(Failure::new(StatusCode::FORBIDDEN, "the grants of other users need an API key")),
        ("me", None) => &key_id,
        (user, None) => user,
    };
    list(request, format!("{BY_USER}{user}/")).await
}

async fn list(request: &Request, prefix: String) -> Result<Value> {
    let (offset, size) = window(request)?;
    let grants: Value =
        read(request, &prefix, offset.saturating_add(size)).await?.into_iter().skip(offset).take(size).collect();
    Ok(json!({"room_grants": grants}))
}

async fn count_by(request: &Request, field: &str, plural: &str) -> Result<Value> {
    let mut groups = BTreeMap::<String, (Value, u64)>::new();
    for mut grant in read(request, BY_ROOM, usize::MAX).await? {
        groups.entry(grant[field].to_string()).or_insert((grant[field].take(), 0)).1 += 1;
    }
    let (offset, size) = window(request)?;
    let counts =
        groups.into_values().map(|(value, count)| json!({field: value, "email": value.as_str(), "count": count}));
    Ok(json!({plural: counts.skip(offset).take(size).collect::<Value>()}))
}

/// Returns at least the first `wanted` grants. Deletes those of erased rooms that it meets.
async fn read(request: &Request, prefix: &str, wanted: usize) -> Result<Vec<Value>> {
    let (records, directory) = (request.records(), request.directory());
    let (mut found, mut token) = (Vec::new(), String::new());
    loop {
        let (page, next) = Box::pin(records.room.page::<Grant>(prefix, PAGE_SIZE as u32, token)).await?;
        for batch in page.chunks(CONCURRENT_READS) {
            let reads: Vec<_> =
                batch.iter().map(|(_, grant)| directory.find_by_id(&grant.value.room_id).boxed()).collect();
            for ((_, grant), room) in batch.iter().zip(try_join_all(reads).await?) {
                match room {
                    Some(room) => found.push(describe(&grant.value, &rooms::describe(room))),
                    None if Box::pin(directory.may_return(&grant.value.room_id)).await? => {}
                    None => grant.value.delete(&records).await?,
                }
            }
        }
        if next.is_empty() || found.len() >= wanted {
            return Ok(found);
        }
        token = next;
    }
}

async fn named(request: &Request) -> Result<(Grant, Value)> {
    let room = rooms::by_id(request).await?;
    let user = request.parameter("user");
    let grant = Grant::read(&request.records(), &room, user).await?;
    Ok((grant.ok_or_else(|| Failure::not_found("grant for", user))?, rooms::describe(room)))
}

fn window(request: &Request) -> Result<(usize, usize)> {
    Ok((request.number("offset", 0..=usize::MAX)?.unwrap_or(0), request.page_size(PAGE_SIZE)?))
}

fn describe(grant: &Grant, room: &Value) -> Value {
    json!({"room": room, "user_id": grant.user, "permissions": grant.permissions})
}
