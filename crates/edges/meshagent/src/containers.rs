//! The toolkit `containers`. MeshAgent's clients take an image job for a container, so several tools accept both.

mod images;
mod run;
mod streams;
pub mod tunnel;

use conclave_edge::Actor;
use conclave_proto::v1::{self, ErrorReason, container};
use conclave_types::limits::MAX_PAGE_SIZE;
use futures::FutureExt;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::dispatch;
use crate::error::{Error, Result};

const SECTION: &str = "containers";

#[derive(Deserialize)]
struct Subject {
    container_id: String,
    #[serde(default)]
    force: bool,
}

impl Subject {
    fn is_job(&self) -> bool {
        self.container_id.starts_with("job.")
    }

    fn name(&self, connection: &Connection) -> String {
        format!("{}/{}/{}", connection.room, if self.is_job() { "image-jobs" } else { "containers" }, self.container_id)
    }
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    let connection = call.connection.clone();
    if connection.grants.is_meshagent_token {
        connection.grants.require(SECTION, "use_containers")?;
    }
    let answer = match call.tool.as_str() {
        "run" => run::run(&connection, call.parse()?).boxed(),
        "run_service" => crate::services::run_service(call).boxed(),
        "list_containers" => list(&connection, call.parse()?).boxed(),
        "stop_container" => stop(&connection, call.parse()?).boxed(),
        "delete_container" => delete(&connection, call.parse()?).boxed(),
        "wait_for_exit" => wait(&connection, call.parse()?).boxed(),
        "logs" => streams::logs(call).boxed(),
        "exec" => streams::exec(call).boxed(),
        "list_images" => images::list(&connection).boxed(),
        "delete_image" => images::delete(&connection, call.parse()?).boxed(),
        "pull_image" | "push_image" | "save_image" | "load_image" | "build" if !call.arguments.is_open() => {
            images::start(&connection, &call.tool, call.parse()?).boxed()
        }
        _ => dispatch::unsupported(call),
    };
    connection.closed.run_until_cancelled(answer).await.ok_or_else(Error::disconnected)?
}

/// Gives a MeshAgent token the scopes that its section stands for. Other credentials need them themselves.
pub fn actor(Connection { caller, grants, .. }: &Connection) -> Actor {
    if !grants.is_meshagent_token {
        return caller.actor();
    }
    let scopes = ["manage=containers", "manage=images"].into_iter().chain(caller.scopes.iter().map(String::as_str));
    caller.actor_with_scopes(&scopes.collect::<Vec<_>>())
}

/// Checks an image against the list `run`, `pull` or `write` of the grant, and of its field `registry`.
fn require_image(Connection { grants, .. }: &Connection, list: &str, image: &str) -> Result<()> {
    if !grants.is_meshagent_token {
        return Ok(());
    }
    grants.require_listed(SECTION, list, image)?;
    let Some(patterns) = grants.section(SECTION)?["registry"][list].as_array() else { return Ok(()) };
    let repository = image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(image, |(start, _)| start);
    let is_listed =
        patterns.iter().filter_map(Value::as_str).any(|pattern| crate::grants::matches(pattern, repository));
    if is_listed { Ok(()) } else { grants.require(SECTION, "registry") }
}

async fn list(connection: &Connection, arguments: Value) -> Result<Content> {
    let request =
        v1::ListContainersRequest { parent: connection.room.clone(), page_size: MAX_PAGE_SIZE, ..Default::default() };
    let mut found = match actor(connection).call(request).await {
        Err(error) if error.reason == Some(ErrorReason::NotYetAvailable) => Vec::new(),
        page => page?.containers,
    };
    found.retain(|found| arguments["all"] == true || found.state() != container::State::Exited);
    Ok(Content::json(json!({"containers": found.iter().map(describe).collect::<Value>()})))
}

fn describe(found: &v1::Container) -> Value {
    let state = found.state().as_str_name().trim_start_matches("STATE_");
    json!({
        "id": found.id,
        "name": if found.display_name.is_empty() { &found.id } else { &found.display_name },
        "image": found.image,
        "state": state,
        "status": state.to_lowercase(),
        "private": found.private,
        "started_by": {"id": found.creator, "name": found.creator},
        "service_id": Some(&found.service).filter(|service| !service.is_empty()),
        "exit_status": found.exit_time.map(|_| json!({"exit_code": found.exit_code, "message": Some(&found.exit_reason).filter(|reason| !reason.is_empty())})),
        "ports": found.ports.iter().map(|pair| json!({"container_port": pair.port, "host_port": pair.room_port})).collect::<Value>(),
    })
}

async fn stop(connection: &Connection, subject: Subject) -> Result<Content> {
    if subject.is_job() {
        return delete(connection, subject).await;
    }
    let request = v1::StopContainerRequest { name: subject.name(connection), force: subject.force };
    actor(connection).client()?.call(request).await?;
    Ok(Content::empty())
}

async fn delete(connection: &Connection, subject: Subject) -> Result<Content> {
    let name = subject.name(connection);
    let client = actor(connection).client()?;
    if subject.is_job() {
        client.call(v1::DeleteImageJobRequest { name, ..Default::default() }).await?;
    } else {
        client.call(v1::DeleteContainerRequest { name, force: true, ..Default::default() }).await?;
    }
    Ok(Content::empty())
}

async fn wait(connection: &Connection, subject: Subject) -> Result<Content> {
    let name = subject.name(connection);
    if subject.is_job() {
        let error = images::wait(connection, name).await?;
        return Ok(Content::json(json!({"exit_code": i32::from(error.is_some()), "message": error})));
    }
    let client = actor(connection).client()?;
    loop {
        let found = client.call(v1::GetContainerRequest { name: name.clone(), wait: true }).await?.container;
        if let Some(ended) = found.filter(|found| found.state() == container::State::Exited) {
            let message = Some(ended.exit_reason).filter(|reason| !reason.is_empty());
            return Ok(Content::json(json!({"exit_code": ended.exit_code, "message": message})));
        }
    }
}
