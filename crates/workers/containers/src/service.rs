//! Handlers of `ContainerService`.

use std::sync::Arc;
use std::time::Duration;

use conclave_backends::Stop;
use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1;
use conclave_types::limits::MAX_PAGE_SIZE;

use futures::future::BoxFuture;

use crate::cleanup::Occasion;
use crate::engine::Engine;
use crate::error::{at_most, of_backend};
use crate::name::{Name, PROJECT, ROOM, has_exited, room_of, to_message};
use crate::{Containers, Result, cleanup, firewall, folders, images, lease, logs, run};

/// The name in the scope `manage=SERVICE`.
pub const CONTAINERS: &str = "containers";
/// Longest wait of one call. It is shorter than the time limit of an edge's calls.
pub const LONGEST_WAIT: Duration = Duration::from_secs(10);
const DEFAULT_PAGE_SIZE: usize = 100;
const DEFAULT_LOG_LINES: u32 = 1_000;
const MAX_LOG_BYTES: usize = 1 << 20;

/// Serves `ContainerService` and `ImageService`.
pub fn add_methods(services: &mut Services, containers: &Containers) {
    let listed = containers.clone();
    services.add(CONTAINERS, move |ctx, request| list(listed.clone(), ctx, request));
    services.add(CONTAINERS, logs::list);
    let mut methods = Methods { services, containers };
    methods.add(CONTAINERS, |engine, ctx, request| to_completion(Box::pin(run::run(engine, ctx, request))));
    methods.add(CONTAINERS, |engine, ctx, request| to_completion(Box::pin(delete(engine, ctx, request))));
    methods.add(CONTAINERS, get);
    methods.add(CONTAINERS, read_log);
    methods.add(CONTAINERS, stop);
    images::add_methods(&mut methods);
}

/// Adds methods that need a back end.
pub struct Methods<'a> {
    services: &'a mut Services,
    containers: &'a Containers,
}

impl Methods<'_> {
    pub fn add<R: Call, F>(&mut self, service: &'static str, handler: fn(Arc<Engine>, ServiceContext, R) -> F)
    where
        F: Future<Output = Result<R::Response>> + Send + 'static,
    {
        let containers = self.containers.clone();
        self.services.add(service, move |ctx, request: R| {
            let containers = containers.clone();
            async move { handler(containers.engine().await?, ctx, request).await }
        });
    }
}

/// Cuts `items` down to the page after the id `page_token`, and returns the token of the next page.
pub fn keep_page<T>(items: &mut Vec<T>, id: fn(&T) -> &str, page_size: u32, page_token: &str) -> Result<String> {
    at_most("page_size", MAX_PAGE_SIZE as usize, page_size as usize)?;
    let size = if page_size == 0 { DEFAULT_PAGE_SIZE } else { page_size as usize };
    items.retain(|item| id(item) > page_token);
    items.sort_by(|one, other| id(one).cmp(id(other)));
    let next = if items.len() > size { id(&items[size - 1]).to_owned() } else { String::new() };
    items.truncate(size);
    Ok(next)
}

/// Lets work go on if its client leaves, so that the engine is not left with half a container.
async fn to_completion<T: Send + 'static>(work: BoxFuture<'static, Result<T>>) -> Result<T> {
    tokio::spawn(work).await.map_err(|_| refusal(ApiError::outcome_unknown()))?
}

async fn list(
    all: Containers,
    ctx: ServiceContext,
    request: v1::ListContainersRequest,
) -> Result<v1::ListContainersResponse> {
    let room = room_of(&request.parent)?;
    let mut containers = Vec::new();
    if all.has_backend() {
        let found = all.engine().await?.list(&[(PROJECT, ctx.project()), (ROOM, &room)]).await?;
        containers.extend(found.iter().map(to_message));
    }
    let next_page_token = keep_page(&mut containers, |found| &found.id, request.page_size, &request.page_token)?;
    Ok(v1::ListContainersResponse { containers, next_page_token })
}

async fn get(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::GetContainerRequest,
) -> Result<v1::GetContainerResponse> {
    let name = Name::parse(ctx.project(), &request.name)?;
    if request.wait {
        let key = name.key();
        let exit = tokio::time::timeout(LONGEST_WAIT, engine.backend.wait(&key));
        if let Some(Ok(Err(error))) = ctx.edge.closing().run_until_cancelled(exit).await {
            return Err(of_backend(error));
        }
    }
    let mut container = engine.get(&name).await?;
    if request.wait && has_exited(&container) {
        folders::finish(&engine, &container.id).await?;
        container.exit_reason = Box::pin(firewall::explain(&engine, &container)).await.or(container.exit_reason);
    }
    Ok(v1::GetContainerResponse { container: Some(to_message(&container)) })
}

async fn read_log(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::ReadContainerLogRequest,
) -> Result<v1::ReadContainerLogResponse> {
    let name = Name::parse(ctx.project(), &request.name)?;
    let lines = if request.tail == 0 { DEFAULT_LOG_LINES } else { request.tail };
    match logs::read_end(&engine, &name.key(), lines, MAX_LOG_BYTES).await {
        Ok(log) => Ok(v1::ReadContainerLogResponse { log, removed: None }),
        Err(error) => {
            let kept = Box::pin(logs::kept_instead(&engine, &name, Some(lines), error)).await?;
            Ok(v1::ReadContainerLogResponse { log: kept.log, removed: kept.container })
        }
    }
}

async fn stop(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::StopContainerRequest,
) -> Result<v1::StopContainerResponse> {
    let name = Name::parse(ctx.project(), &request.name)?;
    let stop = if request.force { Stop::Now } else { Stop::Gracefully };
    engine.backend.stop(&name.key(), stop).await.map_err(of_backend)?;
    let container = engine.get(&name).await?;
    if has_exited(&container) {
        folders::finish(&engine, &container.id).await?;
    }
    Ok(v1::StopContainerResponse { container: Some(to_message(&container)) })
}

async fn delete(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::DeleteContainerRequest,
) -> Result<v1::DeleteContainerResponse> {
    let name = Name::parse(ctx.project(), &request.name)?;
    let stop = if request.force { Stop::Now } else { Stop::Gracefully };
    let removal = async { cleanup::remove(&engine, &engine.get(&name).await?, stop, Occasion::Request).await };
    lease::hold(&engine, &name, Box::pin(removal)).await.map(|()| v1::DeleteContainerResponse {})
}
