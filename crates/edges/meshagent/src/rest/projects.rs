//! Creates and lists projects, and describes the caller.

use conclave_auth::free_names::{is_derived, label_of};
use conclave_edge::last_path_segment;
use conclave_proto::v1::CreateProjectRequest;
use futures::FutureExt;
use futures::future::try_join_all;
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Failure, GET, POST, Request, Result, Route};
use crate::error::quoted;
use crate::login::uuid_of;
use crate::records::{CONCURRENT_READS, Records};

pub const ROUTES: &[Route] = &[
    (POST, "/accounts/projects", "projects.create", |request| create(request).boxed()),
    (GET, "/accounts/projects", "projects.list", |request| list(request).boxed()),
    (GET, "/accounts/projects/{project}", "projects.get", |request| describe(request, &request.project).boxed()),
    (GET, "/accounts/projects/by-key/{project}", "projects.get", |request| describe(request, &request.project).boxed()),
    (GET, "/accounts/whoami", "account", |request| profile(request).boxed()),
    (GET, "/accounts/profiles/me", "account", |request| profile(request).boxed()),
    (GET, "role", "account", |request| profile(request).boxed()),
    (POST, "access:test", "account", |request| test_access(request).boxed()),
];

/// Key of the record that holds a project's name, if Conclave does not allow that name.
const NAME_KEY: &str = "name";

#[derive(Deserialize)]
struct NewProject {
    name: String,
}

async fn create(request: &Request) -> Result<Value> {
    let NewProject { name } = request.json()?;
    if !request.account.caller.operator {
        let text = "creating a project needs a key from `conclave keys create --format meshagent --operator`";
        return Err(Failure::new(StatusCode::FORBIDDEN, text));
    }
    let project = label_of(&name).map_err(|error| Failure::invalid(format!("name {}", error.rule)))?;
    let creation = CreateProjectRequest { name: format!("projects/{project}") };
    let existed = request.account.caller.actor().call(creation).await?.existed;
    // A repetition completes a creation that was interrupted here.
    if project != name {
        Records::of(&request.shared.edge, &project).put_text(NAME_KEY, &name).await?;
    }
    if existed {
        let text = format!("the project {} exists: choose another name", quoted(&name));
        return Err(Failure::new(StatusCode::CONFLICT, text));
    }
    describe(request, &project).await
}

async fn list(request: &Request) -> Result<Value> {
    let mut projects = Vec::new();
    for batch in request.account.projects().await?.chunks(CONCURRENT_READS) {
        let reads: Vec<_> = batch.iter().map(|project| describe(request, project).boxed()).collect();
        projects.extend(try_join_all(reads).await?);
    }
    Ok(json!({"projects": projects}))
}

async fn describe(request: &Request, project: &str) -> Result<Value> {
    let mut name = project.to_owned();
    if is_derived(project)
        && let Some(stored) = Records::of(&request.shared.edge, project).get::<String>(NAME_KEY).await?
    {
        name = stored.value;
    }
    Ok(json!({"id": uuid_of(project), "name": name, "project_key": project}))
}

/// Describes the caller's key as a user. MeshAgent names a user in rooms by `email`.
async fn profile(request: &Request) -> Result<Value> {
    let caller = &request.account.caller;
    Ok(json!({"id": last_path_segment(&caller.source), "email": caller.name, "type": "user", "role": "admin"}))
}

/// Answers whether a user may do something. An API key may do everything, and a project has no other users.
async fn test_access(request: &Request) -> Result<Value> {
    let question: Value = request.json()?;
    let subject = &question["subject"]["id"];
    Ok(json!({"allowed": *subject == "me" || *subject == last_path_segment(&request.account.caller.source)}))
}
