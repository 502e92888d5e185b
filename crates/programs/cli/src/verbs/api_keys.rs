//! Implements `conclave keys …`.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_auth::maker;
use conclave_proto::v1;
use serde_json::{Value, json};

use super::access_output::{self, id, object, optional, time};
use super::credential::ProjectClient;
use crate::flags::{ApiKeyFormat, ApiKeysCommand, CreateApiKeyArgs, Output, ProjectFlags};

const COLUMNS: [&str; 10] =
    ["id", "display_name", "format", "operator", "create_time", "end_time", "ended", "scopes", "room", "last_use_time"];
const NO_KEY: &str = "the answer has no API key";

pub async fn run(flags: &ProjectFlags, command: ApiKeysCommand) -> Result<()> {
    let project = ProjectClient::connect(flags).await?;
    let output = flags.client.output;
    match command {
        ApiKeysCommand::Create(arguments) => create(&project, output, arguments).await,
        ApiKeysCommand::List => {
            let listed = project.client.list_api_keys(v1::ListApiKeysRequest { parent: project.name }).await?;
            if listed.last_use_unknown {
                eprintln!("notice: the times of the last uses could not be read");
            }
            access_output::list(output, &COLUMNS, listed.api_keys.iter().map(record))
        }
        ApiKeysCommand::Rotate { id, overlap } => rotate(&project, output, &id, overlap).await,
        ApiKeysCommand::Revoke { id, keep_made } => {
            let request = v1::RevokeApiKeyRequest { name: key_name(&project, &id), keep_made };
            let revoked = project.client.revoke_api_key(request).await?;
            if revoked.successor.is_empty() {
                super::made::report(&project.client, &project.name, maker::api_key(&id), None).await;
            } else {
                let successor = access_output::id(&revoked.successor);
                eprintln!(
                    "notice: the key {successor} has replaced this one, and keeps what it made; revoke that key to end it"
                );
            }
            access_output::one(output, &COLUMNS, record(&revoked.api_key.context(NO_KEY)?))
        }
    }
}

async fn create(project: &ProjectClient, output: Output, create: CreateApiKeyArgs) -> Result<()> {
    let format = match create.format {
        ApiKeyFormat::Conclave => v1::ApiKeyFormat::Conclave,
        ApiKeyFormat::Meshagent => v1::ApiKeyFormat::Meshagent,
    };
    let request = v1::CreateApiKeyRequest {
        parent: project.name.clone(),
        display_name: create.display_name.unwrap_or_default(),
        format: format.into(),
        ttl: create.expires.map(TryInto::try_into).transpose()?,
        operator: create.is_operator,
        scopes: create.scopes,
        room: create.room.unwrap_or_default(),
        ..Default::default()
    };
    let created = project.client.create_api_key(request).await?;
    let key = created.api_key.context(NO_KEY)?;
    access_output::new_key(output, &created.key, object(&COLUMNS, record(&key)), &explanation(project, &key))
}

async fn rotate(project: &ProjectClient, output: Output, old_id: &str, overlap: Duration) -> Result<()> {
    let request = v1::RotateApiKeyRequest {
        name: key_name(project, old_id),
        overlap: Some(overlap.try_into()?),
        ..Default::default()
    };
    let rotated = project.client.rotate_api_key(request).await?;
    let key = rotated.api_key.context(NO_KEY)?;
    let previous = rotated.previous.context(NO_KEY)?;
    let mut description = object(&COLUMNS, record(&key));
    description["previous"] = object(&COLUMNS, record(&previous));
    let end = previous.end_time.unwrap_or_default();
    let explanation = format!("{} The old key and its tokens end at {end}.", explanation(project, &key));
    access_output::new_key(output, &rotated.key, description, &explanation)
}

fn explanation(project: &ProjectClient, key: &v1::ApiKey) -> String {
    let (key, project) = (id(&key.name), id(&project.name));
    format!("Created API key {key} of project {project}. Store the key now: no command shows it again.")
}

fn key_name(project: &ProjectClient, id: &str) -> String {
    format!("{}/apiKeys/{id}", project.name)
}

fn record(key: &v1::ApiKey) -> Vec<Value> {
    let format = match key.format() {
        v1::ApiKeyFormat::Unspecified | v1::ApiKeyFormat::Conclave => "conclave",
        v1::ApiKeyFormat::Meshagent => "meshagent",
        v1::ApiKeyFormat::BuiltIn => "built_in",
    };
    vec![
        json!(id(&key.name)),
        optional(&key.display_name),
        json!(format),
        json!(key.operator),
        time(key.create_time),
        time(key.end_time),
        json!(key.ended),
        json!(key.scopes),
        optional(&key.room),
        time(key.last_use_time),
    ]
}
