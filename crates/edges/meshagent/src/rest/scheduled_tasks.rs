//! Translates scheduled tasks. A task is a native schedule whose id is unique in the project.

mod task;

use std::collections::HashMap;

use conclave_edge::last_path_segment;
use conclave_proto::v1::{self, Schedule, ScheduleSettings};
use futures::FutureExt;
use http::StatusCode;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{DELETE, Failure, GET, POST, PUT, Request, Result, Route};
use crate::aliases::{id_of, name_of};
use crate::login::uuid_of;
use task::Fields;

pub const ROUTES: &[Route] = &[
    (POST, "scheduled-tasks", "tasks.create", |request| create(request).boxed()),
    (POST, "rooms/{room}/scheduled-tasks", "tasks.create", |request| create(request).boxed()),
    (GET, "scheduled-tasks", "tasks.list", |request| list(request).boxed()),
    (PUT, "scheduled-tasks/{id}", "tasks.update", |request| update(request).boxed()),
    (DELETE, "scheduled-tasks/{id}", "tasks.delete", |request| delete(request).boxed()),
    (GET, "scheduled-tasks/{id}/runs", "tasks.runs", |request| runs(request).boxed()),
];

const PAGE_SIZE: usize = 200;
/// Number of schedules that one call reads while a list is filtered.
const SCAN_SIZE: u32 = 1_000;
const MAX_OFFSET: usize = 1_000_000;

async fn create(request: &Request) -> Result<Value> {
    let mut fields: Fields = request.json()?;
    let id = fields.id.take().filter(|id| !id.is_empty()).unwrap_or_else(|| Uuid::new_v4().to_string());
    let room_name = fields.room_name.take().unwrap_or_else(|| request.parameter("room").to_owned());
    let mut settings =
        ScheduleSettings { body: "{}".into(), content_type: "application/json".into(), ..Default::default() };
    fields.apply(&mut settings)?;
    let name = resource(request, &room_name, &id).await?;
    if !with_id(request, &id).await?.is_empty() {
        return Err(Failure::new(StatusCode::CONFLICT, "a task has this id: update it, or use another id"));
    }
    request.actor().call(v1::CreateScheduleRequest { name, settings: Some(settings), ..Default::default() }).await?;
    Ok(json!({"task_id": id}))
}

/// Pages by position, as the clients do. A continuation token is the offset of the next page.
async fn list(request: &Request) -> Result<Value> {
    let limit = request.page_size(PAGE_SIZE)?;
    let token = request.number("continuation_token", 0..=MAX_OFFSET)?;
    let offset = token.or(request.number("offset", 0..=MAX_OFFSET)?).unwrap_or(0);
    let room = match (request.query("room_name"), request.query("room_id")) {
        (Some(name), _) => {
            Some(request.directory().find(&name).await?.ok_or_else(|| Failure::not_found("room", &name))?)
        }
        (_, Some(id)) => {
            Some(request.directory().find_by_id(&id).await?.ok_or_else(|| Failure::not_found("room", &id))?)
        }
        (None, None) => None,
    };
    let id = request.query("task_id").unwrap_or_default();
    let parent = room.as_ref().filter(|_| id.is_empty()).map_or("rooms/-", |room| room.name.as_str()).to_owned();
    let active = request.query("active").map(|active| active.eq_ignore_ascii_case("true"));
    let words = request.query("filter").unwrap_or_default().to_lowercase();

    let mut listing = v1::ListSchedulesRequest { parent, page_size: SCAN_SIZE, page_token: String::new(), id };
    let mut room_names = HashMap::new();
    let mut tasks = Vec::new();
    let mut total = 0;
    loop {
        let page = request.actor().call(listing.clone()).await?;
        for schedule in page.schedules {
            let Some(task) = task::describe(&schedule) else { continue };
            let is_wanted = room.as_ref().is_none_or(|room| room.uid == schedule.room_uid)
                && active.is_none_or(|active| task["active"] == active)
                && (words.is_empty() || task.to_string().to_lowercase().contains(&words));
            if is_wanted && total >= offset && tasks.len() < limit {
                tasks.push(with_place(request, &schedule, task, &mut room_names).await?);
            }
            total += usize::from(is_wanted);
        }
        let next = (total > offset + limit).then(|| (offset + limit).to_string());
        if next.is_some() || page.next_page_token.is_empty() {
            return Ok(json!({"tasks": tasks, "total": total, "continuation_token": next}));
        }
        listing.page_token = page.next_page_token;
    }
}

async fn update(request: &Request) -> Result<Value> {
    let mut fields: Fields = request.json()?;
    let schedule = find(request).await?;
    let name = match fields.room_name.take() {
        Some(room_name) => resource(request, &room_name, request.parameter("id")).await?,
        None => schedule.name.clone(),
    };
    let mut settings = schedule.settings.unwrap_or_default();
    let paths = fields.apply(&mut settings)?;
    if name != schedule.name {
        // An interruption between these calls leaves the task in both rooms, which is better than in neither.
        request
            .actor()
            .call(v1::CreateScheduleRequest { name, settings: Some(settings), ..Default::default() })
            .await?;
        request.actor().call(v1::DeleteScheduleRequest { name: schedule.name, ..Default::default() }).await?;
    } else if !paths.is_empty() {
        let mut update =
            v1::UpdateScheduleRequest { name, settings: Some(settings), update_mask: None, ..Default::default() };
        update.update_mask.get_or_insert_default().paths = paths;
        request.actor().call(update).await?;
    }
    Ok(json!({}))
}

async fn delete(request: &Request) -> Result<Value> {
    let name = find(request).await?.name;
    request.actor().call(v1::DeleteScheduleRequest { name, ..Default::default() }).await?;
    Ok(json!({}))
}

async fn runs(request: &Request) -> Result<Value> {
    let offset = request.number("offset", 0..=MAX_OFFSET)?.unwrap_or(0);
    let schedule = find(request).await?;
    let listing = v1::ListScheduleRunsRequest { parent: schedule.name.clone(), ..Default::default() };
    let all = request.actor().call(listing).await?.runs;
    let mut room_names = HashMap::new();
    let mut runs = Vec::new();
    for run in all.iter().skip(offset).take(request.page_size(PAGE_SIZE)?) {
        let run = task::describe_run(&last_path_segment(&schedule.name), run);
        runs.push(with_place(request, &schedule, run, &mut room_names).await?);
    }
    Ok(json!({"runs": runs, "total": all.len()}))
}

/// Adds the schedule's project and room to an object. `room_names` remembers the rooms that were read, by id.
async fn with_place(
    request: &Request,
    schedule: &Schedule,
    mut object: Value,
    room_names: &mut HashMap<String, String>,
) -> Result<Value> {
    let native_name = schedule.name.split('/').nth(1).unwrap_or_default();
    let room_id = id_of(native_name, &schedule.room_uid);
    if !room_names.contains_key(&room_id) {
        let room = request.directory().find_by_id(&room_id).await?;
        room_names.insert(room_id.clone(), room.as_ref().map_or_else(|| native_name.to_owned(), name_of));
    }
    object["project_id"] = json!(uuid_of(&request.project));
    object["room_name"] = json!(room_names.get(&room_id));
    object["room_id"] = json!(room_id);
    Ok(object)
}

async fn find(request: &Request) -> Result<Schedule> {
    let id = request.parameter("id");
    let mut found = with_id(request, id).await?;
    if found.len() > 1 {
        let text = "several rooms have a schedule with this id: use `conclave schedules`";
        return Err(Failure::new(StatusCode::CONFLICT, text));
    }
    found.pop().ok_or_else(|| Failure::not_found("task", id))
}

async fn with_id(request: &Request, id: &str) -> Result<Vec<Schedule>> {
    if id.is_empty() {
        return Ok(Vec::new());
    }
    let listing = v1::ListSchedulesRequest { parent: "rooms/-".into(), id: id.into(), ..Default::default() };
    Ok(request.actor().call(listing).await?.schedules)
}

async fn resource(request: &Request, room_name: &str, id: &str) -> Result<String> {
    let room = request.directory().find(room_name).await?.ok_or_else(|| Failure::not_found("room", room_name))?;
    Ok(format!("{}/schedules/{id}", room.name))
}
