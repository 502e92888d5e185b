//! Implements `conclave projects …`.

use anyhow::{Context, Result};
use conclave_proto::v1;
use serde_json::json;

use super::access_output::{self, id};
use super::credential::{ProjectClient, project_name};
use crate::flags::{ProjectFlags, ProjectsCommand};

/// Shorter than the life of an operator's token.
const DELETION_WAIT: std::time::Duration = std::time::Duration::from_secs(4 * 60);
const DELETION_POLL: std::time::Duration = std::time::Duration::from_millis(250);

pub async fn run(flags: &ProjectFlags, command: ProjectsCommand) -> Result<()> {
    let client = ProjectClient::connect(flags).await?.client;
    let output = flags.client.output;
    match command {
        ProjectsCommand::Create { name } => {
            let created = client.create_project(v1::CreateProjectRequest { name: project_name(&name) }).await?;
            let project = created.project.context("the answer has no project")?;
            let record = vec![json!(id(&project.name)), json!(project.uuid), json!(created.existed)];
            access_output::one(output, &["name", "uuid", "existed"], record)
        }
        ProjectsCommand::Delete { name, no_wait, .. } => {
            let name = project_name(&name);
            client.call_with_retries(v1::DeleteProjectRequest { name: name.clone() }).await?;
            let is_left = |project: &v1::Project| project.name == name && project.deleting;
            let started = std::time::Instant::now();
            while !no_wait && client.call_with_retries(v1::ListProjectsRequest {}).await?.projects.iter().any(is_left) {
                anyhow::ensure!(
                    started.elapsed() < DELETION_WAIT,
                    "the deletion goes on, if a worker runs: `conclave projects list` shows when it has ended"
                );
                tokio::time::sleep(DELETION_POLL).await;
            }
            Ok(())
        }
        ProjectsCommand::List => {
            let projects = client.list_projects(v1::ListProjectsRequest {}).await?.projects;
            let record =
                |project: &v1::Project| vec![json!(id(&project.name)), json!(project.uuid), json!(project.deleting)];
            access_output::list(output, &["name", "uuid", "deleting"], projects.iter().map(record))
        }
    }
}
