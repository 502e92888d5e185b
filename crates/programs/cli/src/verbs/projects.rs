//! Implements `conclave projects …`.

use anyhow::{Context, Result};
use conclave_proto::v1;
use serde_json::json;

use super::access_output::{self, id};
use super::credential::{ProjectClient, project_name};
use crate::flags::{ProjectFlags, ProjectsCommand};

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
        ProjectsCommand::List => {
            let projects = client.list_projects(v1::ListProjectsRequest {}).await?.projects;
            let record = |project: &v1::Project| vec![json!(id(&project.name)), json!(project.uuid)];
            access_output::list(output, &["name", "uuid"], projects.iter().map(record))
        }
    }
}
