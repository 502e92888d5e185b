//! The tools for whole databases.

use conclave_proto::v1::{
    CreateDatabaseRequest, DeleteDatabaseRequest, ErrorReason, GetDatabaseRequest, ListDatabasesRequest,
};
use serde_json::json;

use super::{Mode, Request, tables};
use crate::content::Content;
use crate::error::Result;

pub(super) async fn list(request: &Request) -> Result<Content> {
    request.grant.require("list_databases")?;
    let prefix: String = request.input.namespace.iter().flat_map(|segment| [segment.as_str(), "/"]).collect();
    let folder = format!("{}/databases/{prefix}", request.room);
    let mut listing =
        ListDatabasesRequest { parent: request.room.clone(), prefix, page_size: 1_000, ..Default::default() };
    let mut names = Vec::new();
    loop {
        let page = request.client.call(listing.clone()).await?;
        let found = page.databases.iter().filter_map(|database| database.name.strip_prefix(&folder));
        names.extend(found.filter(|name| !name.contains('/') && request.grant.covers(name)).map(str::to_owned));
        if page.next_page_token.is_empty() {
            return Ok(Content::json(json!({"databases": names})));
        }
        listing.page_token = page.next_page_token;
    }
}

pub(super) async fn create(request: &Request) -> Result<Content> {
    request.grant.require("create_database")?;
    let mode = request.input.mode;
    let replace = mode == Mode::Overwrite;
    if replace {
        request.grant.require("drop")?;
    }
    match request.client.call(CreateDatabaseRequest { name: request.name.clone(), replace, ..Default::default() }).await
    {
        Err(error) if error.reason != Some(ErrorReason::RecordExists) || mode == Mode::Create => Err(error.into()),
        _ => Ok(Content::empty()),
    }
}

pub(super) async fn delete(request: &Request) -> Result<Content> {
    request.grant.require("drop")?;
    match request.client.call(DeleteDatabaseRequest { name: request.name.clone(), ..Default::default() }).await {
        Err(error) if error.reason != Some(ErrorReason::RecordNotFound) || !request.input.ignore_missing => {
            Err(error.into())
        }
        _ => Ok(Content::empty()),
    }
}

pub(super) async fn inspect(request: &Request) -> Result<Content> {
    request.grant.require("inspect")?;
    let database = request.client.call(GetDatabaseRequest { name: request.name.clone() }).await?.database;
    let tables = tables::names(request).await?.len();
    Ok(Content::json(json!({
        "name": request.input.name,
        "namespace": Some(&request.input.namespace).filter(|namespace| !namespace.is_empty()),
        "tables": tables,
        "size_bytes": database.unwrap_or_default().size_bytes,
    })))
}

/// Returns the settings that apply, whichever a client asks for: each write is replicated before it is acknowledged.
pub(super) async fn settings(request: &Request, switch: &str) -> Result<Content> {
    request.grant.require(switch)?;
    request.client.call(GetDatabaseRequest { name: request.name.clone() }).await?;
    Ok(Content::json(json!({"replication_mode": "synchronous", "flush_interval_ms": 1_000})))
}
