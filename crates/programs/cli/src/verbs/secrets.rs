//! Implements `conclave room secrets …`.

use std::io::IsTerminal;

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1;
use serde_json::{Value, json};

use super::access_output::{self, object, time};
use super::{body, payload, print, rooms};
use crate::flags::{Output, SecretArgs, SecretValueArgs, SecretsCommand};

const COLUMNS: [&str; 4] = ["name", "version", "update_time", "updated_by"];

pub async fn run(client: &Client, output: Output, command: SecretsCommand) -> Result<()> {
    match command {
        SecretsCommand::Put { target, source, if_version } => {
            let value = read_value(source)?;
            let request = v1::PutSecretRequest { name: secret_name(&target), value, if_version, ..Default::default() };
            let version = client.put_secret(request).await?.version;
            access_output::one(output, &["name", "version"], vec![json!(target.name.as_str()), json!(version)])
        }
        SecretsCommand::Get(target) => get(client, output, &target).await,
        SecretsCommand::List { room } => {
            let secrets = client.list_secrets(v1::ListSecretsRequest { parent: rooms::name(&room) }).await?.secrets;
            access_output::list(output, &COLUMNS, secrets.iter().map(record))
        }
        SecretsCommand::Delete { target, if_version } => {
            let request = v1::DeleteSecretRequest { name: secret_name(&target), if_version, ..Default::default() };
            let existed = client.delete_secret(request).await?.existed;
            access_output::one(output, &["name", "deleted"], vec![json!(target.name.as_str()), json!(existed)])
        }
    }
}

async fn get(client: &Client, output: Output, target: &SecretArgs) -> Result<()> {
    let found = client.get_secret(v1::GetSecretRequest { name: secret_name(target) }).await?;
    match output {
        // Replace control characters in the value, because a terminal would interpret them as commands.
        Output::Table if std::io::stdout().is_terminal() => print::line(&body::line(&found.value)),
        Output::Table => print::bytes(&found.value),
        Output::Json => {
            let mut document = object(&COLUMNS, record(&found.secret.context("the answer has no secret")?));
            let (value, encoding) = body::text_or_base64(&found.value);
            document["value"] = json!(value);
            document["encoding"] = json!(encoding);
            print::text(&print::document(&document)?)
        }
    }
}

fn read_value(source: SecretValueArgs) -> Result<Bytes> {
    match source.file {
        Some(path) => payload::read_file(&path).with_context(|| path.display().to_string()),
        None => Ok(source.value.context("no value is given")?.0.into()),
    }
}

fn secret_name(target: &SecretArgs) -> String {
    format!("{}/secrets/{}", rooms::name(&target.room), target.name)
}

fn record(secret: &v1::Secret) -> Vec<Value> {
    // The name follows `rooms/{room}/secrets/`, and may itself contain slashes.
    let name = secret.name.splitn(4, '/').last();
    vec![json!(name), json!(secret.version), time(secret.update_time), json!(secret.updated_by)]
}
