//! Signs the command line in, and turns a login's token back into the API key that it stands for.
//!
//! [`authorize`] and [`token`] are the endpoints of OAuth's authorization code flow with PKCE. Each code and each token
//! is a *ticket*: a random text that opens one record of the [`vault`]. A login ends with its key.

pub mod authorize;
pub mod token;
mod vault;

use std::time::Duration;

use conclave_auth::api_key::project_uuid;
use conclave_client::ClientError;
use conclave_edge::{Caller, Edge, last_path_segment};
use conclave_proto::v1::{ApiKeyFormat, CreateApiKeyRequest, CredentialKind, ListProjectsRequest};
use conclave_types::ProjectId;
use tonic::{Code, Status};

use crate::error::quoted;
use vault::{Contents, Slot, Ticket};

/// Maximum size of a form.
const MAX_FORM_BYTES: usize = 16 << 10;
/// Lifetime of the key that signs for an operator in another project.
const DELEGATE_LIFETIME: Duration = Duration::from_secs(7 * 86_400);
/// Time for which that key is used. Its last tokens still work for a day.
const DELEGATE_USE: Duration = Duration::from_secs(6 * 86_400);

/// A verified credential.
#[derive(Clone)]
pub struct Account {
    pub caller: Caller,
    /// The credential itself, or the API key behind a login's token.
    pub credential: String,
}

/// Verifies a credential of any kind, or a login's token. `project` is the name or UUID of the project that the caller
/// must act in, if the request names one.
pub async fn authenticate(edge: &Edge, credential: &str, project: Option<&str>) -> Result<Caller, ClientError> {
    let account = Account::verify(edge, credential).await?;
    let Some(project) = project else { return Ok(account.caller) };
    let project = account.project(project).await?;
    Ok(Box::pin(account.in_project(&project)).await?.caller)
}

/// Returns the id under which MeshAgent's programs know a project.
pub fn uuid_of(project: &str) -> String {
    project.parse::<ProjectId>().map(|project| project_uuid(&project).to_string()).unwrap_or_default()
}

impl Account {
    pub async fn verify(edge: &Edge, credential: &str) -> Result<Account, ClientError> {
        let ended = || Status::unauthenticated("the login's token has expired: run `meshagent auth login`");
        let credential = match Ticket::Access.slot(edge, credential) {
            Some(slot) => slot.read().await?.ok_or_else(ended)?.0.key,
            None => credential.trim().to_owned(),
        };
        Ok(Account { caller: Box::pin(edge.authenticate(&credential)).await?, credential })
    }

    /// Returns the name of the project that has this name or UUID, if the account may use it.
    pub async fn project(&self, wanted: &str) -> Result<String, ClientError> {
        let own = &self.caller.project;
        if wanted == own || wanted == uuid_of(own) {
            return Ok(own.clone());
        }
        if !self.caller.operator || self.caller.kind != CredentialKind::ApiKey {
            let text = format!("the credential belongs to another project: use the project id {}", uuid_of(own));
            return Err(Status::permission_denied(text).into());
        }
        let found = self.projects().await?.into_iter().find(|project| project == wanted || uuid_of(project) == wanted);
        found.ok_or_else(|| Status::not_found(format!("the project {} was not found", quoted(wanted))).into())
    }

    /// Returns the names of the projects that the account may use.
    pub async fn projects(&self) -> Result<Vec<String>, ClientError> {
        if !self.caller.operator {
            return Ok(vec![self.caller.project.clone()]);
        }
        let listed = Box::pin(self.caller.actor().call(ListProjectsRequest {})).await?;
        Ok(listed.projects.iter().map(|project| last_path_segment(&project.name)).collect())
    }

    /// Returns an account of `project`. A key signs tokens only for its own project, so an operator gets a key of the
    /// other project that ends with the operator's, and expires by itself.
    pub async fn in_project(&self, project: &str) -> Result<Account, ClientError> {
        if project == self.caller.project {
            return Ok(self.clone());
        }
        let actor = self.caller.actor();
        let slot = Slot::new(&actor.edge, project, &format!("{project} {}", self.credential));
        if let Some((contents, _)) = slot.read().await? {
            match Account::verify(&actor.edge, &contents.key).await {
                Err(error) if error.code == Code::Unauthenticated => {}
                verified => return verified,
            }
        }
        let request = CreateApiKeyRequest {
            parent: format!("projects/{project}"),
            display_name: format!("for the operator {}", self.caller.name),
            format: ApiKeyFormat::Meshagent.into(),
            ttl: DELEGATE_LIFETIME.try_into().ok(),
            operator: false,
            stand_in: true,
            ..Default::default()
        };
        let contents = Contents { key: Box::pin(actor.call(request)).await?.key, ..Default::default() };
        slot.write(&contents, DELEGATE_USE).await?;
        Account::verify(&actor.edge, &contents.key).await
    }
}

/// Returns a field of a form or a query, or an empty text.
fn field(form: &[u8], name: &str) -> String {
    form_urlencoded::parse(form).find(|(key, _)| key == name).map(|(_, value)| value.into_owned()).unwrap_or_default()
}
