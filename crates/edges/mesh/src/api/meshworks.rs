//! Describes the caller, and lists, shows and deletes the caller's meshworks.

use std::sync::Arc;

use conclave_proto::v1::ListRoomsRequest;
use futures::{StreamExt, TryStreamExt, stream};
use http::Uri;
use serde_json::{Value, json};

use crate::actor::Actor;
use crate::caller::{Caller, Membership, last_path_segment};
use crate::error::{Code, Error, Result};
use crate::limits::MAX_AGENTS;
use crate::records::{ANNOTATION, key};
use crate::room::{Room, format_time};
use crate::tools::{Answer, Arguments, fields, remove, status, tasks};
use crate::web;

const ROOMS_PER_PAGE: u32 = 1_000;
/// Number of meshworks whose agent lists are fetched concurrently.
pub(super) const CONCURRENT_LISTINGS: usize = 16;

pub(super) async fn me(caller: &Caller) -> Result<Answer> {
    let meshwork = caller.verified.room.as_ref().filter(|_| caller.is_guest() || caller.is_spectator);
    let agent = match meshwork.filter(|_| caller.is_guest()) {
        Some(name) => caller.agent_assigned_to_guest(&caller.open(name).await?)?,
        None => None,
    };
    Ok(fields(json!({
        "account": caller.kind(),
        "name": caller.name,
        "project": caller.verified.project,
        "version": env!("CARGO_PKG_VERSION"),
        "time": format_time(caller.shared.edge.now().into()),
        "expires": caller.verified.expires.map(format_time),
        "meshwork": meshwork,
        "agent": agent,
    })))
}

/// Lists the meshworks in which the caller can run agents. With `joined=true`, also lists those to which the caller was
/// added as a person; that costs one read for each other meshwork of the project.
pub(super) async fn list(caller: &Caller, uri: &Uri) -> Result<Answer> {
    if caller.is_spectator || web::query(uri, "summary").as_deref() == Some("true") {
        return super::summaries::list(caller).await;
    }
    let mut names = match &caller.verified.room {
        Some(only) => match caller.open_as_member(only).await {
            Err(error) if error.code == Code::MeshworkUnknown => Vec::new(),
            opened => vec![(only.clone(), !matches!(opened?.1, Membership::Person))],
        },
        None => meshworks_of_project(caller).await?,
    };

    if web::query(uri, "joined").as_deref() != Some("true") {
        names.retain(|(_, is_own)| *is_own);
    }
    let rooms: Vec<(Room, Option<String>)> =
        names.iter().map(|(name, is_own)| (caller.room(name), (!*is_own).then(|| caller.name.clone()))).collect();
    let described = stream::iter(rooms).map(describe).buffered(CONCURRENT_LISTINGS);
    let meshworks: Vec<Option<Value>> = described.try_collect().await?;
    Ok(fields(json!({"meshworks": meshworks.into_iter().flatten().collect::<Vec<_>>()})))
}

/// Returns the sorted names of the project's meshworks, each with whether the caller owns it. A meshwork is a room with
/// an annotation that names its owner.
pub(super) async fn meshworks_of_project(caller: &Caller) -> Result<Vec<(String, bool)>> {
    let (mut names, mut page_token) = (Vec::new(), String::new());
    loop {
        let annotations = vec![ANNOTATION.to_owned()];
        let request = ListRoomsRequest { page_size: ROOMS_PER_PAGE, page_token, annotations, ..Default::default() };
        let page = caller.access.call(request).await?;
        for room in &page.rooms {
            let owner = room.annotations.get(ANNOTATION);
            names.extend(owner.map(|owner| (last_path_segment(&room.name), caller.is_account(owner))));
        }
        page_token = page.next_page_token;
        if page_token.is_empty() {
            names.retain(|(name, _)| caller.covers(name));
            names.sort();
            return Ok(names);
        }
    }
}

/// Returns the room's name and its agents as JSON. Returns `None` if the room has been deleted, or if `person` is given
/// and does not belong to it.
async fn describe((room, person): (Room, Option<String>)) -> Result<Option<Value>> {
    let described = async {
        if let Some(person) = &person
            && room.entry(&key::person(person)).await?.is_none()
        {
            return Ok(None);
        }
        let agents = room.list(&key::agent(""), true, MAX_AGENTS).await?;
        let agents: Vec<_> = agents.iter().map(|agent| &agent.key).collect();
        let meshwork = json!({"name": &*room.name, "agents": agents, "joined": person.is_some().then_some(true)});
        Ok::<_, Error>(Some(Value::Object(fields(meshwork))))
    };
    match described.await {
        Err(error) if error.code == Code::MeshworkUnknown => Ok(None),
        described => described,
    }
}

pub(super) async fn board(caller: Arc<Caller>, name: &str) -> Result<Answer> {
    let actor = Actor::in_person(caller, name).await?;
    // Read first, so that the events after this revision contain all that the answer lacks.
    let revision = actor.meshwork.mirror.revision();
    let mut board = status::status(&actor, &Arguments::default()).await?;
    board.extend(tasks::list(&actor, &Arguments::default()).await?);
    // The board holds two lists. Each has a route of its own for further pages.
    board.remove("next_page");
    let you = (!actor.caller.is_spectator).then_some(&actor.agent);
    let unread = you.map(|you| actor.meshwork.read(|board| board.unread(you)));
    board.extend(fields(json!({"you": you, "unread": unread, "revision": revision})));
    Ok(board)
}

pub(super) async fn delete(caller: &Caller, name: &str) -> Result<Answer> {
    caller.require_account()?;
    remove::meshwork(&caller.open(name).await?).await
}
