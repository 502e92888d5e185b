//! The HTTP files API, at `/meshagent/files/PROJECT/rooms/ROOM/PATH`. The requests with a JSON body are in [`actions`].

mod actions;

use std::sync::Arc;

use axum::extract::{Request, State};
use conclave_edge::files::{self, Disposition};
use conclave_edge::{Body, web};
use conclave_proto::v1::{CredentialKind, ErrorReason};
use http::header::{CACHE_CONTROL, CONTENT_TYPE, IF_NONE_MATCH, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode};
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::{Value, json};

use super::changes::Depth;
use super::listing;
use super::paths::{normalize, require_name};
use super::permissions::Action;
use super::store::{DOCUMENT_TYPE, Entry, PAGE_SIZE, Store, exists, not_found};
use crate::aliases::{self, Admitted, Directory};
use crate::rest::Failure;
use crate::{Shared, login};

const BASE: &str = "/meshagent/files/";
const FOLDER_HEADER: &str = "x-meshagent-is-folder";

type Answer = Result<Response<Body>, Failure>;

/// The owner of files.
#[derive(Deserialize)]
struct Target {
    project_id: String,
    /// Only `room` is served.
    kind: String,
    name: String,
}

#[derive(Deserialize)]
struct Location {
    target: Target,
    path: String,
}

pub async fn answer(State(shared): State<Arc<Shared>>, request: Request) -> Response<Body> {
    let operation = shared.edge.operation("files", request.headers());
    let (head, mut body) = request.map(Body::new).into_parts();
    let routed = async { Box::pin(route(&shared, &head, &mut body)).await.unwrap_or_else(Failure::response) };
    let response = operation.answer(routed).await;
    // Discard a body that no handler took, or a client that is still sending would miss the refusal.
    let _ = web::read_body(body, 0).await;
    response
}

async fn route(shared: &Shared, head: &Parts, body: &mut Body) -> Answer {
    let below = head.uri.path().strip_prefix(BASE).unwrap_or_default();
    if below == "v1/presign" && head.method == Method::POST {
        return Box::pin(actions::presign(shared, head, body)).await;
    }
    let location = Location::parse(below).ok_or_else(|| {
        Failure::invalid(format!("the URL must have the form {BASE}PROJECT/rooms/ROOM/PATH, in UTF-8"))
    })?;
    let admitted = Box::pin(location.target.admit(shared, head)).await?;
    let store = Store::of_request(shared, &admitted)?;
    let path = normalize(&location.path)?;
    match head.method.as_str() {
        "GET" if web::query(&head.uri, "list").is_some() => Box::pin(list(&store, path, head)).await,
        "GET" if web::query(&head.uri, "permissions").is_some() => Ok(permissions(&store, path)),
        "GET" | "HEAD" => Box::pin(read(&store, path, head)).await,
        "PUT" => Box::pin(write(&store, path, head, body)).await,
        "POST" => Box::pin(actions::run(&store, path, head, body)).await,
        "DELETE" => {
            let depth = Depth::from_recursive(switch(head, "recursive")?.unwrap_or(false));
            if Box::pin(store.delete(path, depth)).await? { Ok(done()) } else { Err(not_found(path).into()) }
        }
        _ => Err(Failure::new(StatusCode::METHOD_NOT_ALLOWED, "the method must be GET, HEAD, PUT, POST or DELETE")),
    }
}

impl Location {
    fn parse(text: &str) -> Option<Location> {
        let mut segments = text.splitn(4, '/');
        let mut next = || percent_decode_str(segments.next().unwrap_or_default()).decode_utf8().ok().map(String::from);
        let target = Target { project_id: next()?, kind: next()?.strip_suffix('s')?.to_owned(), name: next()? };
        Some(Location { target, path: next()? })
    }
}

impl Target {
    async fn admit(&self, shared: &Shared, head: &Parts) -> Result<Admitted, Failure> {
        let missing = || Failure::new(StatusCode::UNAUTHORIZED, "send an API key or a token as the bearer");
        let credential = web::bearer(&head.headers).ok_or_else(missing)?;
        let caller = login::authenticate(&shared.edge, credential, Some(self.project_id.as_str())).await?;
        if self.kind != "room" {
            return Err(Failure::new(StatusCode::NOT_IMPLEMENTED, "only rooms have files: name a room"));
        }
        // An owner's misspelt name must not make a room.
        let is_owner = caller.kind == CredentialKind::ApiKey;
        if is_owner && Directory(caller.actor()).find(&self.name).await?.is_none() {
            return Err(aliases::not_found(&self.name).into());
        }
        let admitted = match head.method {
            Method::PUT | Method::POST => aliases::admit(caller, &self.name).await,
            _ => aliases::admit_to_existing(caller, &self.name).await,
        };
        Ok(admitted?)
    }
}

async fn list(store: &Store<'_>, path: &str, head: &Parts) -> Answer {
    let limit = web::query(&head.uri, "limit").map_or(Some(PAGE_SIZE), |limit| limit.parse().ok());
    let limit = limit.filter(|limit| (1..=PAGE_SIZE).contains(limit));
    let limit = limit.ok_or_else(|| Failure::invalid(format!("limit must be a number from 1 to {PAGE_SIZE}")))?;
    let folder = format!("{path}/{}", web::query(&head.uri, "prefix").unwrap_or_default());
    let token = web::query(&head.uri, "continuation_token");
    let page = listing::page(store, normalize(&folder)?, token.as_deref(), limit as usize).await?;
    Ok(web::json(StatusCode::OK, &json!({"entries": page.entries, "continuation_token": page.next_token})))
}

fn permissions(store: &Store<'_>, path: &str) -> Response<Body> {
    let here = Action::ALL.into_iter().filter(|action| store.permissions.allows(*action, path));
    let below = Action::ALL.into_iter().filter(|action| store.permissions.allows_below(*action, path));
    let here: Value = here.map(Action::name).collect();
    let below: Value = below.map(Action::name).collect();
    web::json(StatusCode::OK, &json!({"actions": here, "recursive_actions": below}))
}

async fn read(store: &Store<'_>, path: &str, head: &Parts) -> Answer {
    let wants_content = head.method == Method::GET;
    if wants_content {
        store.permissions.require(Action::Read, path)?;
    }
    let entry = store.stat(path).await?.ok_or_else(|| not_found(path))?;
    let body = match entry {
        Entry::File(_) => {
            let (client, name) = (store.room.actor.client()?, store.file_name(path));
            return Ok(files::respond(&client, &name, &head.method, &head.headers, Disposition::Inline).await?);
        }
        Entry::Folder if wants_content => return Err(Failure::invalid("the path is a folder: add ?list")),
        Entry::Document(_) if wants_content => Body::new(axum::body::Body::from(store.read_document(path).await?)),
        _ => Body::empty(),
    };
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(DOCUMENT_TYPE));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if matches!(entry, Entry::Folder) {
        headers.insert(FOLDER_HEADER, HeaderValue::from_static("true"));
    }
    Ok(response)
}

async fn write(store: &Store<'_>, path: &str, head: &Parts, body: &mut Body) -> Answer {
    require_name(path)?;
    store.permissions.require(Action::Write, path)?;
    let keeps_existing = switch(head, "overwrite")? == Some(false);
    let mut headers = head.headers.clone();
    if keeps_existing {
        headers.insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
    }
    let client = store.room.actor.client()?;
    let Err(error) = files::receive(&client, store.file_name(path), &headers, std::mem::take(body)).await else {
        return Ok(done());
    };
    Err(match error.reason {
        Some(ErrorReason::ConditionFailed) if keeps_existing => exists(path).into(),
        Some(ErrorReason::ConditionFailed) => Failure::new(StatusCode::PRECONDITION_FAILED, error.message),
        Some(ErrorReason::FilesFull) => Failure::new(StatusCode::INSUFFICIENT_STORAGE, error.message),
        _ => error.into(),
    })
}

/// Reads a parameter that is `true` or `false`.
fn switch(head: &Parts, name: &str) -> Result<Option<bool>, Failure> {
    let value = web::query(&head.uri, name).map(|text| text.parse::<bool>()).transpose();
    value.map_err(|_| Failure::invalid(format!("{name} must be true or false")))
}

fn done() -> Response<Body> {
    web::json(StatusCode::OK, &json!({}))
}
