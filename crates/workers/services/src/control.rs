//! Handlers of the methods that start a service in one room. Each starts or prolongs the room's run.

use std::time::Duration;

use conclave_containers::Containers;
use conclave_edge::{ServiceContext, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::service_status::State;
use conclave_proto::v1::{self, Service};
use conclave_records::fields::invalid;
use conclave_records::{ALL_ROOMS, Result};
use tokio::time::{Instant, sleep};

use crate::goal::{self, Unchanged};
use crate::images::Images;
use crate::launch;
use crate::manage::authorize;
use crate::observe::{open_name, status};
use crate::records::{RoomServices, SERVICES, serves};
use crate::spec::{Container, Spec};

const CAUSE: &str = "service";
/// Ends well before the time limit of an edge's call.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// Shortest time between two reads of a starting service. It grows with the wait.
const MIN_PAUSE: Duration = Duration::from_millis(20);

pub async fn restart(
    ctx: ServiceContext,
    request: v1::RestartServiceRequest,
    containers: Containers,
) -> Result<v1::RestartServiceResponse> {
    let (room, id) = open_name(&ctx, &request.name)?;
    let service = enter(&room, id, CAUSE).await?;
    Images { room: &room, containers: &containers }.outdate(&Spec::of(&service)?).await;
    match Box::pin(goal::decide(&room, id, Unchanged::Restart)).await? {
        (_, Some(_)) => Ok(v1::RestartServiceResponse {}),
        (_, None) => Err(invalid("name", "names a service that is paused or runs on demand: resume or run it")),
    }
}

/// Sets the goal itself, which saves the way through the run's event and its job.
pub async fn wake(ctx: ServiceContext, request: v1::WakeServiceRequest) -> Result<v1::WakeServiceResponse> {
    let started = Instant::now();
    let (room, id) = open_name(&ctx, &request.name)?;
    enter(&room, id, &request.cause).await?;
    Box::pin(goal::decide(&room, id, Unchanged::Keep)).await?;
    loop {
        let status = status(&room, id).await?;
        if status.state() != State::Starting || started.elapsed() >= MAX_WAIT {
            return Ok(v1::WakeServiceResponse { status: Some(status) });
        }
        sleep(MIN_PAUSE.max(started.elapsed() / 50)).await;
    }
}

pub async fn start_container(
    ctx: ServiceContext,
    request: v1::StartServiceContainerRequest,
) -> Result<v1::StartServiceContainerResponse> {
    let (room, id) = open_name(&ctx, &request.name)?;
    let service = enter(&room, id, CAUSE).await?;
    let spec = Spec::of(&service)?;
    if service.paused || !spec.is_on_demand() {
        return Err(invalid("name", "must name a service that has container.on_demand and is not paused"));
    }
    // A variable can make the program run any code, so it needs the rights of a deployment.
    if !request.environment.is_empty() && spec.container.iter().any(Container::is_privileged) {
        authorize(&ctx, &spec).map_err(|error| {
            refusal(ApiError { message: format!("{}; or add no variables", error.message), ..error })
        })?;
    }
    let mut run = Box::pin(launch::prepare(&room, &service, &spec)).await?.unwrap_or_default();
    run.environment = request.environment.into_iter().chain(run.environment).collect();
    let container = Box::pin(ctx.actor().client()?.call(run)).await?.container.unwrap_or_default();
    Ok(v1::StartServiceContainerResponse { container_id: container.id })
}

async fn enter(room: &RoomServices, id: &str, cause: &str) -> Result<Service> {
    if room.room == ALL_ROOMS {
        return Err(invalid("name", "must name the room in which the service runs"));
    }
    let service = room.service(id).await?.ok_or_else(|| SERVICES.not_found())?;
    let request = v1::StartRunRequest { parent: room.path(), cause: cause.into(), ..Default::default() };
    let run = Box::pin(room.actor.call(request)).await?.run.unwrap_or_default();
    if serves(&service, &run.room_uid) { Ok(service) } else { Err(SERVICES.not_found()) }
}
