//! Handlers of `RunService`.

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services, Transaction, last_path_segment, refusal};
use conclave_proto::resource::RoomPath;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason};
use conclave_records::rooms::visible_lives;
use conclave_types::ParticipantName;
use conclave_types::limits::MAX_COMMIT_WRITES;
use uuid::Uuid;

use crate::plan::{self, Plan};
use crate::records::{self, ACTIVE_PREFIX, ALL_PREFIX, Latest, RUNS, Run, RunEvent};

const MAX_CAUSE_BYTES: usize = 64;
const MAX_PASSIVE_IDENTITIES: usize = 128;
/// Time after the last activity in which a further start writes nothing, so that many clients can join at once.
const ACTIVITY_STEP_MS: u64 = 1_000;

/// Serves `RunService`.
pub fn add_methods(services: &mut Services) {
    services.add(RUNS, start);
    services.add(RUNS, get);
    services.add(RUNS, list);
    services.add(RUNS, end);
    services.add(RUNS, delete);
    services.add(RUNS, list_events);
}

async fn start(ctx: ServiceContext, request: v1::StartRunRequest) -> Result<v1::StartRunResponse, ClientError> {
    let room = room_of(&request.parent)?;
    check_start(&request).map_err(refusal)?;
    let store = ctx.room(RUNS);
    let uid = plan::room_uid(&store, &room).await?;
    let cause = if request.cause.is_empty() { "request" } else { request.cause.as_str() };
    let now = ctx.edge.now_ms();
    let decide = |plan: &mut Plan| {
        // An edge announces each connection. A service that keeps reconnecting must not keep its room awake.
        if cause == "participant" && !plan.latest.counts(ctx.claims.participant.as_str()) {
            return;
        }
        plan.start(&uid, cause, now);
        if now >= plan.latest.activity_ms + ACTIVITY_STEP_MS {
            plan.touch(now);
        }
        if !request.passive_identities.is_empty() {
            plan.latest.passive_identities.clone_from(&request.passive_identities);
        }
    };
    let latest = plan::change(&store, &room, &decide).await?;
    Ok(v1::StartRunResponse { run: latest.active.map(Run::into_message) })
}

async fn get(ctx: ServiceContext, request: v1::GetRunRequest) -> Result<v1::GetRunResponse, ClientError> {
    Ok(v1::GetRunResponse { run: Some(find(&ctx, "name", &request.name).await?.into_message()) })
}

async fn list(ctx: ServiceContext, request: v1::ListRunsRequest) -> Result<v1::ListRunsResponse, ClientError> {
    let store = ctx.room(RUNS);
    let prefix = match (request.parent.as_str(), request.active) {
        ("rooms/-", false) => ALL_PREFIX.to_owned(),
        ("rooms/-", true) => ACTIVE_PREFIX.to_owned(),
        (parent, false) => records::room_prefix(&room_of(parent)?),
        (parent, true) => {
            let latest = store.get::<Latest>(&records::latest_key(&room_of(parent)?)).await?;
            let runs = latest.and_then(|latest| latest.value.active).map(Run::into_message).into_iter().collect();
            return Ok(v1::ListRunsResponse { runs, next_page_token: String::new() });
        }
    };
    let (runs, next_page_token) = store.page::<Run>(&prefix, request.page_size, request.page_token).await?;
    let is_visible = visible_lives(&ctx, &last_path_segment(&request.parent)).await?;
    let runs = runs
        .into_iter()
        .filter(|(_, run)| is_visible(&run.value.room_uid))
        .map(|(_, run)| run.value.into_message())
        .collect();
    Ok(v1::ListRunsResponse { runs, next_page_token })
}

async fn end(ctx: ServiceContext, request: v1::EndRunRequest) -> Result<v1::EndRunResponse, ClientError> {
    Ok(v1::EndRunResponse { run: Some(end_now(&ctx, &request.name).await?.into_message()) })
}

/// Deletes the run itself last, so that repeating an interrupted call completes it.
async fn delete(ctx: ServiceContext, request: v1::DeleteRunRequest) -> Result<v1::DeleteRunResponse, ClientError> {
    let store = ctx.room(RUNS);
    let run = end_now(&ctx, &request.name).await?;
    let prefix = records::events_prefix(&run.id);
    let events = store.list(&prefix, true, usize::MAX).await?;
    let mut keys: Vec<String> = events.iter().map(|event| format!("{prefix}{}", event.key)).collect();
    keys.extend(run.list_keys().into_iter().rev());
    for keys in keys.chunks(MAX_COMMIT_WRITES) {
        let mut transaction = Transaction::default();
        keys.iter().for_each(|key| transaction.delete(key));
        transaction.commit(&store).await?;
    }
    Ok(v1::DeleteRunResponse {})
}

async fn list_events(
    ctx: ServiceContext,
    request: v1::ListRunEventsRequest,
) -> Result<v1::ListRunEventsResponse, ClientError> {
    let store = ctx.room(RUNS);
    let prefix = records::events_prefix(&find(&ctx, "parent", &request.parent).await?.id);
    let (events, next_page_token) = store.page::<RunEvent>(&prefix, request.page_size, request.page_token).await?;
    let events = events.into_iter().map(|(_, event)| event.value.into_message()).collect();
    Ok(v1::ListRunEventsResponse { events, next_page_token })
}

async fn end_now(ctx: &ServiceContext, name: &str) -> Result<Run, ClientError> {
    let store = &ctx.room(RUNS);
    let run = find(ctx, "name", name).await?;
    let now = store.actor.edge.now_ms();
    let decide = |plan: &mut Plan| {
        if plan.latest.is_active(&run.id) {
            // Earlier arrivals that no worker has seen yet must not start a new run.
            plan.touch(now);
            plan.end("request", now);
        }
    };
    plan::change(store, &run.room, &decide).await?;
    find(ctx, "name", name).await
}

/// Reads the run that the request's `field` names.
async fn find(ctx: &ServiceContext, field: &str, name: &str) -> Result<Run, ClientError> {
    let parts = name.strip_prefix("rooms/").and_then(|rest| rest.split_once("/runs/"));
    let (room, id) = parts.ok_or_else(|| refusal(ApiError::field_invalid(field, "must be rooms/{room}/runs/{run}")))?;
    let missing = || refusal(ApiError::new(ErrorReason::RecordNotFound, "there is no such run: list the runs"));
    let id = Uuid::try_parse(id).map_err(|_| missing())?;
    let is_visible = visible_lives(ctx, room).await?;
    let run = ctx.room(RUNS).get::<Run>(&format!("{ALL_PREFIX}{id}")).await?.map(|stored| stored.value);
    // The caller was authorized only for the room in the name.
    run.filter(|run| (room == "-" || run.room == room) && is_visible(&run.room_uid)).ok_or_else(missing)
}

fn room_of(parent: &str) -> Result<String, ClientError> {
    Ok(parent.parse::<RoomPath>().map_err(refusal)?.room.to_string())
}

fn check_start(request: &v1::StartRunRequest) -> Result<(), ApiError> {
    if request.cause.len() > MAX_CAUSE_BYTES {
        return Err(ApiError::too_large("cause", MAX_CAUSE_BYTES, request.cause.len()));
    }
    if request.cause.contains(char::is_control) {
        return Err(ApiError::field_invalid("cause", "must not contain control characters"));
    }
    let identities = &request.passive_identities;
    if identities.len() > MAX_PASSIVE_IDENTITIES {
        return Err(ApiError::too_large("passive_identities", MAX_PASSIVE_IDENTITIES, identities.len()));
    }
    let invalid = identities.iter().find_map(|identity| identity.parse::<ParticipantName>().err());
    invalid.map_or(Ok(()), |error| Err(ApiError::field_invalid("passive_identities", error.rule)))
}
