//! Defines the spec of a service. It is the format of MeshAgent's files, and is stored as JSON.
//!
//! MeshAgent's clients write `null` for every absent field, so lists and switches are optional too.

mod check;
mod read;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use conclave_proto::v1::schedule_settings::Timing;
use conclave_proto::v1::{ScheduleSettings, ServiceEndpoint, ServicePort};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use check::check_url;
pub use read::Reader;
pub use settings::{CPU, EVENT_PREFIX, MEMORY, STOP_TIME};

pub const SCHEDULE_ANNOTATION: &str = "meshagent.agent.schedule";
/// Maximum number of ports, of tokens, of project secrets and of schedules. Each costs calls when a service starts.
pub const MAX_PARTS: usize = 16;
/// The number of a container's first port `*`, unless another port has it.
const FIRST_CHOSEN_PORT: u16 = 8080;

type Annotations = Option<BTreeMap<String, String>>;
type Object = Map<String, Value>;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spec {
    version: Option<String>,
    kind: Option<String>,
    id: Option<String>,
    pub enabled: Option<bool>,
    pub metadata: Metadata,
    variables: Option<Vec<TemplateVariable>>,
    pub agents: Option<Vec<Agent>>,
    pub container: Option<Container>,
    external: Option<External>,
    ports: Option<Vec<Port>>,
    files: Option<Vec<Value>>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Metadata {
    pub name: String,
    description: Option<String>,
    repo: Option<String>,
    icon: Option<String>,
    annotations: Annotations,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TemplateVariable {
    name: String,
    title: Option<String>,
    description: Option<String>,
    obscure: Option<bool>,
    r#enum: Option<Vec<String>>,
    optional: Option<bool>,
    r#type: Option<String>,
    annotations: Annotations,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Agent {
    name: String,
    description: Option<String>,
    annotations: Annotations,
    channels: Option<Object>,
    email: Option<Object>,
    heartbeat: Option<Object>,
}

/// The value of an agent's annotation `meshagent.agent.schedule`.
#[derive(Deserialize)]
struct AgentSchedule {
    schedule: String,
    queue: ScheduledQueue,
    payload: Option<Value>,
    active: Option<bool>,
    once: Option<bool>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum ScheduledQueue {
    Name(String),
    /// The form in an annotation of the kind `ScheduledTask`.
    Task {
        name: String,
        payload: Option<Value>,
    },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct External {
    url: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Container {
    pub image: Option<String>,
    command: Option<String>,
    pub working_dir: Option<String>,
    pub environment: Option<Vec<Variable>>,
    /// Ids of the project's secrets whose keys become variables.
    pub secrets: Option<Vec<String>>,
    pub pull_secret: Option<PullSecret>,
    pub storage: Option<Storage>,
    on_demand: Option<bool>,
    pub writable_root_fs: Option<bool>,
    pub private: Option<bool>,
    /// `none` for a container without a token of its own.
    pub template: Option<String>,
    pub api_key: Option<ApiKey>,
    pub run_as: Option<RunAs>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "the id of a project's secret, or an object with the id of a service account's secret")]
pub enum PullSecret {
    OfProject(String),
    OfAccount { id: String },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiKey {
    role: String,
    pub name: String,
    auto_provision: Option<bool>,
}

/// The service account whose secrets the service gets.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunAs {
    pub email: String,
    scopes: Option<Vec<String>>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variable {
    pub name: String,
    pub value: Option<String>,
    pub token: Option<Token>,
    pub secret: Option<Secret>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    pub identity: String,
    pub role: Option<String>,
    pub api: Option<Object>,
}

/// A secret of the service account, or else of the room. With an identity, a MeshAgent participant of that name owns it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Secret {
    pub identity: Option<String>,
    pub id: String,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Storage {
    pub room: Option<Vec<Mount>>,
    pub images: Option<Vec<Mount>>,
    pub files: Option<Vec<Mount>>,
    pub empty_dirs: Option<Vec<Mount>>,
    pub project: Option<Vec<Mount>>,
    volumes: Option<Vec<Value>>,
    configs: Option<Vec<Value>>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mount {
    pub path: String,
    pub read_only: Option<bool>,
    pub subpath: Option<String>,
    pub image: Option<String>,
    pub text: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Port {
    /// A number, or `*`.
    num: Option<Value>,
    r#type: Option<String>,
    pub liveness: Option<String>,
    pub published: Option<bool>,
    public: Option<bool>,
    annotations: Annotations,
    pub endpoints: Option<Vec<Endpoint>>,
    host_port: Option<u16>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Endpoint {
    pub path: String,
    /// The token with which the endpoint is called into the room.
    pub meshagent: Option<Token>,
    /// Agents read this from the list of services.
    mcp: Option<Object>,
    annotations: Annotations,
}

impl Spec {
    pub fn is_on_demand(&self) -> bool {
        self.container.as_ref().is_some_and(|container| container.on_demand == Some(true))
    }

    /// True if the service has a path that Conclave probes or calls.
    pub fn has_called_paths(&self) -> bool {
        self.has_liveness() || self.endpoint_tokens().next().is_some()
    }

    pub fn has_liveness(&self) -> bool {
        self.ports.iter().flatten().any(|port| port.liveness.is_some())
    }

    /// Returns the address of an external service, without a final slash.
    pub fn url(&self) -> Option<String> {
        let url = self.external.as_ref()?.url.as_deref()?.trim().trim_end_matches('/');
        Some(if url.contains("://") { url.to_owned() } else { format!("https://{url}") })
    }

    /// Returns the ports with their numbers. Each container has its own address, so any unused number serves for `*`.
    pub fn ports(&self) -> Vec<(u16, &Port)> {
        let ports = self.ports.as_deref().unwrap_or_default();
        let is_unused = |number: &u16| ports.iter().all(|port| port.number() != Some(*number));
        let mut unused = (FIRST_CHOSEN_PORT..u16::MAX).filter(is_unused);
        ports.iter().filter_map(|port| Some((port.number().or_else(|| unused.next())?, port))).collect()
    }

    pub fn port_messages(&self) -> Vec<ServicePort> {
        let endpoint = |endpoint: &Endpoint| ServiceEndpoint {
            path: endpoint.path.clone(),
            annotations: endpoint.annotations.clone().unwrap_or_default(),
        };
        let message = |(number, port): (u16, &Port)| ServicePort {
            number: number.into(),
            published: port.published == Some(true),
            public: port.public == Some(true),
            url: self.url().unwrap_or_default(),
            annotations: port.annotations.clone().unwrap_or_default(),
            endpoints: port.endpoints.iter().flatten().map(endpoint).collect(),
        };
        self.ports().into_iter().map(message).collect()
    }

    /// Returns the tokens of the variables, and then those of the endpoints.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        let variables = self.environment().iter().filter_map(|variable| variable.token.as_ref());
        variables.chain(self.endpoint_tokens())
    }

    pub fn endpoint_tokens(&self) -> impl Iterator<Item = &Token> {
        self.endpoints().filter_map(|endpoint| endpoint.meshagent.as_ref())
    }

    fn endpoints(&self) -> impl Iterator<Item = &Endpoint> {
        self.ports.iter().flatten().flat_map(|port| port.endpoints.iter().flatten())
    }

    pub fn environment(&self) -> &[Variable] {
        self.container.as_ref().and_then(|container| container.environment.as_deref()).unwrap_or_default()
    }

    pub fn schedules(&self) -> serde_json::Result<Vec<ScheduleSettings>> {
        let settings = |text: &String| {
            let AgentSchedule { schedule, queue, payload, active, once } = serde_json::from_str(text)?;
            let (queue, payload) = match queue {
                ScheduledQueue::Name(name) => (name, payload),
                ScheduledQueue::Task { .. } if once == Some(true) => {
                    return Err(serde::de::Error::custom("once is not supported"));
                }
                ScheduledQueue::Task { .. } if active == Some(false) => return Ok(None),
                ScheduledQueue::Task { name, payload } => (name, payload),
            };
            Ok(Some(ScheduleSettings {
                queue,
                timing: Some(Timing::Cron(schedule)),
                body: payload.unwrap_or(Object::new().into()).to_string().into(),
                content_type: "application/json".into(),
                ..Default::default()
            }))
        };
        let annotations = self.agents.iter().flatten().filter_map(|agent| agent.annotations.as_ref());
        annotations
            .filter_map(|all| all.get(SCHEDULE_ANNOTATION))
            .filter_map(|text| settings(text).transpose())
            .collect()
    }
}

impl Container {
    /// True if the container gets something that belongs to the whole project, other than the project's secrets.
    pub fn reaches_project(&self) -> bool {
        let has_mount = self.storage.iter().any(|storage| storage.project.iter().flatten().next().is_some());
        has_mount || self.api_key.is_some() || self.run_as.is_some()
    }

    /// True if the program gets a key or a secret that belongs to the whole project.
    pub fn has_secrets_of_project(&self) -> bool {
        self.api_key.is_some() || self.run_as.is_some() || self.secrets.iter().any(|ids| !ids.is_empty())
    }

    /// True if the program gets a secret, or more access than an agent's token for its room.
    pub fn is_privileged(&self) -> bool {
        let gives_more = |variable: &Variable| {
            variable.secret.is_some() || variable.token.as_ref().is_some_and(|token| token.api.is_some())
        };
        self.has_secrets_of_project() || self.reaches_project() || self.environment.iter().flatten().any(gives_more)
    }

    /// Splits the command as a shell does. Returns `None` if a quote is not closed.
    pub fn arguments(&self) -> Option<Vec<String>> {
        shlex::split(self.command.as_deref().unwrap_or_default())
    }
}

impl Port {
    pub fn number(&self) -> Option<u16> {
        match self.num.as_ref()? {
            Value::String(text) => text.parse().ok(),
            number => number.as_u64()?.try_into().ok(),
        }
    }
}
