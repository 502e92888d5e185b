//! Answers three HTTP requests: for the caller's identity, for the caller's meshworks, and for the status of one
//! meshwork.

use conclave_proto::v1::ListRoomsRequest;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use crate::caller::{Caller, last_path_segment};
use crate::error::{Code, Error, Result};
use crate::limits::MAX_AGENTS;
use crate::records::{ANNOTATION, key};
use crate::room::{Room, format_time, now};
use crate::tools::{Answer, Arguments, fields, status, tasks};

const ROOMS_PER_PAGE: u32 = 1_000;
/// Number of meshworks whose agent lists are fetched concurrently.
const CONCURRENT_LISTINGS: usize = 16;

pub(super) async fn me(caller: &Caller) -> Result<Answer> {
    let meshwork = caller.verified.room.as_ref().filter(|_| caller.is_guest());
    let agent = match meshwork {
        Some(name) => caller.agent_assigned_to_guest(&caller.open(name).await?)?,
        None => None,
    };
    Ok(fields(json!({
        "account": caller.kind(),
        "name": caller.name,
        "project": caller.verified.project,
        "version": env!("CARGO_PKG_VERSION"),
        "time": format_time(now()),
        "expires": caller.verified.expires.map(format_time),
        "meshwork": meshwork,
        "agent": agent,
    })))
}

pub(super) async fn list(caller: &Caller) -> Result<Answer> {
    let names = match &caller.verified.room {
        Some(only) => match caller.open(only).await {
            Err(error) if error.code == Code::MeshworkUnknown => Vec::new(),
            opened => opened.map(|_| vec![only.clone()])?,
        },
        None => meshworks_owned_by_caller(caller).await?,
    };
    let rooms: Vec<Room> = names.iter().map(|name| caller.room(name)).collect();
    let described = stream::iter(rooms).map(describe).buffered(CONCURRENT_LISTINGS);
    let meshworks: Vec<Option<Value>> = described.try_collect().await?;
    Ok(fields(json!({"meshworks": meshworks.into_iter().flatten().collect::<Vec<_>>()})))
}

/// Returns the sorted names of the meshworks that the caller owns. Each meshwork is a room of the project, with an
/// annotation that names its owner.
async fn meshworks_owned_by_caller(caller: &Caller) -> Result<Vec<String>> {
    let (mut names, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = ListRoomsRequest { page_size: ROOMS_PER_PAGE, page_token, ..Default::default() };
        let page = caller.access.call(request).await?;
        let owned = page.rooms.iter().filter(|room| room.annotations.get(ANNOTATION) == Some(&caller.name));
        names.extend(owned.map(|room| last_path_segment(&room.name)));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            names.sort();
            return Ok(names);
        }
    }
}

/// Returns the room's name and its agents as JSON, or `None` if the room has been deleted.
async fn describe(room: Room) -> Result<Option<Value>> {
    let agents = match room.list(&key::agent(""), true, MAX_AGENTS).await.map_err(Error::from) {
        Err(error) if error.code == Code::MeshworkUnknown => return Ok(None),
        agents => agents?,
    };
    Ok(Some(json!({"name": &*room.name, "agents": agents.iter().map(|agent| &agent.key).collect::<Vec<_>>()})))
}

pub(super) async fn board(caller: &Caller, name: &str) -> Result<Answer> {
    let meshwork = caller.open(name).await?;
    let mut board = status::status(&meshwork, None, caller.is_guest()).await?;
    board.extend(tasks::list(&meshwork, None, &Arguments::default()).await?);
    Ok(board)
}
