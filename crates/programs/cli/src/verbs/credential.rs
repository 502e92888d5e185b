//! Reads credentials, and chooses the credential and the project of a command that manages a project.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::{Clock, ProjectId, text};

use super::operator::{start_operator_client, table};
use super::payload;
use crate::config::ConfigError;
use crate::flags::{ClientFlags, CredentialArgs, OperatorFlags, ProjectFlags};
use crate::system_clock::SystemClock;

const DEFAULT_PROJECT: &str = "projects/default";
const NO_CREDENTIAL: &str =
    "no credential: give --api-key or set CONCLAVE_API_KEY, give the cluster token, or use a context";

/// A connection to a gateway, and the project that the command manages.
pub struct ProjectClient {
    pub client: Client,
    /// `projects/{project}`.
    pub name: String,
}

impl ProjectClient {
    /// Connects to the gateway. If the flags give several credentials, prefers the API key, then the cluster token,
    /// then `--token`.
    pub async fn connect(flags: &ProjectFlags) -> Result<ProjectClient> {
        let project = flags.project.as_ref();
        if let Some(key) = &flags.api_key {
            return ProjectClient::connect_with_api_key(&flags.client, &key.0, project).await;
        }
        match flags.operator.token() {
            Ok(_) => {
                let client = connect(&flags.client, &operator_token(&flags.operator).await?).await?;
                Ok(ProjectClient { client, name: project.map_or(DEFAULT_PROJECT.to_owned(), project_name) })
            }
            Err(ConfigError::Missing { .. }) => {
                let token = flags.client.token.as_deref().context(NO_CREDENTIAL)?;
                ProjectClient::connect_with_api_key(&flags.client, token, project).await
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns a client that authenticates with `key`. If `project` is `None`, asks the gateway which project the key
    /// belongs to.
    pub async fn connect_with_api_key(
        flags: &ClientFlags,
        key: &str,
        project: Option<&ProjectId>,
    ) -> Result<ProjectClient> {
        let client = connect(flags, key).await?;
        let name = match project {
            Some(project) => project_name(project),
            None => caller(&client).await?.project,
        };
        Ok(ProjectClient { client, name: if name.is_empty() { DEFAULT_PROJECT.to_owned() } else { name } })
    }
}

/// Connects to the gateway with `credential` in place of `--token`.
pub async fn connect(flags: &ClientFlags, credential: &str) -> Result<Client> {
    let mut flags = flags.clone();
    flags.token = Some(credential.to_owned());
    flags.connect().await
}

/// Returns the identity and permissions of the client's credential.
pub async fn caller(client: &Client) -> Result<v1::Caller> {
    client.get_caller(v1::GetCallerRequest {}).await?.caller.context("the answer has no caller")
}

/// Returns the credential from the argument or the file, or `None` if neither is given. Ignores invisible characters
/// around the credential.
pub fn read(source: &CredentialArgs) -> Result<Option<String>> {
    let Some(path) = &source.file else {
        return Ok(source.credential.as_ref().map(|given| text::trim_invisible(&given.0).to_owned()));
    };
    let bytes = payload::read_file(path).with_context(|| path.display().to_string())?;
    let text = text::decode(&bytes).with_context(|| path.display().to_string())?;
    let credential = text::trim_invisible(&text);
    let is_one_word = !credential.is_empty() && credential.bytes().all(|byte| byte.is_ascii_graphic());
    ensure!(is_one_word, "{} must contain exactly one token, key or invite, saved as UTF-8", path.display());
    Ok(Some(credential.to_owned()))
}

pub fn project_name(project: &ProjectId) -> String {
    format!("projects/{project}")
}

async fn operator_token(flags: &OperatorFlags) -> Result<String> {
    let hosts = start_operator_client(flags)?;
    let table = table(&hosts).await?;
    hosts.shutdown().await;
    Ok(conclave_access::operator_token(&table, hosts.meta_client().cluster_token(), SystemClock::new().wall()))
}
