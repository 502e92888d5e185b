//! Shows room runs, which MeshAgent calls sessions, and their events.

use std::time::SystemTime;

use conclave_proto::v1::{EndRunRequest, GetRunRequest, ListRunEventsRequest, ListRunsRequest, Run, RunEvent};
use futures::FutureExt;
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::{Failure, GET, POST, Request, Result, Route};
use crate::aliases::{id_of, name_of, split_id};
use crate::records::CONCURRENT_READS;

pub const ROUTES: &[Route] = &[
    (GET, "sessions", "sessions.list", |request| list(request, ListRunsRequest::default()).boxed()),
    (GET, "sessions/active", "sessions.list", |request| list(request, only_active()).boxed()),
    (GET, "sessions/{id}", "sessions.get", |request| get(request).boxed()),
    (GET, "sessions/{id}/events", "sessions.events", |request| events(request).boxed()),
    (POST, "sessions/{id}/terminate", "sessions.terminate", |request| terminate(request).boxed()),
    (GET, "rooms/{room}/status", "rooms.status", |request| room_status(request).boxed()),
    (GET, "rooms/{room}/events", "rooms.events", |request| room_events(request).boxed()),
];

const PAGE_SIZE: usize = 100;
const EVENT_PAGE_SIZE: u32 = 1_000;

async fn list(request: &Request, filter: ListRunsRequest) -> Result<Value> {
    let room_id = request.query("room_id");
    let room = room_id.as_deref().map(|id| split_id(id).ok_or_else(|| Failure::not_found("room with the id", id)));
    let room = room.transpose()?;
    let listing = ListRunsRequest {
        parent: format!("rooms/{}", room.map_or("-", |(name, _)| name)),
        page_size: request.page_size(PAGE_SIZE)? as u32,
        page_token: request.page_token(),
        ..filter
    };
    let mut page = request.actor().call(listing).await?;
    page.runs.retain(|run| room.is_none_or(|(_, uid)| uid == run.room_uid));
    let mut sessions = Vec::new();
    for batch in page.runs.chunks(CONCURRENT_READS) {
        let reads: Vec<_> = batch.iter().map(|run| describe(request, run).boxed()).collect();
        sessions.extend(try_join_all(reads).await?);
    }
    let token = Some(page.next_page_token).filter(|token| !token.is_empty());
    Ok(json!({"sessions": sessions, "continuation_token": token}))
}

async fn get(request: &Request) -> Result<Value> {
    let found = request.actor().call(GetRunRequest { name: resource(request) }).await?;
    describe(request, &found.run.unwrap_or_default()).await
}

async fn terminate(request: &Request) -> Result<Value> {
    let ended = request.actor().call(EndRunRequest { name: resource(request) }).await?;
    describe(request, &ended.run.unwrap_or_default()).await
}

/// Lists all events of a run, whose number the cluster limits.
async fn events(request: &Request) -> Result<Value> {
    let (mut events, mut page_token) = (Vec::new(), String::new());
    loop {
        let listing = ListRunEventsRequest { parent: resource(request), page_size: EVENT_PAGE_SIZE, page_token };
        let page = request.actor().call(listing).await?;
        for RunEvent { r#type: kind, time, data } in page.events {
            events.push(json!({"type": kind, "data": data, "created_at": time.unwrap_or_default().to_string()}));
        }
        if page.next_page_token.is_empty() {
            return Ok(json!({"events": events}));
        }
        page_token = page.next_page_token;
    }
}

async fn room_status(request: &Request) -> Result<Value> {
    let Some(run) = runs_of_room(request, only_active()).await?.into_iter().next() else {
        return Ok(json!({"status": "Unallocated"}));
    };
    let start = run.start_time.unwrap_or_default();
    let now = request.shared.edge.now();
    let running = SystemTime::try_from(start).ok().and_then(|start| now.duration_since(start).ok()).unwrap_or_default();
    Ok(json!({"status": "Allocated", "allocated_at": start.to_string(), "running_for_seconds": running.as_secs()}))
}

/// Lists the starts and ends of a room's runs, newest first.
async fn room_events(request: &Request) -> Result<Value> {
    let limit = request.page_size(PAGE_SIZE)?;
    let mut events = Vec::new();
    for run in runs_of_room(request, ListRunsRequest { page_size: limit as u32, ..Default::default() }).await? {
        for (verb, time) in [("ended", run.end_time), ("started", run.start_time)] {
            let Some(time) = time else { continue };
            events.push(json!({
                "id": format!("{}.{verb}", run.id),
                "room_name": request.parameter("room"),
                "session_id": run.id,
                "type": format!("room.{verb}"),
                "message": format!("The room's session {verb}."),
                "created_at": time.to_string(),
            }));
        }
    }
    events.truncate(limit);
    Ok(json!({"events": events}))
}

/// Returns the newest runs of the room in the path, without those of deleted rooms that had its name.
async fn runs_of_room(request: &Request, filter: ListRunsRequest) -> Result<Vec<Run>> {
    let room = request.room().await?;
    let mut runs = request.actor().call(ListRunsRequest { parent: room.name, ..filter }).await?.runs;
    runs.retain(|run| run.room_uid == room.uid);
    Ok(runs)
}

async fn describe(request: &Request, run: &Run) -> Result<Value> {
    let room_id = id_of(&run.room, &run.room_uid);
    let room = request.directory().find_by_id(&room_id).await?;
    Ok(json!({
        "id": run.id,
        "room_id": room_id,
        "room_name": room.as_ref().map_or_else(|| run.room.clone(), name_of),
        "created_at": run.start_time.unwrap_or_default().to_string(),
        "is_active": run.end_time.is_none() && room.is_some(),
    }))
}

fn only_active() -> ListRunsRequest {
    ListRunsRequest { active: true, ..Default::default() }
}

fn resource(request: &Request) -> String {
    format!("rooms/-/runs/{}", request.parameter("id"))
}
