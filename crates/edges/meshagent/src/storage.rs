//! MeshAgent's storage: the files and the documents of a room, as one tree of folders.
//!
//! This module is the toolkit `storage`, and [`api`] is the HTTP files API. Both work on a [`Store`].
//!
//! | module | job |
//! |---|---|
//! | [`paths`] | normalizes and relates paths |
//! | [`permissions`] | reads the grant `storage` |
//! | [`store`] | finds and reads what is at one path |
//! | [`listing`] | lists a folder |
//! | [`changes`] | deletes, moves and copies |
//! | [`streams`] | the tools `upload` and `download` |
//! | [`tools`] | the tools for models |
//! | [`access`] | opens files for other toolkits |
//! | [`events`] | pushes changes to the clients |

pub mod access;
pub mod api;
mod changes;
pub mod events;
mod listing;
mod paths;
mod permissions;
mod store;
mod streams;
pub mod tools;

use conclave_proto::v1::SignFileUrlRequest;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::Call;
use crate::content::Content;
use crate::error::Result;
use changes::{Depth, Existing};
use paths::normalize;
pub use permissions::{Action, Permissions};
use store::Store;
pub use streams::State;

/// The input of the tools that take one path.
#[derive(Deserialize)]
struct Request {
    path: String,
    #[serde(default)]
    recursive: bool,
    #[serde(default)]
    download: bool,
}

#[derive(Deserialize)]
struct Move {
    source_path: String,
    destination_path: String,
    #[serde(default)]
    overwrite: bool,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    let connection = call.connection.clone();
    let store = Store::of_connection(&connection)?;
    match call.tool.as_str() {
        "exists" => {
            let described = Box::pin(stat(&store, call.parse()?)).await?;
            return Ok(Content::json(json!({"exists": described["exists"]})));
        }
        "stat" => return Box::pin(stat(&store, call.parse()?)).await.map(Content::json),
        "list" | "list_files_in_room" => return Box::pin(list(&store, call.parse()?)).await,
        "download_url" | "get_file_download_url" => {
            return Box::pin(download_url(&store, &connection.room_url, call.parse()?)).await;
        }
        "upload" => Box::pin(streams::upload(&store, call)).await?,
        "download" => Box::pin(streams::download(&store, call)).await?,
        "delete" => {
            let Request { path, recursive, .. } = call.parse()?;
            // A missing path is no error, because the command line deletes a folder after the folder's last file.
            Box::pin(store.delete(normalize(&path)?, Depth::from_recursive(recursive))).await?;
        }
        "move" => {
            let Move { source_path, destination_path, overwrite } = call.parse()?;
            let (from, to) = (normalize(&source_path)?, normalize(&destination_path)?);
            Box::pin(store.move_to(from, &store, to, Existing::from_overwrite(overwrite))).await?;
        }
        _ => return Box::pin(tools::invoke(&store, call)).await,
    }
    Ok(Content::empty())
}

async fn stat(store: &Store<'_>, request: Request) -> Result<Value> {
    let path = normalize(&request.path)?;
    let Some(entry) = store.stat(path).await? else { return Ok(json!({"exists": false})) };
    let mut answer = entry.json(paths::name(path));
    answer["exists"] = true.into();
    Ok(answer)
}

async fn list(store: &Store<'_>, request: Request) -> Result<Content> {
    let files = listing::all(store, normalize(&request.path)?).await?;
    Ok(Content::json(Value::from_iter([("files", Value::Array(files))])))
}

async fn download_url(store: &Store<'_>, room_url: &str, request: Request) -> Result<Content> {
    let path = normalize(&request.path)?;
    store.require_file(path).await?;
    let signed = store.sign(path, SignFileUrlRequest { download: request.download, ..Default::default() }).await?;
    let origin = room_url.split_once("/meshagent/rooms/").map_or(room_url, |(origin, _)| origin);
    Ok(Content::json(json!({"url": origin.replacen("ws", "http", 1) + &signed.path})))
}
