//! Routes the management API, which the command line and consoles use.

mod agents;
mod body;
pub(crate) mod events;
mod hold;
mod inbox;
pub(crate) mod invites;
pub(crate) mod join_page;
pub(crate) mod members;
mod meshworks;
mod people;
mod restore;
mod spectators;
mod summaries;
mod tool_routes;

use std::sync::Arc;

use axum::Router;
use bytes::Bytes;
use conclave_edge::HttpService;
use conclave_edge::web::{Refuse, limit_body, same_origin};
use futures::future::BoxFuture;
use http::request::Parts;
use http::{Response, StatusCode};
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::shared::Shared;
use crate::tools::Answer;
use crate::web::{self, Body};

pub(crate) const PREFIX: &str = "/mesh/v1/";

pub(crate) fn service(shared: &Arc<Shared>) -> HttpService {
    let shared = shared.clone();
    let handle = move |request: Parts, body: Bytes| async move {
        let path = request.uri.path().strip_prefix(PREFIX).unwrap_or_default();
        let path: Vec<&str> = path.trim_end_matches('/').split('/').collect();
        let (name, answer) = route(&shared, &request, &path, &body);
        let response = async { answer.await.unwrap_or_else(|error| web::error(&error)) };
        shared.edge.observe(name, &request.headers, response).await
    };
    let refuse: Refuse = |refusal| web::error(&refusal.into());
    let router = limit_body(Router::new().fallback(handle), web::MAX_BODY_BYTES, refuse);
    conclave_edge::web::service(same_origin(router, refuse))
}

/// Returns the name of the request's operation, and the future that answers it.
fn route<'a>(
    shared: &'a Arc<Shared>,
    request: &'a Parts,
    path: &'a [&'a str],
    body: &'a Bytes,
) -> (&'static str, BoxFuture<'a, Result<Response<Body>>>) {
    let meshwork = if let ["meshworks", name, ..] = path { Some(*name) } else { None };
    let serves_spectators = request.method == http::Method::GET
        && matches!(path, ["me" | "meshworks"] | ["meshworks", _, "board" | "events" | "messages"]);
    let caller = async move {
        let key = web::bearer(&request.headers)?;
        match serves_spectators {
            true => Caller::authenticate_reader(shared.clone(), key, meshwork).await.map(Arc::new),
            false => Caller::authenticate(shared.clone(), key, meshwork).await.map(Arc::new),
        }
    };
    let base_url = web::base_url(request, shared.edge.tls());
    let uri = &request.uri;
    if let Some(route) = tool_routes::find(request.method.as_str(), path) {
        return (route.name, Box::pin(async move { route.call(caller.await?, request, body).await }));
    }
    match (request.method.as_str(), path) {
        ("POST", ["join"]) => (
            "api.join",
            Box::pin(async move { invites::join(shared, body::parse(body)?, &base_url).await.map(created) }),
        ),
        ("GET", ["me"]) => ("api.me", Box::pin(async move { meshworks::me(&*caller.await?).await.map(ok) })),
        ("GET", ["meshworks"]) => {
            ("api.list_meshworks", Box::pin(async move { meshworks::list(&*caller.await?, uri).await.map(ok) }))
        }
        ("GET", ["meshworks", name, "board"]) => {
            ("api.board", Box::pin(async move { meshworks::board(caller.await?, name).await.map(ok) }))
        }
        ("GET", ["meshworks", name, "events"]) => {
            ("api.events", Box::pin(async move { events::open(caller.await?, name, request).await }))
        }
        ("GET", ["meshworks", name, "agents", agent]) => {
            ("api.get_agent", Box::pin(async move { agents::describe(caller.await?, name, agent).await.map(ok) }))
        }
        ("GET", ["meshworks", name, "agents", agent, "messages"]) => {
            ("api.read", Box::pin(async move { agents::read(caller.await?, name, Some(*agent), uri).await.map(ok) }))
        }
        ("DELETE", ["meshworks", name, "agents", agent, "window"]) => {
            ("api.free_agent", Box::pin(async move { agents::free(caller.await?, name, agent).await.map(ok) }))
        }
        ("POST", ["meshworks", name, "messages"]) => (
            "api.send",
            Box::pin(async move { agents::send(caller.await?, name, body::parse(body)?).await.map(created) }),
        ),
        ("POST", ["meshworks", name, "invites"]) => (
            "api.create_invite",
            Box::pin(async move {
                invites::create(&*caller.await?, name, body::parse(body)?, &base_url).await.map(created)
            }),
        ),
        ("GET", ["meshworks", name, "invites"]) => {
            ("api.list_invites", Box::pin(async move { invites::list(&*caller.await?, name).await.map(ok) }))
        }
        ("DELETE", ["invites", id]) => {
            ("api.revoke_invite", Box::pin(async move { invites::revoke(&*caller.await?, id).await.map(ok) }))
        }
        ("GET", ["meshworks", name, "members"]) => {
            ("api.list_members", Box::pin(async move { members::list(&*caller.await?, name).await.map(ok) }))
        }
        ("DELETE", ["meshworks", name, "members", id]) => {
            ("api.revoke_member", Box::pin(async move { members::revoke(&*caller.await?, name, id).await.map(ok) }))
        }
        ("DELETE", ["meshworks", name]) => {
            ("api.delete_meshwork", Box::pin(async move { meshworks::delete(&*caller.await?, name).await.map(ok) }))
        }
        ("POST", ["meshworks", name, "restore"]) => (
            "api.restore_meshwork",
            Box::pin(async move { restore::restore(&*caller.await?, name, body::parse(body)?).await.map(ok) }),
        ),
        ("GET", ["meshworks", name, "messages"]) => {
            ("api.read_all", Box::pin(async move { agents::read(caller.await?, name, None, uri).await.map(ok) }))
        }
        ("GET", ["meshworks", name, "inbox"]) => {
            ("api.inbox", Box::pin(async move { inbox::read(caller.await?, name, uri).await.map(ok) }))
        }
        ("PUT", ["meshworks", name, "inbox"]) => (
            "api.mark_read",
            Box::pin(async move { inbox::mark_read(caller.await?, name, body::parse(body)?).await.map(ok) }),
        ),
        ("GET", ["meshworks", name, "hold"]) => {
            ("api.get_hold", Box::pin(async move { hold::show(&*caller.await?, name).await.map(ok) }))
        }
        ("PUT", ["meshworks", name, "hold"]) => (
            "api.set_reply_limit",
            Box::pin(async move { hold::set_limit(&*caller.await?, name, body::parse(body)?).await.map(ok) }),
        ),
        ("DELETE", ["meshworks", name, "hold"]) => {
            ("api.end_hold", Box::pin(async move { hold::allow(caller.await?, name).await.map(ok) }))
        }
        ("GET", ["meshworks", name, "people"]) => {
            ("api.list_people", Box::pin(async move { people::list(&*caller.await?, name).await.map(ok) }))
        }
        ("PUT", ["meshworks", name, "people"]) => (
            "api.add_person",
            Box::pin(async move { people::add(&*caller.await?, name, body::parse(body)?).await.map(ok) }),
        ),
        ("DELETE", ["meshworks", name, "people"]) => {
            ("api.remove_person", Box::pin(async move { people::remove(&*caller.await?, name, uri).await.map(ok) }))
        }
        ("POST", ["meshworks", name, "spectators"]) => (
            "api.create_spectator",
            Box::pin(async move {
                spectators::create(&*caller.await?, name, body::parse(body)?, &base_url).await.map(created)
            }),
        ),
        ("GET", ["meshworks", name, "spectators"]) => {
            ("api.list_spectators", Box::pin(async move { spectators::list(&*caller.await?, name).await.map(ok) }))
        }
        ("DELETE", ["meshworks", name, "spectators", id]) => (
            "api.revoke_spectator",
            Box::pin(async move { spectators::revoke(&*caller.await?, name, id).await.map(ok) }),
        ),
        _ => {
            let unknown = Error::new(Code::NotFound, "the management API has no such method and path");
            ("api.unknown", Box::pin(async move { caller.await.and(Err(unknown)) }))
        }
    }
}

fn ok(answer: Answer) -> Response<Body> {
    web::json(StatusCode::OK, &Value::Object(answer))
}

fn created(answer: Answer) -> Response<Body> {
    web::json(StatusCode::CREATED, &json!(answer))
}

/// Returns the query parameter `name` as a number.
fn number_in_query(uri: &http::Uri, name: &str) -> Result<Option<u64>> {
    let parse = |text: String| text.parse().map_err(|_| Error::invalid(name, "must be a whole number of 0 or more"));
    web::query(uri, name).map(parse).transpose()
}
