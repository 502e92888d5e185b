//! Routes HTTP requests, and turns results into responses.

mod agents;
mod context;
mod import;
mod invoke;
mod poll;
mod request;
mod rooms;
mod wait;

use std::sync::Arc;

use bytes::Bytes;
use conclave_edge::{Body, web};
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE,
    CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use tracing::Instrument;

use crate::actions::GUIDE;
use crate::error::{Error, Result};
use crate::identity::authenticate;
use crate::records::unescape;
use crate::visit::Visit;
use crate::{Shared, json};
use request::Request;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Route {
    Preflight,
    Guide,
    Unknown,
    CreateRoom,
    ListRooms,
    Room(String, RoomRoute),
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum RoomRoute {
    Get,
    Delete,
    Join,
    UpdateAgent(String),
    DeleteAgent(String),
    Context,
    Wait,
    Poll,
    Eval,
    Invoke(String),
    RotateViewToken,
    GenerateViewToken,
    Import,
}

/// Returns the route with its name in metrics and traces. Empty parts of the path do not count.
fn route(method: &str, path: &str) -> (&'static str, Route) {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).skip(1).collect();
    let (room, rest) = match (method, parts.as_slice()) {
        ("OPTIONS", _) => return ("preflight", Route::Preflight),
        ("GET", [] | ["SKILL.md" | "skill.md"] | ["reference", "api.md" | "cel.md" | "examples.md"]) => {
            return ("guide", Route::Guide);
        }
        ("POST", ["rooms"]) => return ("create_room", Route::CreateRoom),
        ("GET", ["rooms"]) => return ("list_rooms", Route::ListRooms),
        (_, ["rooms", room, rest @ ..]) => (room, rest),
        _ => return ("unknown", Route::Unknown),
    };
    let (name, route) = match (method, rest) {
        ("GET", []) => ("get_room", RoomRoute::Get),
        ("DELETE", []) => ("delete_room", RoomRoute::Delete),
        ("POST", ["agents"]) => ("join", RoomRoute::Join),
        ("PATCH", ["agents", id]) => ("update_agent", RoomRoute::UpdateAgent(unescape(id))),
        ("DELETE", ["agents", id]) => ("delete_agent", RoomRoute::DeleteAgent(unescape(id))),
        ("GET", ["context"]) => ("context", RoomRoute::Context),
        ("GET", ["wait"]) => ("wait", RoomRoute::Wait),
        ("GET", ["poll"]) => ("poll", RoomRoute::Poll),
        ("POST", ["eval"]) => ("eval", RoomRoute::Eval),
        ("POST", ["actions", id, "invoke"]) => ("invoke", RoomRoute::Invoke(unescape(id))),
        ("POST", ["rotate-view-token"]) => ("rotate_view_token", RoomRoute::RotateViewToken),
        ("POST", ["generate-view-token"]) => ("generate_view_token", RoomRoute::GenerateViewToken),
        ("POST", ["import"]) => ("import", RoomRoute::Import),
        _ => return ("unknown", Route::Unknown),
    };
    (name, Route::Room(unescape(room), route))
}

pub async fn answer(shared: Arc<Shared>, request: http::Request<Body>) -> Response<Body> {
    let (name, route) = route(request.method().as_str(), request.uri().path());
    let operation = shared.edge.operation(name, request.headers());
    let mut response = operation.answer(Box::pin(respond(shared, route, request))).await;
    // Any page may call, because no cookie or other ambient credential counts here.
    response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

async fn respond(shared: Arc<Shared>, route: Route, request: http::Request<Body>) -> Response<Body> {
    let status = match &route {
        Route::CreateRoom | Route::Room(_, RoomRoute::Join) => StatusCode::CREATED,
        Route::Room(_, RoomRoute::Invoke(id)) if id == "_register_action" || id == "_register_view" => {
            StatusCode::CREATED
        }
        _ => StatusCode::OK,
    };
    let request = Request::read(request).await;
    let is_compact = request.as_ref().is_ok_and(|request| request.query.is_set("compact"));
    let result = match (route, request) {
        (Route::Preflight, _) => return preflight(),
        (Route::Guide, _) => return guide(),
        (Route::Unknown, _) => {
            Err(Error::new(404, "not found").message("GET /parc/SKILL.md lists the methods and paths"))
        }
        (_, Err(error)) => Err(error),
        (Route::CreateRoom, Ok(request)) => to_the_end(rooms::create(shared, request)).await,
        (Route::ListRooms, Ok(request)) => Box::pin(rooms::list(shared, request)).await,
        (Route::Room(id, route), Ok(request)) => serve_room(shared, &id, route, request).await,
    };
    match result {
        Ok(mut reply) => {
            if is_compact {
                json::compact(&mut reply);
            }
            web::json(status, &reply)
        }
        Err(error) => refusal(&error),
    }
}

async fn serve_room(
    shared: Arc<Shared>,
    id: &str,
    route: RoomRoute,
    Request { token, query, body }: Request,
) -> Result {
    let caller = Box::pin(authenticate(&shared.edge, token.as_deref())).await?;
    let is_open = shared.options.anyone_reads || shared.options.anyone_creates && route == RoomRoute::Join;
    let visit = Box::pin(Visit::begin(shared, caller.as_ref(), id)).await?;
    if caller.is_none() && !is_open {
        return Err(Error::authentication_required());
    }
    let (edge, room) = (&visit.shared.edge, visit.room.clone());
    let usage = match &caller {
        Some(caller) => edge.account_of(caller, &room.name),
        None => edge.account(&room.actor.project, &room.name, ""),
    };
    if route == RoomRoute::Wait {
        usage.connect("parc.wait").map_err(conclave_edge::refusal)?;
    }
    if route != RoomRoute::Delete {
        usage.request("parc").map_err(conclave_edge::refusal)?;
    }
    let changes_rights = matches!(route, RoomRoute::UpdateAgent(_));
    let result = match route {
        RoomRoute::Get => rooms::describe(&visit).await,
        RoomRoute::Delete => Box::pin(rooms::delete(&visit, id)).await,
        RoomRoute::Join => to_the_end(agents::join(visit, body)).await,
        RoomRoute::UpdateAgent(id) => Box::pin(agents::update(&visit, id, body)).await,
        RoomRoute::DeleteAgent(id) => to_the_end(agents::delete(visit, id)).await,
        RoomRoute::Context => Box::pin(context::get(&visit, &query)).await,
        RoomRoute::Wait => wait::wait(&visit, &query, token.as_deref()).await,
        RoomRoute::Poll => Box::pin(poll::poll(&visit, query)).await,
        RoomRoute::Eval => context::eval(&visit, &body).await,
        RoomRoute::Invoke(action) => Box::pin(invoke::invoke(&visit, action, body)).await,
        RoomRoute::RotateViewToken => to_the_end(rooms::rotate_view_token(visit)).await,
        RoomRoute::GenerateViewToken => rooms::generate_view_token(&visit).await,
        RoomRoute::Import => to_the_end(import::import(visit, body)).await,
    };
    match &result {
        Ok(_) if changes_rights => usage.changed("parc.update_agent", &room.path()),
        Err(Error { status: 403, body }) => usage.denied("parc", &room.path(), body["error"].as_str().unwrap_or("")),
        _ => {}
    }
    result
}

/// Finishes work of several calls even if the client leaves, so that no unused room key stays behind.
fn to_the_end(work: impl Future<Output = Result> + Send + 'static) -> impl Future<Output = Result> {
    let task = tokio::spawn(work.in_current_span());
    async { task.await.unwrap_or_else(|_| Err(Error::unavailable("the request was interrupted"))) }
}

fn refusal(error: &Error) -> Response<Body> {
    let status = StatusCode::from_u16(error.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = web::json(status, &error.body);
    if let Some(seconds) = error.body["retry_after"].as_u64() {
        response.headers_mut().insert(RETRY_AFTER, seconds.into());
    }
    if status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

fn preflight() -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response.headers_mut().extend([
        (ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, POST, PATCH, DELETE, OPTIONS")),
        (ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("Authorization, Content-Type, *")),
        (ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("7200")),
    ]);
    response
}

fn guide() -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(Bytes::from_static(GUIDE.as_bytes()))));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}
