//! Manages the secrets of a service account, and those of the user, who is the caller's API key.

mod store;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use futures::FutureExt;
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use self::store::{Owner, Secret};
use super::{DELETE, Failure, GET, PATCH, POST, PUT, Request, Result, Route};

/// The paths lie below an owner.
pub const ROUTES: &[Route] = &[
    (POST, "secrets", "account_secrets.create", |request| create(request).boxed()),
    (GET, "secrets", "account_secrets.list", |request| search(request).boxed()),
    (POST, "secrets:search", "account_secrets.list", |request| search(request).boxed()),
    (GET, "secrets/{id}", "account_secrets.get", |request| get(request).boxed()),
    (PATCH, "secrets/{id}", "account_secrets.update", |request| update(request).boxed()),
    (DELETE, "secrets/{id}", "account_secrets.delete", |request| delete(request).boxed()),
    (GET, "secrets/{id}/versions", "account_secrets.get", |request| versions(request).boxed()),
    (POST, "secrets/{id}/versions", "account_secrets.update", |request| add_version(request).boxed()),
    (GET, "secrets/{id}/versions/{version}", "account_secrets.get", |request| access(request).boxed()),
    (DELETE, "secrets/{id}/versions/{version}", "account_secrets.update", |request| delete_version(request).boxed()),
    (GET, "pull-secrets", "account_secrets.list", |request| pull_secrets(request).boxed()),
    (PUT, "pull-secrets/{id}", "account_secrets.update", |request| {
        mark(request, |secret| secret.is_pull_secret = true).boxed()
    }),
    (DELETE, "pull-secrets/{id}", "account_secrets.update", |request| {
        mark(request, |secret| secret.is_pull_secret = false).boxed()
    }),
];

const PAGE_SIZE: usize = 100;
const MAX_NAME_BYTES: usize = 256;

/// The body of a creation or an update.
#[derive(Deserialize)]
struct Settings {
    name: Option<String>,
    r#type: Option<String>,
    http_only: Option<bool>,
    metadata: Option<Map<String, Value>>,
    annotations: Option<Map<String, Value>>,
}

#[derive(Deserialize)]
struct Search {
    filter: Option<String>,
    page_size: Option<std::num::NonZeroUsize>,
    continuation_token: Option<String>,
    /// Fields that a secret must have.
    #[serde(flatten)]
    fields: Map<String, Value>,
}

#[derive(Deserialize)]
struct NewVersion {
    value_base64: String,
    set_current: Option<bool>,
}

pub async fn delete_all(request: &Request) -> Result<()> {
    let owner = Owner::of(request).await?;
    for secret in owner.all().await? {
        owner.delete(&secret).await?;
    }
    Ok(())
}

async fn create(request: &Request) -> Result<Value> {
    let secret = Secret {
        id: Uuid::new_v4().to_string(),
        r#type: "opaque".into(),
        created_at: request.now(),
        ..Secret::default()
    };
    apply_settings(request, Owner::of(request).await?, secret).await
}

async fn update(request: &Request) -> Result<Value> {
    let (owner, secret) = named(request).await?;
    apply_settings(request, owner, secret).await
}

async fn apply_settings(request: &Request, owner: Owner<'_>, old: Secret) -> Result<Value> {
    let new: Settings = request.json()?;
    let secret = Secret {
        name: new.name.unwrap_or(old.name),
        r#type: new.r#type.unwrap_or(old.r#type),
        http_only: new.http_only.unwrap_or(old.http_only),
        metadata: new.metadata.unwrap_or(old.metadata),
        annotations: new.annotations.unwrap_or(old.annotations),
        ..old
    };
    if !(1..=MAX_NAME_BYTES).contains(&secret.name.len()) {
        return Err(Failure::invalid(format!("name must have 1 to {MAX_NAME_BYTES} bytes")));
    }
    if owner.all().await?.iter().any(|other| other.name == secret.name && other.id != secret.id) {
        return Err(Failure::new(StatusCode::CONFLICT, "a secret has this name: add a version to it"));
    }
    owner.write(secret).await
}

async fn search(request: &Request) -> Result<Value> {
    let Search { filter, page_size, continuation_token, fields } = request.json()?;
    if let Some(field) =
        fields.keys().find(|field| !["name", "type", "http_only", "metadata", "annotations"].contains(&field.as_str()))
    {
        return Err(Failure::invalid(format!("{field:.64} is not supported: search by metadata or annotations")));
    }
    let filter = filter.or(request.query("filter")).unwrap_or_default().to_lowercase();
    let owner = Owner::of(request).await?;
    let mut all = owner.all().await?;
    all.retain(|secret| secret.name.to_lowercase().contains(&filter));
    let fields = Value::Object(fields);
    let mut secrets: Vec<_> =
        all.iter().map(|secret| owner.describe(secret)).filter(|secret| contains(secret, &fields)).collect();
    let size = request.page_size(page_size.map_or(PAGE_SIZE, usize::from))?;
    let token = Request::keep_page(&mut secrets, size, &continuation_token.unwrap_or(request.page_token()));
    Ok(json!({"secrets": secrets, "continuation_token": token}))
}

async fn get(request: &Request) -> Result<Value> {
    let (owner, secret) = named(request).await?;
    let mut described = owner.describe(&secret);
    if let Some(version) = &secret.current_version_id
        && request.query("include_value").as_deref() == Some("true")
    {
        described["value_base64"] = value(&secret, version)?.into();
    }
    Ok(described)
}

async fn delete(request: &Request) -> Result<Value> {
    let (owner, secret) = named(request).await?;
    owner.delete(&secret).await.map(|()| json!({}))
}

async fn versions(request: &Request) -> Result<Value> {
    Ok(json!({"versions": named(request).await?.1.versions}))
}

async fn add_version(request: &Request) -> Result<Value> {
    let NewVersion { value_base64, set_current } = request.json()?;
    let bytes = BASE64_STANDARD.decode(&value_base64).map_err(|_| Failure::invalid("value_base64 must be base64"))?;
    let (owner, mut secret) = named(request).await?;
    let id = Uuid::new_v4().to_string();
    secret.version_count += 1;
    let version = json!({
        "id": id,
        "secret_id": secret.id,
        "version": secret.version_count,
        "value_sha256": hex::encode(Sha256::digest(bytes)),
        "created_at": request.now(),
    });
    secret.versions.push(version.clone());
    secret.values.insert(id.clone(), value_base64);
    secret.current_version_id = (set_current != Some(false)).then_some(id).or(secret.current_version_id);
    owner.write(secret).await.map(|_| version)
}

async fn access(request: &Request) -> Result<Value> {
    let (_, secret) = named(request).await?;
    let version = request.parameter("version").trim_end_matches(":access");
    Ok(json!({"secret_id": secret.id, "version_id": version, "value_base64": value(&secret, version)?}))
}

async fn delete_version(request: &Request) -> Result<Value> {
    let (owner, mut secret) = named(request).await?;
    let id = request.parameter("version");
    secret.values.remove(id).ok_or_else(|| Failure::not_found("version", id))?;
    secret.versions.retain(|version| version["id"] != id);
    secret.current_version_id.take_if(|current| current == id);
    owner.write(secret).await
}

async fn pull_secrets(request: &Request) -> Result<Value> {
    let owner = Owner::of(request).await?;
    let secrets: Value =
        owner.all().await?.iter().filter(|secret| secret.is_pull_secret).map(|secret| owner.describe(secret)).collect();
    Ok(json!({"secrets": secrets}))
}

async fn mark(request: &Request, change: fn(&mut Secret)) -> Result<Value> {
    let (owner, mut secret) = named(request).await?;
    change(&mut secret);
    owner.write(secret).await
}

async fn named(request: &Request) -> Result<(Owner<'_>, Secret)> {
    let owner = Owner::of(request).await?;
    let id = request.parameter("id");
    let secret = owner.read(id).await?.ok_or_else(|| Failure::not_found("secret", id))?;
    Ok((owner, secret))
}

fn value<'a>(secret: &'a Secret, version: &str) -> Result<&'a str> {
    if secret.http_only {
        return Err(Failure::new(StatusCode::FORBIDDEN, "the secret is http_only, so its value cannot be read"));
    }
    secret.values.get(version).map(String::as_str).ok_or_else(|| Failure::not_found("version", version))
}

fn contains(whole: &Value, part: &Value) -> bool {
    part.as_object().map_or(whole == part, |fields| fields.iter().all(|(field, part)| contains(&whole[field], part)))
}
