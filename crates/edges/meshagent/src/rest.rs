//! MeshAgent's REST API, which manages projects. Its callers hold an API key or a [login]'s token.
//!
//! To add a resource, write a module like [`secrets`] and add its routes to [`RESOURCES`]. A handler gets a [`Request`]
//! whose caller may manage the project, and returns JSON.

mod account_secrets;
mod api_keys;
mod failure;
mod iam;
mod mailboxes;
mod project_storage;
mod projects;
mod request;
mod room_grants;
mod room_list;
mod rooms;
mod routes;
mod runs;
mod scheduled_tasks;
mod secrets;
mod sent_mail;
mod service_accounts;
mod services;
mod tokens;
mod webhooks;

use std::sync::Arc;

use axum::Router;
use axum::extract::{self, RawPathParams, State};
use axum::routing::{MethodFilter, get, on, post};
use conclave_edge::{Body, web};
use futures::future::BoxFuture;
use http::{Response, StatusCode};
use serde_json::{Value, json};

use crate::{Shared, login};
pub use failure::{Failure, Result};
use request::Request;
pub use tokens::{SECTIONS, VERSION as TOKEN_VERSION};

const GET: MethodFilter = MethodFilter::GET;
const POST: MethodFilter = MethodFilter::POST;
const PUT: MethodFilter = MethodFilter::PUT;
const PATCH: MethodFilter = MethodFilter::PATCH;
const DELETE: MethodFilter = MethodFilter::DELETE;

type Handler = for<'a> fn(&'a Request) -> BoxFuture<'a, Result<Value>>;
/// A method, a path, the label of the metrics, and the handler. A path that starts with `/` lies below `/meshagent`,
/// and any other below the project. Routes must use the same name for a parameter in the same place.
type Route = (MethodFilter, &'static str, &'static str, Handler);

const PROJECT: &str = "/meshagent/accounts/projects/{project}/";
/// The starts of the labels whose changes stay in the edge's own records, so that the gateway does not see them.
const AUDITED: [&str; 4] = ["project_secrets.", "account_secrets.", "service_accounts.", "room_grants."];

const RESOURCES: &[&[Route]] = &[
    projects::ROUTES,
    api_keys::ROUTES,
    tokens::ROUTES,
    rooms::ROUTES,
    runs::ROUTES,
    scheduled_tasks::ROUTES,
    webhooks::ROUTES,
    mailboxes::ROUTES,
    routes::ROUTES,
    sent_mail::ROUTES,
    secrets::ROUTES,
    services::ROUTES,
    service_accounts::ROUTES,
    room_grants::ROUTES,
    iam::ROUTES,
];

pub fn routes() -> Router<Arc<Shared>> {
    let mut router = Router::new()
        .route("/meshagent/config", get(config))
        .route("/meshagent/oauth/authorize", on(GET.or(POST), login::authorize::answer))
        .route("/meshagent/oauth/token", post(login::token::answer))
        .route("/meshagent/projects/{project}/storage/upload", post(project_storage::answer))
        .route("/meshagent/projects/{project}/storage/download", get(project_storage::answer));
    let plain = RESOURCES.iter().map(|routes| (PROJECT.to_owned(), *routes));
    let owners = ["/meshagent/accounts/users/me/".to_owned(), format!("{PROJECT}service-accounts/{{account}}/")];
    let groups = plain.chain(owners.map(|owner| (owner, account_secrets::ROUTES)));
    for (parent, &(method, path, name, handler)) in
        groups.flat_map(|(parent, routes)| std::iter::repeat(parent).zip(routes))
    {
        let parent = if path.starts_with('/') { "/meshagent" } else { &parent };
        let answer = move |State(shared): State<Arc<Shared>>, parameters: RawPathParams, request: extract::Request| {
            let operation = shared.edge.operation(name, request.headers());
            operation.answer(Box::pin(run((name, handler), shared, parameters, request)))
        };
        router = router.route(&format!("{parent}{path}"), on(method, answer));
    }
    router
}

pub fn respond(result: Result<Value>) -> Response<Body> {
    result.map_or_else(Failure::response, |value| web::json(StatusCode::OK, &value))
}

async fn run(
    (name, handler): (&'static str, Handler),
    shared: Arc<Shared>,
    parameters: RawPathParams,
    request: extract::Request,
) -> Response<Body> {
    let is_deletion = request.method() == http::Method::DELETE;

    let is_audited =
        AUDITED.iter().any(|start| name.starts_with(start)) && !name.ends_with(".list") && !request.method().is_safe();
    let path = request.uri().path().to_owned();
    let answer = async {
        let request = Request::accept(name, shared, parameters, request).await?;
        let usage = request.shared.edge.account_of(&request.account.caller, "");
        if !is_deletion {
            usage.request(name).map_err(conclave_edge::refusal)?;
        }
        let value = handler(&request).await?;
        if is_audited {
            usage.changed(name, &path);
        }
        Ok(value)
    };
    respond(answer.await)
}

/// Tells the command line where the files API is. Needs no credential.
async fn config(State(shared): State<Arc<Shared>>, request: extract::Request) -> Response<Body> {
    let origin = web::base_url(&request.into_parts().0, shared.edge.tls());
    web::json(StatusCode::OK, &json!({"domains": {"files": format!("{origin}/meshagent/files")}}))
}

#[cfg(test)]
mod tests {
    #[test]
    fn routes_do_not_overlap() {
        assert!(super::routes().has_routes());
    }
}
