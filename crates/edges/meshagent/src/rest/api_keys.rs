//! Manages the project's API keys. A key's description is a record of the project.

use conclave_edge::last_path_segment;
use conclave_proto::v1::{ApiKey, ApiKeyFormat, CreateApiKeyRequest, ListApiKeysRequest, RevokeApiKeyRequest};
use futures::FutureExt;
use futures::future::try_join_all;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{DELETE, Failure, GET, POST, Request, Result, Route};
use crate::records::CONCURRENT_READS;

pub const ROUTES: &[Route] = &[
    (POST, "api-keys", "api_keys.create", |request| create(request).boxed()),
    (GET, "api-keys", "api_keys.list", |request| list(request).boxed()),
    (DELETE, "api-keys/{id}", "api_keys.delete", |request| delete(request).boxed()),
];

const MAX_DESCRIPTION_BYTES: usize = 4 << 10;

#[derive(Deserialize)]
struct NewKey {
    name: String,
    description: Option<String>,
}

async fn create(request: &Request) -> Result<Value> {
    let NewKey { name, description } = request.json()?;
    let description = description.unwrap_or_default();
    if description.len() > MAX_DESCRIPTION_BYTES {
        return Err(Failure::invalid(format!("description must have at most {MAX_DESCRIPTION_BYTES} bytes")));
    }
    let creation = CreateApiKeyRequest {
        parent: format!("projects/{}", request.project),
        display_name: name.clone(),
        format: ApiKeyFormat::Meshagent.into(),
        ..Default::default()
    };
    let created = request.account.caller.actor().call(creation).await?;
    let id = last_path_segment(&created.api_key.unwrap_or_default().name);
    if !description.is_empty()
        && let Err(error) = request.records().put_text(&description_key(&id), &description).await
    {
        revoke(request, &id).await?;
        return Err(error.into());
    }
    Ok(json!({"id": id, "name": name, "description": description, "value": created.key}))
}

/// Lists the keys that work. A project has at most 100.
async fn list(request: &Request) -> Result<Value> {
    let listing = ListApiKeysRequest { parent: format!("projects/{}", request.project) };
    let mut listed = request.account.caller.actor().call(listing).await?.api_keys;
    listed.retain(|key| !key.ended && key.format() != ApiKeyFormat::BuiltIn);
    let mut keys = Vec::new();
    for batch in listed.chunks(CONCURRENT_READS) {
        let reads: Vec<_> = batch.iter().map(|key| describe(request, key).boxed()).collect();
        keys.extend(try_join_all(reads).await?);
    }
    Ok(json!({"keys": keys}))
}

async fn describe(request: &Request, key: &ApiKey) -> Result<Value> {
    let id = last_path_segment(&key.name);
    let description = request.records().get::<String>(&description_key(&id)).await?.map(|stored| stored.value);
    Ok(json!({"id": id, "name": key.display_name, "description": description.unwrap_or_default()}))
}

async fn delete(request: &Request) -> Result<Value> {
    let id = request.parameter("id");
    revoke(request, id).await?;
    let (records, key) = (request.records(), description_key(id));
    if let Some(stored) = records.get::<String>(&key).await? {
        records.delete(&key, stored.revision).await?;
    }
    Ok(json!({}))
}

async fn revoke(request: &Request, id: &str) -> Result<()> {
    let name = format!("projects/{}/apiKeys/{id}", request.project);
    request.account.caller.actor().call(RevokeApiKeyRequest { name }).await?;
    Ok(())
}

fn description_key(id: &str) -> String {
    format!("keys/{id}")
}
