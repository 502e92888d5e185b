//! Implements `conclave providers …`.

mod file;

use std::path::Path;

use anyhow::{Context, Result};
use conclave_proto::v1;
use serde_json::{Value, json};

use super::access_output::{self, id};
use super::credential::ProjectClient;
use super::{payload, print};
use crate::flags::{Output, ProjectFlags, ProvidersCommand};

const TABLE_COLUMNS: [&str; 4] = ["id", "issuer", "audience", "rules"];

pub async fn run(flags: &ProjectFlags, command: ProvidersCommand) -> Result<()> {
    match command {
        ProvidersCommand::Put { id, file } => put(flags, &id, &file).await,
        ProvidersCommand::List => list(flags).await,
        ProvidersCommand::Delete { id } => {
            let project = ProjectClient::connect(flags).await?;
            let request = v1::DeleteIdentityProviderRequest { name: provider_name(&project, &id), etag: String::new() };
            let existed = project.client.delete_identity_provider(request).await?.existed;
            access_output::one(flags.client.output, &["id", "deleted"], vec![json!(id), json!(existed)])
        }
    }
}

async fn put(flags: &ProjectFlags, id: &str, path: &Path) -> Result<()> {
    let bytes = payload::read_file(path).with_context(|| path.display().to_string())?;
    let settings = file::parse(&bytes).with_context(|| path.display().to_string())?;
    for rule in &settings.rules {
        super::notices::report_scopes(&rule.scopes);
    }
    let project = ProjectClient::connect(flags).await?;
    let request = v1::PutIdentityProviderRequest {
        name: provider_name(&project, id),
        identity_provider: Some(settings),
        etag: String::new(),
    };
    let stored = project.client.put_identity_provider(request).await?.identity_provider;
    let stored = stored.context("the answer has no identity provider")?;
    match flags.client.output {
        Output::Json => print::text(&print::document(&file::to_json(&stored))?),
        Output::Table => access_output::one(Output::Table, &TABLE_COLUMNS, table_row(&stored)),
    }
}

async fn list(flags: &ProjectFlags) -> Result<()> {
    let ProjectClient { client, name: parent } = ProjectClient::connect(flags).await?;
    let providers =
        client.list_identity_providers(v1::ListIdentityProvidersRequest { parent }).await?.identity_providers;
    match flags.client.output {
        Output::Json => print::text(&print::document(&providers.iter().map(file::to_json).collect())?),
        Output::Table => access_output::list(Output::Table, &TABLE_COLUMNS, providers.iter().map(table_row)),
    }
}

fn provider_name(project: &ProjectClient, id: &str) -> String {
    format!("{}/identityProviders/{id}", project.name)
}

fn table_row(provider: &v1::IdentityProvider) -> Vec<Value> {
    vec![json!(id(&provider.name)), json!(provider.issuer), json!(provider.audience), json!(provider.rules.len())]
}
