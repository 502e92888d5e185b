//! Reads the secrets that a spec names, in the forms in which MeshAgent's edge stores them.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use conclave_edge::Room;
use conclave_proto::v1::{ErrorReason, GetSecretRequest, ListSecretsRequest, RegistryLogin};
use conclave_records::Result;
use conclave_records::fields::invalid;
use conclave_records::requests::without_label;
use serde::Deserialize;
use serde_json::Value;

use crate::records::RoomServices;
use crate::spec::{Container, PullSecret, Secret};

const VARIABLES: &str = "container.environment";
const PULL_SECRET: &str = "container.pull_secret";

#[derive(Deserialize)]
struct ProjectSecret {
    data: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct AccountSecret {
    id: String,
    name: String,
    http_only: bool,
    is_pull_secret: bool,
    current_version_id: Option<String>,
    /// The value of each version, as base64.
    values: BTreeMap<String, String>,
}

pub struct Secrets<'a> {
    room: &'a RoomServices,
    container: &'a Container,
    /// `None` without `run_as`.
    of_account: Option<Vec<AccountSecret>>,
}

impl<'a> Secrets<'a> {
    pub async fn open(room: &'a RoomServices, container: &'a Container) -> Result<Secrets<'a>> {
        let mut secrets = Secrets { room, container, of_account: None };
        if let Some(account) = &container.run_as {
            let key = account.email.split('@').next().unwrap_or_default().trim().to_lowercase();
            secrets.of_account = Some(Box::pin(read_account(&secrets.records(), &key)).await?);
        }
        Ok(secrets)
    }

    pub async fn variable(&self, Secret { identity, id }: &Secret) -> Result<String> {
        let value = if identity.is_none() && self.of_account.is_some() {
            self.find_in_account(VARIABLES, id)?.value(VARIABLES)?
        } else {
            let name = identity.as_ref().map_or_else(|| id.clone(), |owner| format!("meshagent/{owner}//{id}"));
            without_label(&read(&self.room.actor.room(&self.room.room), VARIABLES, &name).await?).to_vec()
        };
        String::from_utf8(value)
            .map_err(|_| invalid(VARIABLES, &format!("names the secret {id:.200}, which is not text")))
    }

    pub async fn of_project(&self, field: &str, id: &str) -> Result<BTreeMap<String, String>> {
        let secret =
            serde_json::from_slice::<ProjectSecret>(&read(&self.records(), field, &format!("project/{id}")).await?);
        Ok(secret.map_err(|_| invalid(field, "names a secret that cannot be read: create it again"))?.data)
    }

    pub async fn logins(&self) -> Result<Vec<RegistryLogin>> {
        let mut logins = match &self.container.pull_secret {
            Some(PullSecret::OfProject(id)) => {
                let mut data = self.of_project(PULL_SECRET, id).await?;
                let mut field = |name: &str| data.remove(name).unwrap_or_default();
                vec![RegistryLogin {
                    registry: field("server"),
                    username: field("username"),
                    password: field("password"),
                }]
            }
            Some(PullSecret::OfAccount { id }) => self.find_in_account(PULL_SECRET, id)?.logins()?,
            None => Vec::new(),
        };
        for secret in self.of_account.iter().flatten().filter(|secret| secret.is_pull_secret) {
            logins.extend(secret.logins()?);
        }
        Ok(logins)
    }

    fn find_in_account(&self, field: &str, id: &str) -> Result<&AccountSecret> {
        let found = self.of_account.iter().flatten().find(|secret| secret.id == id || secret.name == id);
        found.ok_or_else(|| {
            invalid(field, &format!("names the secret {id:.200}, which the account of run_as lacks: create it"))
        })
    }

    fn records(&self) -> Room {
        self.room.actor.edge.project_room(&self.room.actor.project, "meshagent")
    }
}

impl AccountSecret {
    fn value(&self, field: &str) -> Result<Vec<u8>> {
        let current = self.current_version_id.as_ref().filter(|_| !self.http_only);
        let value = current.and_then(|id| BASE64_STANDARD.decode(self.values.get(id)?).ok());
        value.ok_or_else(|| {
            invalid(field, &format!("names the secret {}, which is http_only or has no value", self.name))
        })
    }

    fn logins(&self) -> Result<Vec<RegistryLogin>> {
        let form = "must be Docker's config.json, or JSON with registry, username and password";
        parse_logins(&self.value(PULL_SECRET)?).ok_or_else(|| invalid(PULL_SECRET, &format!("{} {form}", self.name)))
    }
}

fn parse_logins(json: &[u8]) -> Option<Vec<RegistryLogin>> {
    let login = |registry: &str, fields: &Value| {
        let joined =
            fields["auth"].as_str().and_then(|text| String::from_utf8(BASE64_STANDARD.decode(text).ok()?).ok());
        let apart = fields["username"].as_str().zip(fields["password"].as_str());
        let (username, password) = apart.or_else(|| joined.as_ref()?.split_once(':'))?;
        Some(RegistryLogin { registry: registry.into(), username: username.into(), password: password.into() })
    };
    let value: Value = serde_json::from_str(&conclave_types::text::decode(json).ok()?).ok()?;
    let logins: Vec<_> = match value["auths"].as_object() {
        Some(all) => all.iter().filter_map(|(registry, fields)| login(registry, fields)).collect(),
        None => vec![login(value["registry"].as_str().or(value["server"].as_str())?, &value)?],
    };
    (!logins.is_empty()).then_some(logins)
}

async fn read_account(records: &Room, key: &str) -> Result<Vec<AccountSecret>> {
    let prefix = format!("{}/secrets/accounts/{key}/", records.path());
    let mut secrets = Vec::new();
    for secret in records.call(ListSecretsRequest { parent: records.path() }).await?.secrets {
        if secret.name.starts_with(&prefix) {
            let stored = records.call(GetSecretRequest { name: secret.name }).await?.value;
            secrets.extend(serde_json::from_slice::<AccountSecret>(&stored));
        }
    }
    Ok(secrets)
}

async fn read(room: &Room, field: &str, name: &str) -> Result<Bytes> {
    match Box::pin(room.call(GetSecretRequest { name: format!("{}/secrets/{name}", room.path()) })).await {
        Err(error) if error.reason == Some(ErrorReason::SecretNotFound) => {
            Err(invalid(field, &format!("names the secret {name:.200}, which does not exist: create it")))
        }
        found => Ok(found?.value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_a_pull_secret_give_the_login_for_one_registry() {
        let login = RegistryLogin { registry: "hub.test".into(), username: "a".into(), password: "b:c".into() };
        for text in [
            r#"{"auths": {"hub.test": {"auth": "YTpiOmM="}, "other": {}}}"#,
            r#"{"server": "hub.test", "username": "a", "password": "b:c"}"#,
        ] {
            assert_eq!(parse_logins(text.as_bytes()), Some(vec![login.clone()]));
        }
        assert_eq!(parse_logins(br#"{"username": "a", "password": "b"}"#), None);
    }
}
