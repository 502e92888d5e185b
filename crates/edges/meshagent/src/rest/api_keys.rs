//! Manages the project's API keys. A key's description and its service account are records of the project.

use std::collections::BTreeMap;

use conclave_edge::{Transaction, last_path_segment};
use conclave_proto::v1::{ApiKey, ApiKeyFormat, CreateApiKeyRequest, ListApiKeysRequest, RevokeApiKeyRequest};
use futures::FutureExt;
use futures::future::try_join_all;
use serde::Deserialize;
use serde_json::{Value, json};

use super::service_accounts::{self, DEFAULT};
use super::{DELETE, Failure, GET, POST, Request, Result, Route};
use crate::records::CONCURRENT_READS;

pub const ROUTES: &[Route] = &[
    (POST, "api-keys", "api_keys.create", |request| create(request).boxed()),
    (GET, "api-keys", "api_keys.list", |request| list(request).boxed()),
    (DELETE, "api-keys/{id}", "api_keys.delete", |request| delete(request).boxed()),
    (POST, "service-accounts/{account}/api-keys", "api_keys.create", |request| create(request).boxed()),
    (GET, "service-accounts/{account}/api-keys", "api_keys.list", |request| list(request).boxed()),
    (DELETE, "service-accounts/{account}/api-keys/{id}", "api_keys.delete", |request| delete(request).boxed()),
];

const OWNERS: &str = "key-owners/";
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
    let account = service_accounts::in_path(request).await?;
    let creation = CreateApiKeyRequest {
        parent: format!("projects/{}", request.project),
        display_name: name.clone(),
        format: ApiKeyFormat::Meshagent.into(),
        ..Default::default()
    };
    let created = request.account.caller.actor().call(creation).await?;
    let id = last_path_segment(&created.api_key.unwrap_or_default().name);
    let mut transaction = Transaction::default();
    if !description.is_empty() {
        transaction.put(&description_key(&id), &description);
    }
    if let Some(account) = &account {
        transaction.put(&format!("{OWNERS}{id}"), &account.id);
    }
    if let Err(error) = request.records().commit(transaction).await {
        revoke(request, &id).await?;
        return Err(error.into());
    }
    Ok(
        json!({"id": id, "name": name, "description": description, "value": created.key, "service_account_id": account.map(|account| account.id)}),
    )
}

/// Lists the keys that work. A project has at most 100.
async fn list(request: &Request) -> Result<Value> {
    let listing = ListApiKeysRequest { parent: format!("projects/{}", request.project) };
    let mut listed = request.account.caller.actor().call(listing).await?.api_keys;
    listed.retain(|key| !key.ended && key.format() != ApiKeyFormat::BuiltIn);
    if let Some(account) = service_accounts::in_path(request).await? {
        let owners = BTreeMap::from_iter(request.records().all::<String>(OWNERS).await?);
        listed.retain(|key| owners.get(&last_path_segment(&key.name)).map_or(DEFAULT, String::as_str) == account.id);
    }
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
    if let Some(account) = service_accounts::in_path(request).await? {
        let owner = request.records().get::<String>(&format!("{OWNERS}{id}")).await?;
        if owner.map_or(DEFAULT.into(), |owner| owner.value) != account.id {
            return Err(Failure::not_found("key of this service account", id));
        }
    }
    revoke(request, id).await?;
    forget(request, id).await.map(|()| json!({}))
}

/// Revokes the keys of a service account. The caller's own goes last, because the others need it.
pub async fn delete_all_of(request: &Request, account: &str) -> Result<()> {
    let mut keys = request.records().all::<String>(OWNERS).await?;
    keys.retain(|(_, owner)| owner == account);
    keys.sort_by_key(|(id, _)| request.account.caller.source.ends_with(id));
    for (id, _) in keys {
        match revoke(request, &id).await {
            Err(failure) if failure.status != http::StatusCode::NOT_FOUND => return Err(failure),
            _ => forget(request, &id).await?,
        }
    }
    Ok(())
}

async fn forget(request: &Request, id: &str) -> Result<()> {
    let mut transaction = Transaction::default();
    transaction.delete(&description_key(id));
    transaction.delete(&format!("{OWNERS}{id}"));
    Ok(crate::records::optional(request.records().commit(transaction).await).map(drop)?)
}

async fn revoke(request: &Request, id: &str) -> Result<()> {
    let name = format!("projects/{}/apiKeys/{id}", request.project);
    request.account.caller.actor().call(RevokeApiKeyRequest { name, keep_made: false }).await?;
    Ok(())
}

fn description_key(id: &str) -> String {
    format!("keys/{id}")
}
