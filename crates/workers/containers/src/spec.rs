//! Turns a request into the description of a container: its labels, variables and mounts.

use std::collections::BTreeMap;

use conclave_auth::Claims;
use conclave_auth::api_key::project_uuid;
use conclave_backends::{ContainerSpec, Credential, Mount, Source};
use conclave_proto::v1::{self, container_mount};
use conclave_types::FilePath;
use prost::Message;

use crate::engine::Engine;
use crate::error::{at_most, failure, invalid, need};
use crate::folders::{self, Plan, PlannedFolder};
use crate::name::{self, Name};
use crate::tokens::FileAccess;
use crate::{Result, meshagent_room_name};

/// Kubernetes keeps variables and files in one object of at most 1 MiB.
const MAX_REQUEST_BYTES: usize = 512 << 10;
const MAX_MOUNTS: usize = 32;
pub const MAX_LABEL_BYTES: usize = 256;
const CA_PATH: &str = Source::GATEWAY_CA;
const SUBMISSION_PORT: u16 = 587;

/// A request to run a container, with its context.
#[derive(Clone, Copy)]
pub struct Start<'a> {
    pub engine: &'a Engine,
    pub claims: &'a Claims,
    pub name: &'a Name,
    pub run: &'a v1::Run,
    pub request: &'a v1::RunContainerRequest,
}

/// Checks the limits of a request. The back end checks the forms of its images, paths and variables.
pub fn check(request: &v1::RunContainerRequest) -> Result<()> {
    at_most("request", MAX_REQUEST_BYTES, request.encoded_len())?;
    at_most("mounts", MAX_MOUNTS, request.mounts.len())?;
    at_most("display_name", MAX_LABEL_BYTES, request.display_name.len())?;
    at_most("service", MAX_LABEL_BYTES, request.service.len())?;
    at_most("image", MAX_LABEL_BYTES, request.image.len())?;
    if request.image.is_empty() { Err(invalid("image", "is required, such as alpine:3")) } else { Ok(()) }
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
        ]);
        let mut environment = self.native_variables(&request.token);
        environment
            .extend(self.meshagent_variables(&meshagent_room_name(&engine.edge, &name.project, &name.room).await?));
        environment.extend(request.environment.clone());
        Ok(ContainerSpec {
            id: name.key(),
            project: name.project.clone(),
            labels,
            image: engine.options.image(&request.image),
            credentials: credentials(&request.logins),
            command: request.command.clone(),
            working_dir: Some(request.working_dir.clone()).filter(|folder| !folder.is_empty()),
            environment,
            mounts: self.mounts().await?,
            writable_root: request.writable_root,
        })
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
        let host = api.parse::<http::Uri>().unwrap_or_default().host().unwrap_or("localhost").to_owned();
        let (smtp_host, smtp_port) = self.engine.options.smtp.clone().unwrap_or((host, SUBMISSION_PORT));
        texts(&[
            ("MESHAGENT_API_URL", &api),
            ("MESHAGENT_ROOM_URL", &api.replacen("http", "ws", 1)),
            ("MESHAGENT_ROOM", room),
            ("MESHAGENT_PROJECT_ID", &project_uuid(&self.claims.project).to_string()),
            ("MESHAGENT_SESSION_ID", &self.run.id),
            ("MESHAGENT_TOKEN", &self.request.token),
            ("OPENAI_BASE_URL", &format!("{api}/openai/v1")),
            ("OPENAI_API_KEY", &self.request.token),
            ("ANTHROPIC_BASE_URL", &format!("{api}/anthropic")),
            ("ANTHROPIC_API_KEY", &self.request.token),
            ("SMTP_HOSTNAME", &smtp_host),
            ("SMTP_PORT", &smtp_port.to_string()),
            ("SSL_CERT_FILE", self.ca_path()),
            ("NODE_EXTRA_CA_CERTS", self.ca_path()),
        ])
    }

    async fn mounts(self) -> Result<Vec<Mount>> {
        let Start { engine, claims, name, run, request } = self;
        let mut plan =
            Plan { access: FileAccess::of(claims, &name.room), room_uid: run.room_uid.clone(), folders: Vec::new() };
        let mut mounts = Vec::new();
        for mount in &request.mounts {
            let source = match &mount.source {
                None => Source::Empty,
                Some(container_mount::Source::FileText(text)) => Source::File(text.clone().into_bytes()),
                Some(container_mount::Source::Image(image)) => {
                    Source::Image { image: engine.options.image(image), subpath: mount.image_folder.clone() }
                }
                Some(container_mount::Source::RoomFolder(folder)) => {
                    let prefix = prefix_of("mounts.room_folder", folder)?;
                    need(claims.may_read_file(&prefix), &format!("files.read={prefix}*"))?;
                    need(mount.read_only || claims.may_write_file(&prefix), &format!("files={prefix}*"))?;
                    let folder = PlannedFolder { prefix, read_only: mount.read_only };
                    match &engine.folders {
                        Some(parent) => Source::WorkerFolder(plan.add(&parent.join(name.key()), folder)),
                        None => self.sidecar(&folder, &plan.access.token(&engine.edge).await?),
                    }
                }
            };
            mounts.push(Mount { path: mount.path.clone(), read_only: mount.read_only, source });
        }
        if let Some(ca) = &engine.options.gateway_ca {
            let unreadable =
                |error| failure(v1::ErrorReason::ContainerFailed, &format!("containers.gateway_ca: {error}"));
            let source = Source::File(std::fs::read(ca).map_err(unreadable)?);
            mounts.push(Mount { path: CA_PATH.into(), read_only: true, source });
        }
        folders::create(engine, &name.key(), &plan).await?;
        Ok(mounts)
    }

    fn sidecar(self, folder: &PlannedFolder, token: &str) -> Source {
        let place = if folder.prefix.is_empty() { "/" } else { &folder.prefix };
        let arguments = |flag: Option<&str>| {
            let flags = flag.into_iter().chain(folder.read_only.then_some("--read-only"));
            let command = ["room", "files", "sync", "--for-container"].into_iter().chain(flags);
            command.chain(["--", &self.name.room, Source::SIDECAR_FOLDER, place]).map(String::from).collect()
        };
        Source::Sidecar {
            fill: arguments(None),
            follow: arguments(Some("--watch")),
            environment: self.native_variables(token),
        }
    }
}

/// Leaves out the pairs without a value.
fn texts(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    let present = pairs.iter().filter(|(_, value)| !value.is_empty());
    present.map(|(key, value)| (key.to_string(), value.to_string())).collect()
}
