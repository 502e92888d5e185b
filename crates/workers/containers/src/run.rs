//! Starts a container.

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_auth::Rank;
use conclave_backends::{Container, ContainerSpec, State, Stop};
use conclave_edge::{ServiceContext, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::FeatureLevel;
use uuid::Uuid;

use crate::cleanup::Occasion;
use crate::engine::Engine;
use crate::error::{failure, limit_reached, need, of_backend};
use crate::name::{Name, PROJECT, ROOM, RUN, SERVICE, has_exited, label, to_message};
use crate::spec::{self, Start};
use crate::{Result, cleanup, folders, lease};

/// Ended containers count too, because the engine keeps their logs and files.
const MAX_PER_ROOM: usize = 256;
const ID_DIGITS: usize = 12;

pub async fn run(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    mut request: v1::RunContainerRequest,
) -> Result<v1::RunContainerResponse> {
    if request.id.is_empty() {
        request.id = Uuid::new_v4().simple().to_string()[..ID_DIGITS].to_owned();
    }
    let name = Name::new(ctx.project(), &request.parent, &request.id)?;
    need(request.service.is_empty() || ctx.rank >= Rank::Project, "an API key, to set `service`")?;
    spec::check(&engine.options, &request)?;
    if request.mounts.iter().any(|mount| matches!(mount.source, Some(v1::container_mount::Source::ProjectFolder(_)))) {
        ctx.require_level(FeatureLevel(4), "project storage")?;
    }
    let accepts_starts = engine.accepts_starts.read().await;
    if !*accepts_starts {
        return Err(refusal(ApiError::draining()));
    }
    Box::pin(engine.edge.require_effects()).await?;
    let run = if request.service.is_empty() {
        start_run(&engine, &name).await?
    } else {
        let ended = || failure(ErrorReason::ContainerFailed, "the room has no active run: start one");
        active_run(&engine, &name.project, &name.room).await?.ok_or_else(ended)?
    };
    let start = Start { engine: &engine, claims: &ctx.claims, name: &name, run: &run, request: &request };
    let container = lease::hold(&engine, &name, Box::pin(adopt_or_create(start))).await?;
    Ok(v1::RunContainerResponse { container: Some(to_message(&container)) })
}

/// Starts or prolongs the run of the container's room.
pub async fn start_run(engine: &Engine, name: &Name) -> Result<v1::Run> {
    let parent = format!("rooms/{}", name.room);
    let request = v1::StartRunRequest { parent, cause: "container".into(), ..Default::default() };
    Ok(Box::pin(engine.edge.own_actor(&name.project).call(request)).await?.run.unwrap_or_default())
}

pub async fn active_run(engine: &Engine, project: &str, room: &str) -> Result<Option<v1::Run>> {
    let request = v1::ListRunsRequest { parent: format!("rooms/{room}"), active: true, ..Default::default() };
    Ok(Box::pin(engine.edge.own_actor(project).call(request)).await?.runs.pop())
}

async fn adopt_or_create(start: Start<'_>) -> Result<Container> {
    let Start { engine, name, run, request, .. } = start;
    let key = name.key();
    // In this order, a container that starts meanwhile is in at least one of the lists.
    let starting = lease::older_than(engine, name).await?;
    let mut others = engine.list(&[(PROJECT, &name.project)]).await?;
    if let Some(index) = others.iter().position(|other| other.id == key) {
        let existing = others.swap_remove(index);
        if existing.state != State::Created && label(&existing, RUN) == run.id {
            return Ok(existing);
        }
        cleanup::remove(engine, &existing, Stop::Now, Occasion::Request).await?;
    }
    check_limits(engine, name, &others, &starting).await?;
    cleanup::schedule_check(engine, name, &run.id).await?;
    if request.service.is_empty() || request.on_demand {
        let until_ms = engine.edge.now_ms() + engine.options.keep_awake.as_millis() as u64;
        name.in_run(&engine.edge, &run.id).keep_awake(Some(until_ms)).await?;
    }
    // Deferring a name has a cost, and only another container of the room can look it up.
    let is_neighbour = |other: &Container| {
        label(other, ROOM) == name.room && label(other, SERVICE) != request.service && !has_exited(other)
    };
    let defers_host_name = request.defer_host_name && others.iter().any(is_neighbour);
    let started = async {
        let spec = ContainerSpec { defers_host_name, ..Box::pin(start.prepare()).await? };
        engine.backend.run(spec).await.map_err(of_backend)
    }
    .await;
    if started.as_ref().is_err_and(|error| error.reason != Some(ErrorReason::EngineUnavailable)) {
        folders::remove(engine, &key).await?;
    }
    started
}

async fn check_limits(engine: &Engine, name: &Name, others: &[Container], starting: &[Name]) -> Result<()> {
    let mut rooms: BTreeMap<String, &str> = starting.iter().map(|other| (other.key(), other.room.as_str())).collect();
    rooms.extend(others.iter().map(|other| (other.id.clone(), label(other, ROOM))));
    let in_room = |rooms: &BTreeMap<String, &str>| rooms.values().filter(|room| **room == name.room).count();
    if in_room(&rooms) >= MAX_PER_ROOM {
        return Err(limit_reached(MAX_PER_ROOM, &format!("a room has at most {MAX_PER_ROOM} containers: delete some")));
    }
    for ended in others.iter().filter(|other| has_exited(other)) {
        rooms.remove(&ended.id);
    }
    let Name { project, room, .. } = name;
    let quota =
        conclave_usage::check_containers(&engine.edge, project, room, rooms.len() as u64, in_room(&rooms) as u64);
    Box::pin(quota).await
}
