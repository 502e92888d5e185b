//! Turns a request into the description of a container: its labels, variables and mounts.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_auth::Claims;
use conclave_auth::api_key::project_uuid;
use conclave_backends::{ContainerSpec, Credential, Limits, Mount, Source};
use conclave_proto::v1::{self, container_mount};
use conclave_types::FilePath;
use prost::Message;

use crate::engine::Engine;
use crate::error::{at_most, failure, invalid, of_backend};
use crate::folders::{self, Origin, Plan, PlannedFolder};
use crate::name::{self, Name};
use crate::tokens::FileAccess;
use crate::{Options, Result, meshagent_room_name, project_storage};

/// Kubernetes keeps variables and files in one object of at most 1 MiB.
const MAX_REQUEST_BYTES: usize = 512 << 10;
const MAX_MOUNTS: usize = 32;
const MAX_PORTS: usize = 16;
const MAX_STOP_SECONDS: usize = 300;
/// Engines cannot start a container with less memory in MiB, or fewer thousandths of a core.
const MIN_LIMIT: u32 = 10;
pub const MAX_LABEL_BYTES: usize = 256;
const CA_PATH: &str = Source::GATEWAY_CA;

/// A request to run a container, with its context.
#[derive(Clone, Copy)]
pub struct Start<'a> {
    pub engine: &'a Engine,
    pub claims: &'a Claims,
    pub name: &'a Name,
    pub run: &'a v1::Run,
    pub request: &'a v1::RunContainerRequest,
}

pub fn check(options: &Options, request: &v1::RunContainerRequest) -> Result<()> {
    at_most("request", MAX_REQUEST_BYTES, request.encoded_len())?;
    at_most("mounts", MAX_MOUNTS, request.mounts.len())?;
    at_most("display_name", MAX_LABEL_BYTES, request.display_name.len())?;
    at_most("service", MAX_LABEL_BYTES, request.service.len())?;
    at_most("image", MAX_LABEL_BYTES, request.image.len())?;
    at_most("ports", MAX_PORTS, request.ports.len())?;
    at_most("stop_seconds", MAX_STOP_SECONDS, request.stop_seconds as usize)?;
    if request.image.is_empty() {
        return Err(invalid("image", "is required, such as alpine:3"));
    }
    if request.ports.iter().flat_map(|pair| [pair.port, pair.room_port]).any(|port| !(1..=65_535).contains(&port)) {
        return Err(invalid("ports", "must be numbers from 1 to 65535"));
    }
    if !request.host_name.is_empty() && request.service.is_empty() {
        return Err(invalid("host_name", "is only for services: publish a port instead"));
    }
    let most = options.max_limits;
    for (field, wanted, most) in [
        ("memory_mib", request.memory_mib, (most.memory_bytes >> 20) as u32),
        ("cpu_millis", request.cpu_millis, most.cpu_millis),
    ] {
        if wanted != 0 && !(MIN_LIMIT..=most).contains(&wanted) {
            return Err(invalid(
                field,
                &format!("must be {MIN_LIMIT} to {most}: the operator can raise containers.max_{field}"),
            ));
        }
    }
    request.mounts.iter().try_for_each(|mount| synced_folder(mount).map(drop))?;
    conclave_backends::check(&ContainerSpec { id: "any".into(), ..outline(options, request) }).map_err(of_backend)
}

/// Returns the parts of the description that follow from the request alone. Synced folders are still empty.
fn outline(options: &Options, request: &v1::RunContainerRequest) -> ContainerSpec {
    let mount = |mount: &v1::ContainerMount| {
        let source = match &mount.source {
            Some(container_mount::Source::FileText(text)) => Source::File(text.clone().into_bytes()),
            Some(container_mount::Source::Image(image)) => {
                Source::Image { image: options.image(image), subpath: mount.image_folder.clone() }
            }
            _ => Source::Empty,
        };
        Mount { path: mount.path.clone(), read_only: mount.read_only, source }
    };
    let given = |number: u32| (number != 0).then_some(number);
    let by_id =
        || format!("container-{:.53}", request.id.to_lowercase().replace('_', "-")).trim_end_matches('-').to_owned();
    ContainerSpec {
        image: options.image(&request.image),
        credentials: credentials(&request.logins),
        command: request.command.clone(),
        working_dir: Some(request.working_dir.clone()).filter(|folder| !folder.is_empty()),
        environment: request.environment.clone(),
        mounts: request.mounts.iter().map(mount).collect(),
        writable_root: request.writable_root,
        limits: Some(Limits {
            memory_bytes: given(request.memory_mib).map_or(options.limits.memory_bytes, |mib| u64::from(mib) << 20),
            cpu_millis: given(request.cpu_millis).unwrap_or(options.limits.cpu_millis),
            ..options.limits
        }),
        stop_time: given(request.stop_seconds).map(|seconds| Duration::from_secs(seconds.into())),
        host_name: Some(request.host_name.clone())
            .filter(|name| !name.is_empty())
            .or_else(|| (!request.ports.is_empty()).then(by_id)),
        ..Default::default()
    }
}

fn synced_folder(mount: &v1::ContainerMount) -> Result<Option<PlannedFolder>> {
    let prefix = match &mount.source {
        Some(container_mount::Source::RoomFolder(folder)) => prefix_of("mounts.room_folder", folder)?,
        Some(container_mount::Source::ProjectFolder(folder)) => prefix_of("mounts.project_folder", folder)?,
        _ => return Ok(None),
    };
    Ok(Some(PlannedFolder { prefix, read_only: mount.read_only, covered: Vec::new() }))
}

pub fn credentials(logins: &[v1::RegistryLogin]) -> Vec<Credential> {
    let convert = |v1::RegistryLogin { registry, username, password }| Credential { registry, username, password };
    logins.iter().cloned().map(convert).collect()
}

/// Returns the start of the paths in a room's folder: empty, or with a final slash.
pub fn prefix_of(field: &str, folder: &str) -> Result<String> {
    match folder.trim_matches('/') {
        "" | "." => Ok(String::new()),
        path => Ok(format!("{}/", path.parse::<FilePath>().map_err(|error| invalid(field, error.rule))?)),
    }
}

impl Start<'_> {
    /// Returns the description, and fills the folders that it names.
    pub async fn prepare(self) -> Result<ContainerSpec> {
        let Start { engine, claims, name, run, request } = self;
        let labels = texts(&[
            (name::PROJECT, &name.project),
            (name::ROOM, &name.room),
            (name::ID, &name.id),
            (name::RUN, &run.id),
            (name::SERVICE, &request.service),
            (name::CREATOR, claims.participant.as_str()),
            (name::DISPLAY_NAME, &request.display_name),
            (name::IMAGE, &request.image),
            (name::PRIVATE, &request.private.to_string()),
            (name::SEALED, &request.sealed.to_string()),
            (name::HOLDS_SECRETS, if request.holds_secrets { "true" } else { "" }),
            (name::ON_DEMAND, if request.on_demand { "true" } else { "" }),
            (name::ROOM_UID, &run.room_uid),
            (
                name::PORTS,
                &String::from_iter(request.ports.iter().map(|pair| format!("{}:{} ", pair.port, pair.room_port))),
            ),
        ]);
        let mut environment = self.native_variables(&request.token);
        environment
            .extend(self.meshagent_variables(&meshagent_room_name(&engine.edge, &name.project, &name.room).await?));
        environment.extend(request.environment.clone());
        let mut spec = outline(&engine.options, request);
        Box::pin(self.complete_mounts(&mut spec.mounts)).await?;
        let group = format!("{}/{}", name.room, run.room_uid);
        // The room's participants must not choose the code that gets the project's secrets.
        let image_owner = if request.sealed { String::new() } else { run.room_uid.clone() };
        let project = name.project.clone();
        Ok(ContainerSpec { id: name.key(), project, labels, environment, group, image_owner, ..spec })
    }

    fn ca_path(self) -> &'static str {
        if self.engine.options.gateway_ca.is_some() { CA_PATH } else { "" }
    }

    fn native_variables(self, token: &str) -> BTreeMap<String, String> {
        texts(&[
            ("CONCLAVE_ADDRESS", &self.engine.options.url_in_containers()),
            ("CONCLAVE_TLS_CA", self.ca_path()),
            ("CONCLAVE_TOKEN", token),
            ("CONCLAVE_ROOM", &self.name.room),
            ("CONCLAVE_RUN", &self.run.id),
        ])
    }

    /// Every address is set, because MeshAgent's programs would otherwise send their token to the vendor.
    fn meshagent_variables(self, room: &str) -> BTreeMap<String, String> {
        let api = format!("{}/meshagent", self.engine.options.url_in_containers());
        let (smtp_host, smtp_port) = self.engine.options.smtp_in_containers();
        texts(&[
            ("MESHAGENT_API_URL", &api),
            ("MESHAGENT_ROOM_URL", &api.replacen("http", "ws", 1)),
            ("MESHAGENT_ROOM", room),
            ("MESHAGENT_PROJECT_ID", &project_uuid(&self.claims.project).to_string()),
            ("MESHAGENT_SESSION_ID", &self.run.id),
            ("MESHAGENT_TOKEN", &self.request.token),
            ("OPENAI_BASE_URL", &format!("{api}/openai/v1")),
            ("OPENAI_API_KEY", &self.request.token),
            // The OpenAI Agents SDK would send its traces, with that key, to a fixed address at OpenAI.
            ("OPENAI_AGENTS_DISABLE_TRACING", "1"),
            ("ANTHROPIC_BASE_URL", &format!("{api}/anthropic")),
            ("ANTHROPIC_API_KEY", &self.request.token),
            ("SMTP_HOSTNAME", &smtp_host),
            ("SMTP_PORT", &smtp_port.to_string()),
            ("SSL_CERT_FILE", self.ca_path()),
            ("NODE_EXTRA_CA_CERTS", self.ca_path()),
        ])
    }

    async fn complete_mounts(self, mounts: &mut Vec<Mount>) -> Result<()> {
        let Start { engine, claims, name, run, request } = self;
        let mut plan = Plan::new(Origin { access: FileAccess::of(claims, &name.room), room_uid: run.room_uid.clone() });
        for (wanted, mount) in request.mounts.iter().zip(mounts.iter_mut()) {
            let Some(mut folder) = synced_folder(wanted)? else { continue };
            folder.covered = request.mounts.iter().filter_map(|other| below(&other.path, &wanted.path)).collect();
            let storage = match wanted.source {
                Some(container_mount::Source::RoomFolder(_)) => folder.authorize(claims).map(|()| None)?,
                _ => Some(project_storage::open(&engine.edge, claims, &name.room, &folder).await?),
            };
            mount.source = match folders::home(engine, &name.key()) {
                Some(home) => Source::WorkerFolder(plan.add(&home, storage, folder)),
                None => self.sidecar(&storage.as_ref().unwrap_or(&plan.room).access, &folder).await?,
            };
        }
        if let Some(ca) = &engine.options.gateway_ca {
            let unreadable =
                |error| failure(v1::ErrorReason::ContainerFailed, &format!("containers.gateway_ca: {error}"));
            let source = Source::File(std::fs::read(ca).map_err(unreadable)?);
            mounts.push(Mount { path: CA_PATH.into(), read_only: true, source });
        }
        folders::create(engine, &name.key(), &plan).await
    }

    async fn sidecar(self, access: &FileAccess, folder: &PlannedFolder) -> Result<Source> {
        let words = folder.read_only.then_some("--read-only").into_iter().chain(["--", &access.room, &folder.prefix]);
        let environment = self.native_variables(&access.token(&self.engine.edge).await?);
        Ok(Source::Sidecar { arguments: words.map(String::from).chain(folder.covered.clone()).collect(), environment })
    }
}

/// Returns the rest of a path that lies inside a folder.
fn below(path: &str, folder: &str) -> Option<String> {
    let rest: std::path::PathBuf = std::path::Path::new(path).strip_prefix(folder).ok()?.iter().collect();
    rest.to_str().filter(|rest| !rest.is_empty()).map(String::from)
}

/// Leaves out the pairs without a value.
fn texts(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    let present = pairs.iter().filter(|(_, value)| !value.is_empty());
    present.map(|(key, value)| (key.to_string(), value.to_string())).collect()
}
