//! Translates the toolkit `services`, and the tool `run_service` of `containers`, to `SupervisorService`.

use conclave_client::ClientError;
use conclave_edge::{Actor, last_path_segment};
use conclave_proto::v1::list_services_request::View;
use conclave_proto::v1::{ListServicesRequest, RestartServiceRequest, Service, StartServiceContainerRequest};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::Result;
use crate::records::optional;

#[derive(Deserialize)]
struct Target {
    service_id: String,
    env: Option<Vec<Variable>>,
}

#[derive(Deserialize)]
struct Variable {
    key: String,
    value: String,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    let connection = &call.connection;
    match call.tool.as_str() {
        "list" => list(connection).await,
        "restart" => {
            let actor = actor(connection, "containers", "use_containers")?;
            let name = format!("{}/services/{}", connection.room, call.parse::<Target>()?.service_id);
            actor.call(RestartServiceRequest { name, ..Default::default() }).await?;
            Ok(Content::empty())
        }
        _ => Err(call.unknown_tool()),
    }
}

pub async fn run_service(call: &mut Call) -> Result<Content> {
    let Target { service_id, env } = call.parse()?;
    let request = StartServiceContainerRequest {
        name: format!("{}/services/{service_id}", call.connection.room),
        environment: env.into_iter().flatten().map(|Variable { key, value }| (key, value)).collect(),
        ..Default::default()
    };
    let started = actor(&call.connection, "containers", "use_containers")?.client()?.call(request).await?;
    Ok(Content::json(json!({"container_id": started.container_id})))
}

/// Reads all pages. A room or a project has few services.
pub async fn read_all(actor: &Actor, parent: &str, view: View) -> Result<Vec<Service>, ClientError> {
    let mut request = ListServicesRequest { parent: parent.into(), view: view.into(), ..Default::default() };
    let mut services = Vec::new();
    loop {
        let page = optional(Box::pin(actor.call(request.clone())).await)?.unwrap_or_default();
        services.extend(page.services);
        if page.next_page_token.is_empty() {
            return Ok(services);
        }
        request.page_token = page.next_page_token;
    }
}

/// Returns the spec with its id. It has no field `enabled`, which clients before 0.56 refuse.
pub fn spec_of(service: &Service) -> Value {
    let mut spec = Value::Object(serde_json::from_str(&service.spec).unwrap_or_default());
    spec["id"] = json!(last_path_segment(&service.name));
    spec
}

async fn list(connection: &Connection) -> Result<Content> {
    let mut services = match read_all(&actor(connection, "services", "list")?, &connection.room, View::All).await {
        // Agents list the services when they start, also with a token of Conclave that may read none.
        Err(error) if error.code == tonic::Code::PermissionDenied => Vec::new(),
        listed => listed?,
    };
    // Only a credential for all rooms gets the spec of a project's service.
    for service in services.iter_mut().filter(|service| service.spec.is_empty()) {
        service.spec = json!({"version": "v1", "kind": "Service", "metadata": {"name": service.title}}).to_string();
    }
    let specs: Vec<String> = services.iter().map(|service| spec_of(service).to_string()).collect();
    let states: Vec<Value> = services.into_iter().map(state_of).collect();
    Ok(Content::json(json!({"services_json": specs, "service_states": states})))
}

fn state_of(service: Service) -> Value {
    let status = service.status.unwrap_or_default();
    let state = if service.paused { "paused" } else { status.state().as_str_name().trim_start_matches("STATE_") };
    json!({
        "service_id": last_path_segment(&service.name),
        "state": state.to_lowercase(),
        "container_id": (!status.container_id.is_empty()).then_some(&status.container_id),
        "started_at": status.start_time.map(|time| time.seconds),
        "restart_scheduled_at": status.restart_time.map(|time| time.seconds),
        "restart_count": status.restart_count,
        "last_exit_code": status.exit_code,
        "last_exit_at": status.exit_time.map(|time| time.seconds),
        "last_start_error": (!status.error.is_empty()).then_some(&status.error),
    })
}

/// Checks the grant of a MeshAgent token. The native service checks the scopes of any other credential.
fn actor(Connection { caller, grants, .. }: &Connection, section: &str, switch: &str) -> Result<Actor> {
    if !grants.is_meshagent_token {
        return Ok(caller.actor());
    }
    grants.require(section, switch)?;
    Ok(caller.actor_with_scopes(&["manage=services"]))
}
