//! Routes the management API, which the command line and consoles use.

mod agents;
mod body;
mod events;
mod invites;
pub(crate) mod join_page;
mod members;
mod meshworks;

use std::sync::Arc;

use http::request::Parts;
use http::{Request, Response, StatusCode};
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::shared::Shared;
use crate::tools::Answer;
use crate::web::{self, Body};

pub(crate) const PREFIX: &str = "/mesh/v1/";

pub(crate) async fn handle(shared: Arc<Shared>, request: Request<Body>) -> Response<Body> {
    let (request, body) = request.into_parts();
    route(shared, &request, body).await.unwrap_or_else(|error| web::error(&error))
}

async fn route(shared: Arc<Shared>, request: &Parts, body: Body) -> Result<Response<Body>> {
    web::check_origin(request)?;
    let path = request.uri.path().strip_prefix(PREFIX).unwrap_or_default();
    let path: Vec<&str> = path.trim_end_matches('/').split('/').collect();
    let (method, base_url) = (request.method.as_str(), web::base_url(request, shared.options.tls));
    // Read the body before authenticating. Otherwise a client could authenticate, delay the body, and have the request
    // run after its key was revoked.
    let body = web::read_body(body).await?;
    if (method, &path[..]) == ("POST", &["join"]) {
        return Ok(created(Box::pin(invites::join(&shared, body::parse(&body)?, &base_url)).await?));
    }
    let caller = Arc::new(Caller::authenticate(shared, web::bearer(&request.headers)?).await?);
    let answer = match (method, &path[..]) {
        ("GET", ["me"]) => meshworks::me(&caller).await?,
        ("GET", ["meshworks"]) => Box::pin(meshworks::list(&caller)).await?,
        ("GET", ["meshworks", name, "board"]) => Box::pin(meshworks::board(&caller, name)).await?,
        ("GET", ["meshworks", name, "events"]) => return Box::pin(events::open(caller, name, request)).await,
        ("GET", ["meshworks", name, "agents", agent]) => agents::describe(caller, name, agent).await?,
        ("GET", ["meshworks", name, "agents", agent, "messages"]) => {
            agents::read(caller, name, agent, &request.uri).await?
        }
        ("DELETE", ["meshworks", name, "agents", agent, "window"]) => agents::free(caller, name, agent).await?,
        ("POST", ["meshworks", name, "messages"]) => {
            return Ok(created(Box::pin(agents::send(caller, name, body::parse(&body)?)).await?));
        }
        ("POST", ["meshworks", name, "invites"]) => {
            return Ok(created(Box::pin(invites::create(&caller, name, body::parse(&body)?, &base_url)).await?));
        }
        ("GET", ["meshworks", name, "invites"]) => invites::list(&caller, name).await?,
        ("DELETE", ["invites", id]) => Box::pin(invites::revoke(&caller, id)).await?,
        ("GET", ["meshworks", name, "members"]) => members::list(&caller, name).await?,
        ("DELETE", ["meshworks", name, "members", id]) => Box::pin(members::revoke(&caller, name, id)).await?,
        _ => return Err(Error::new(Code::NotFound, "the management API has no such method and path")),
    };
    Ok(web::json(StatusCode::OK, &Value::Object(answer)))
}

fn created(answer: Answer) -> Response<Body> {
    web::json(StatusCode::CREATED, &json!(answer))
}

/// Returns the query parameter `name` as a number.
fn number_in_query(uri: &http::Uri, name: &str) -> Result<Option<u64>> {
    let parse = |text: String| text.parse().map_err(|_| Error::invalid(name, "must be a whole number of 0 or more"));
    web::query(uri, name).map(parse).transpose()
}
