//! Answers the requests for the domains of routes. Each reads its route, so a change holds at once at all gateways.

mod awake;
mod failure;
mod files;
mod login;
mod port;
mod proxy;
mod queue;
mod signature;
mod visit;

use std::convert::Infallible;
use std::sync::Arc;

use conclave_client::ClientError;
use conclave_edge::containers::ContainerStreams;
use conclave_edge::{Body, Caller, Edge, HttpService};
use conclave_proto::v1::route_rule::Target;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode};

use crate::directory::Directory;
use crate::{Domains, rules};
use failure::{Failure, Result};
pub use login::provider::{LOGIN_PATHS, login_service};
use visit::{Audience, Visit};

pub struct Options {
    pub domains: Domains,
    pub containers: Arc<dyn ContainerStreams>,
    /// Gives a caller the room that its credential stands for in another protocol.
    pub sign_in: fn(Caller) -> BoxFuture<'static, std::result::Result<Caller, ClientError>>,
    pub by_grant: ByGrant,
    /// The gateway's own address for browsers.
    pub login_url: Option<String>,
}

/// Returns a person with the permissions of their grant for the room with this name and uid, if they have one.
type ByGrant =
    for<'a> fn(&'a Caller, &'a str, &'a str) -> BoxFuture<'a, std::result::Result<Option<Caller>, ClientError>>;

struct Shared {
    edge: Edge,
    options: Options,
    awake: Arc<awake::BusyRooms>,
    renewals: login::Renewals,
}

/// Returns the HTTP service for all requests that [`Domains::of_request`] selects.
pub fn service(edge: Edge, options: Options) -> HttpService {
    let shared = Arc::new(Shared { edge, options, awake: Arc::default(), renewals: Default::default() });
    HttpService::new(tower::service_fn(move |request: Request<Body>| {
        let operation = shared.edge.operation("request", request.headers());
        let answer: BoxFuture<'static, _> = Box::pin(answer(shared.clone(), request));
        async move { Ok::<_, Infallible>(operation.answer(async { answer.await.unwrap_or_else(Failure::response) }).await) }
    }))
}

async fn answer(shared: Arc<Shared>, request: Request<Body>) -> Result<Response<Body>> {
    let lookup = shared.edge.acquire_wait_permit("", "")?;
    let (head, body) = request.into_parts();
    let missing = || Failure::new(StatusCode::NOT_FOUND, "no route has this domain and path");
    let path = rules::normalize(head.uri.path()).filter(|_| head.uri.path().starts_with('/'));
    let path = path.ok_or_else(|| {
        Failure::new(StatusCode::BAD_REQUEST, "the path must have no dot segment or control character")
    })?;
    let domain = shared.options.domains.of_request(&head.uri, &head.headers).ok_or_else(missing)?;
    let record = Directory::of(&shared.edge).get(&domain).await?.ok_or_else(missing)?.value;
    let rule = rules::find(&record.route.rules, &path).cloned();
    if !record.is_live(&shared.edge, &shared.options.domains).await? {
        return Err(missing());
    }
    if record.route.paused {
        return Err(Failure::unavailable("the route is paused"));
    }
    drop(lookup);
    let permit = shared.edge.acquire_wait_permit(&record.project, &record.route.room)?;
    let mut visit = Visit::new(shared, record, head, path, permit);
    if visit.path.starts_with(login::PREFIX) {
        return Box::pin(login::answer(&visit, body)).await;
    }
    let rule = rule.ok_or_else(missing)?;
    match &rule.target {
        Some(Target::Port(number)) => Box::pin(port::answer(visit, &rule, *number, body)).await,
        Some(Target::Queue(name)) => {
            visit.admit(if rule.public { Audience::Public } else { Audience::Bearers }).await?;
            Box::pin(queue::send(&visit, name, body)).await
        }
        Some(Target::Files(folder)) => Box::pin(files::answer(visit, &rule, folder)).await,
        None => Err(Failure::unavailable("this gateway does not know the route's target: upgrade it")),
    }
}
