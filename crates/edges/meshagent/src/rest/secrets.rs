//! Manages a project's secrets. Each is a [`Secret`] as JSON, in an encrypted secret of the project's system room.

use std::collections::BTreeMap;

use conclave_edge::to_json;
use conclave_proto::v1::{DeleteSecretRequest, GetSecretRequest, ListSecretsRequest, PutSecretRequest};
use futures::FutureExt;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{DELETE, Failure, GET, POST, PUT, Request, Result, Route};
use crate::records::{CONCURRENT_READS, Records, optional};

pub const ROUTES: &[Route] = &[
    (POST, "secrets", "project_secrets.create", |request| create(request).boxed()),
    (GET, "secrets", "project_secrets.list", |request| list(request).boxed()),
    (GET, "secrets/{id}", "project_secrets.get", |request| get(request).boxed()),
    (PUT, "secrets/{id}", "project_secrets.update", |request| update(request).boxed()),
    (DELETE, "secrets/{id}", "project_secrets.delete", |request| delete(request).boxed()),
];

const MAX_NAME_BYTES: usize = 256;
/// The default page holds all secrets that a room can have, because the command line reads only one page.
const PAGE_SIZE: usize = 1_000;
const REGISTRY_FIELDS: [&str; 3] = ["server", "username", "password"];

#[derive(Serialize, Deserialize)]
struct Secret {
    name: String,
    /// `keys` for environment variables, or `docker` for the login of a registry.
    r#type: String,
    data: BTreeMap<String, String>,
}

async fn create(request: &Request) -> Result<Value> {
    write(request, &Uuid::new_v4().to_string(), 0).await
}

async fn list(request: &Request) -> Result<Value> {
    let (records, size, after) = (request.records(), request.page_size(PAGE_SIZE)?, request.page_token());
    let listed = optional(records.room.call(ListSecretsRequest { parent: records.room.path() }).await)?;
    let (listed, prefix) = (listed.unwrap_or_default().secrets, resource(&records, ""));
    let mut ids: Vec<&str> = listed.iter().filter_map(|secret| secret.name.strip_prefix(&prefix)).collect();
    ids.retain(|id| *id > after.as_str());
    let token = (ids.len() > size).then(|| ids[size - 1]);
    ids.truncate(size);
    let mut secrets = Vec::new();
    for batch in ids.chunks(CONCURRENT_READS) {
        let reads: Vec<_> = batch.iter().map(|id| without_values(&records, id).boxed()).collect();
        secrets.extend(try_join_all(reads).await?.into_iter().flatten());
    }
    Ok(json!({"secrets": secrets, "continuation_token": token}))
}

async fn get(request: &Request) -> Result<Value> {
    let (secret, _) = named(request).await?;
    Ok(describe(request.parameter("id"), &secret))
}

async fn update(request: &Request) -> Result<Value> {
    let (_, version) = named(request).await?;
    write(request, request.parameter("id"), version).await
}

async fn delete(request: &Request) -> Result<Value> {
    named(request).await?;
    let records = request.records();
    let name = resource(&records, request.parameter("id"));
    records.room.call(DeleteSecretRequest { name, ..Default::default() }).await?;
    Ok(json!({}))
}

/// Stores the request's body, if the secret has this version.
async fn write(request: &Request, id: &str, version: u64) -> Result<Value> {
    let secret: Secret = request.json()?;
    if !(1..=MAX_NAME_BYTES).contains(&secret.name.len()) {
        return Err(Failure::invalid(format!("name must have 1 to {MAX_NAME_BYTES} bytes")));
    }
    match secret.r#type.as_str() {
        "keys" => {}
        "docker" if REGISTRY_FIELDS.iter().all(|field| secret.data.contains_key(*field)) => {}
        "docker" => return Err(Failure::invalid("data must have server, username and password")),
        _ => return Err(Failure::invalid("type must be keys or docker")),
    }
    let records = request.records();
    let (name, value) = (resource(&records, id), to_json(&secret).into());
    records.room.call(PutSecretRequest { name, value, if_version: Some(version), ..Default::default() }).await?;
    Ok(json!({"id": id}))
}

/// Returns the secret that the path names, and its version.
async fn named(request: &Request) -> Result<(Secret, u64)> {
    let id = request.parameter("id");
    read(&request.records(), id).await?.ok_or_else(|| Failure::not_found("secret", id))
}

async fn without_values(records: &Records, id: &str) -> Result<Option<Value>> {
    let Some((mut secret, _)) = read(records, id).await? else { return Ok(None) };
    secret.data.values_mut().for_each(String::clear);
    Ok(Some(describe(id, &secret)))
}

async fn read(records: &Records, id: &str) -> Result<Option<(Secret, u64)>> {
    let found = optional(records.room.call(GetSecretRequest { name: resource(records, id) }).await)?;
    Ok(found.and_then(|found| Some((serde_json::from_slice(&found.value).ok()?, found.secret?.version))))
}

fn describe(id: &str, secret: &Secret) -> Value {
    json!({"id": id, "name": secret.name, "type": secret.r#type, "data": secret.data})
}

fn resource(records: &Records, id: &str) -> String {
    format!("{}/secrets/project/{id}", records.room.path())
}
