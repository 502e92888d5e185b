//! Implements `conclave projects …`.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use conclave_client::{Client, ClientError};
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1::deleted_project::State;
use conclave_proto::v1::{self, ErrorReason, ProjectSettings};
use conclave_types::ProjectId;
use prost_types::FieldMask;
use serde_json::json;

use super::access_output::{self, id, time, word};
use super::credential::{ProjectClient, project_name};
use crate::flags::{Output, ProjectFlags, ProjectsCommand, duration};

/// Shorter than the life of an operator's token.
const WORK_WAIT: Duration = Duration::from_secs(4 * 60);
const WORK_POLL: Duration = Duration::from_millis(250);

pub async fn run(flags: &ProjectFlags, command: ProjectsCommand) -> Result<()> {
    let client = &ProjectClient::connect(flags).await?.client;
    let output = flags.client.output;
    match command {
        ProjectsCommand::Create { name } => {
            let created = client.create_project(v1::CreateProjectRequest { name: project_name(&name) }).await?;
            let project = created.project.context("the answer has no project")?;
            let record = vec![json!(id(&project.name)), json!(project.uuid), json!(created.existed)];
            access_output::one(output, &["name", "uuid", "existed"], record)
        }
        ProjectsCommand::Delete { name, purge, no_wait, .. } => {
            delete(client, &name, purge).await?;
            if no_wait { Ok(()) } else { wait_for_workers(client, &name).await }
        }
        ProjectsCommand::Restore { name, id, with_keys, no_wait } => {
            let request =
                v1::RestoreProjectRequest { name: project_name(&name), id: id.unwrap_or_default(), with_keys };
            client.call_with_retries(request).await.map_err(with_own_remedy)?;
            if no_wait { Ok(()) } else { wait_for_workers(client, &name).await }
        }
        ProjectsCommand::Purge { name, id, no_wait, .. } => {
            purge(client, &name, id.unwrap_or_default()).await?;
            if no_wait { Ok(()) } else { wait_for_workers(client, &name).await }
        }
        ProjectsCommand::Lock { name } => {
            update(client, output, &name, ProjectSettings { locked: true, ..Default::default() }, &["locked"]).await
        }
        ProjectsCommand::Unlock { name } => {
            update(client, output, &name, ProjectSettings::default(), &["locked"]).await
        }
        ProjectsCommand::Update { name, trash_period, trash_max_bytes } => {
            let paths = [trash_period.map(|_| "trash_period"), trash_max_bytes.map(|_| "trash_max_bytes")];
            let settings = ProjectSettings {
                locked: false,
                trash_period: trash_period.map(TryInto::try_into).transpose()?,
                trash_max_bytes: trash_max_bytes.and_then(|limit| limit.0),
            };
            update(client, output, &name, settings, &Vec::from_iter(paths.into_iter().flatten())).await
        }
        ProjectsCommand::Get { name } => {
            show(output, client.call_with_retries(v1::GetProjectRequest { name: project_name(&name) }).await?.project)
        }
        ProjectsCommand::List { deleted: false } => list(client, output).await,
        ProjectsCommand::List { deleted: true } => list_deleted(client, output).await,
    }
}

async fn delete(client: &Client, name: &ProjectId, is_final: bool) -> Result<()> {
    let deletion = client.call_with_retries(v1::DeleteProjectRequest { name: project_name(name) }).await;
    match deletion.map_err(with_own_remedy)?.deleted_project {
        Some(deleted) if is_final => purge(client, name, deleted.id).await?,
        Some(deleted) => {
            super::undo::offer(&["projects", "restore", name.as_str(), "--id", &deleted.id, "--with-keys"])
        }
        None => {}
    }
    Ok(())
}

async fn purge(client: &Client, name: &ProjectId, id: String) -> Result<()> {
    let request = v1::PurgeProjectRequest { name: project_name(name), id };
    client.call_with_retries(request).await.map(drop).map_err(with_own_remedy)
}

async fn update(
    client: &Client,
    output: Output,
    name: &ProjectId,
    settings: ProjectSettings,
    paths: &[&str],
) -> Result<()> {
    let update_mask = Some(FieldMask { paths: paths.iter().map(ToString::to_string).collect() });
    let request = v1::UpdateProjectRequest {
        name: project_name(name),
        settings: Some(settings),
        update_mask,
        etag: String::new(),
    };
    show(output, client.call_with_retries(request).await?.project)
}

fn show(output: Output, project: Option<v1::Project>) -> Result<()> {
    let project = project.context("the answer has no project")?;
    let ProjectSettings { locked, trash_period, trash_max_bytes } = project.settings.unwrap_or_default();
    let fields = [
        ("name", json!(id(&project.name))),
        ("uuid", json!(project.uuid)),
        ("locked", json!(locked)),
        ("trash_period", json!(trash_period.as_ref().and_then(ms_of_duration).map(duration::written))),
        ("trash_max_bytes", json!(trash_max_bytes.unwrap_or(conclave_types::trash::DEFAULT_MAX_TRASH_BYTES))),
    ];
    access_output::fields(output, &fields)
}

async fn list(client: &Client, output: Output) -> Result<()> {
    let projects = client.list_projects(v1::ListProjectsRequest {}).await?.projects;
    let record = |project: &v1::Project| {
        let v1::Project { name, uuid, deleting, restoring, settings, .. } = project;
        let locked = settings.is_some_and(|settings| settings.locked);
        vec![json!(id(name)), json!(uuid), json!(deleting), json!(restoring), json!(locked)]
    };
    access_output::list(output, &["name", "uuid", "deleting", "restoring", "locked"], projects.iter().map(record))
}

async fn list_deleted(client: &Client, output: Output) -> Result<()> {
    let deleted = client.call_with_retries(v1::ListDeletedProjectsRequest {}).await?.deleted_projects;
    let record = |deleted: &v1::DeletedProject| {
        let (name, state) = (id(&deleted.name), word(deleted.state().as_str_name()));
        let times = [deleted.delete_time, deleted.expire_time].map(time);
        [json!(name), json!(deleted.id), json!(state), json!(deleted.deleter)].into_iter().chain(times).collect()
    };
    let columns = ["name", "id", "state", "deleter", "delete_time", "expire_time"];
    access_output::list(output, &columns, deleted.iter().map(record))
}

async fn wait_for_workers(client: &Client, project: &ProjectId) -> Result<()> {
    let (name, started) = (project_name(project), Instant::now());
    while has_work(client, &name).await? {
        ensure!(
            started.elapsed() < WORK_WAIT,
            "the work goes on, if a worker runs: `conclave projects list --deleted` shows its state"
        );
        tokio::time::sleep(WORK_POLL).await;
    }
    Ok(())
}

async fn has_work(client: &Client, name: &str) -> Result<bool> {
    let projects = client.call_with_retries(v1::ListProjectsRequest {}).await?.projects;
    if projects.iter().any(|project| project.name == name && (project.deleting || project.restoring)) {
        return Ok(true);
    }
    let deleted = match client.call_with_retries(v1::ListDeletedProjectsRequest {}).await {
        Err(error) if error.reason == Some(ErrorReason::NotYetAvailable) => return Ok(false),
        listed => listed?.deleted_projects,
    };
    Ok(deleted.iter().any(|deleted| deleted.name == name && deleted.state() == State::Purging))
}

/// The usual hints for these reasons are about rooms, and the server's message has the remedy for a project.
fn with_own_remedy(error: ClientError) -> anyhow::Error {
    use ErrorReason::{ConditionFailed, DeletionLocked, TrashEntryNotFound};
    match error.reason {
        Some(reason @ (ConditionFailed | DeletionLocked | TrashEntryNotFound)) => {
            anyhow!("{}: {}", reason.as_str_name().trim_start_matches("ERROR_REASON_"), error.message)
        }
        _ => error.into(),
    }
}
