//! The POST requests of the files API: `mkdir`, `copy`, `move` and `presign`.

use std::time::Duration;

use conclave_edge::{Body, web};
use conclave_proto::v1::SignFileUrlRequest;
use http::StatusCode;
use http::request::Parts;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{Answer, Location, Target, done};
use crate::Shared;
use crate::rest::Failure;
use crate::storage::changes::Existing;
use crate::storage::paths::normalize;
use crate::storage::permissions::Action;
use crate::storage::store::Store;

const MAX_BODY_BYTES: usize = 16 << 10;
const MAX_URL_SECONDS: u64 = 7 * 24 * 60 * 60;

/// The body of `copy` and `move`, whose URL names the destination.
#[derive(Deserialize)]
struct Transfer {
    source: Location,
    #[serde(default)]
    overwrite: bool,
}

#[derive(Deserialize)]
struct Presign {
    target: Target,
    path: String,
    method: Option<String>,
    expires_in: Option<u64>,
}

pub(super) async fn run(store: &Store<'_>, path: &str, head: &Parts, body: &mut Body) -> Answer {
    let action = web::query(&head.uri, "action").unwrap_or_default();
    match action.as_str() {
        "mkdir" => store.make_folder(path).await?,
        "copy" | "move" => {
            let Transfer { source, overwrite } = read_json(body).await?;
            let admitted = Box::pin(source.target.admit(store.shared, head)).await?;
            let origin = Store::of_request(store.shared, &admitted)?;
            let from = normalize(&source.path)?;
            let existing = Existing::from_overwrite(overwrite);
            if action == "copy" {
                Box::pin(origin.copy_to(from, store, path, existing)).await?;
            } else {
                Box::pin(origin.move_to(from, store, path, existing)).await?;
            }
        }
        _ => return Err(Failure::invalid("action must be mkdir, copy or move")),
    }
    Ok(done())
}

pub(super) async fn presign(shared: &Shared, head: &Parts, body: &mut Body) -> Answer {
    let Presign { target, path, method, expires_in } = read_json(body).await?;
    let admitted = Box::pin(target.admit(shared, head)).await?;
    let store = Store::of_request(shared, &admitted)?;
    let path = normalize(&path)?;
    store.permissions.require(Action::Presign, path)?;
    if expires_in.is_some_and(|seconds| !(1..=MAX_URL_SECONDS).contains(&seconds)) {
        return Err(Failure::invalid(format!("expires_in must be 1 to {MAX_URL_SECONDS} seconds")));
    }
    let method = method.as_deref().unwrap_or("GET");
    match method {
        "GET" | "HEAD" => store.require_file(path).await.map(drop)?,
        "PUT" => {}
        _ => return Err(Failure::invalid("method must be GET, HEAD or PUT: delete a file with a credential")),
    }
    let ttl = expires_in.and_then(|seconds| Duration::from_secs(seconds).try_into().ok());
    let signed = store.sign(path, SignFileUrlRequest { ttl, write: method == "PUT", ..Default::default() }).await?;
    let url = web::base_url(head, shared.edge.tls()) + &signed.path;
    let expires_at = signed.expire_time.map(|time| time.to_string());
    Ok(web::json(StatusCode::OK, &json!({"url": url, "method": method, "headers": {}, "expires_at": expires_at})))
}

async fn read_json<T: DeserializeOwned>(body: &mut Body) -> Result<T, Failure> {
    let bytes = web::read_body(std::mem::take(body), MAX_BODY_BYTES).await?;
    serde_json::from_slice(&bytes).map_err(|error| Failure::invalid(format!("the body is invalid: {error}")))
}
