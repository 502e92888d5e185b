//! Collects what a service starts with. Tokens and secrets are fetched at each start.

use std::collections::{BTreeMap, BTreeSet};

use conclave_edge::Actor;
use conclave_proto::v1::container_mount::Source;
use conclave_proto::v1::{ContainerMount, RunContainerRequest, Service};
use conclave_records::Result;

use conclave_runs::services::change_identities;

use crate::keys;
use crate::records::{RoomServices, id_of};
use crate::secrets::Secrets;
use crate::spec::{CPU, Container, MEMORY, Mount, STOP_TIME, Spec, Storage, Token};
use crate::tokens::sign;

/// A variable with one of these names replaces the container's own token.
const TOKEN_VARIABLES: [&str; 2] = ["CONCLAVE_TOKEN", "MESHAGENT_TOKEN"];

/// Returns the token names under which a service can join.
pub fn identities(id: &str, spec: &Spec) -> BTreeSet<String> {
    let own = spec.container.iter().map(|_| id.to_owned());
    spec.tokens().map(|token| token.identity.clone()).chain(own).collect()
}

/// Prepares the room for the service. Returns the request for its container, if it has one.
pub async fn prepare(room: &RoomServices, service: &Service, spec: &Spec) -> Result<Option<RunContainerRequest>> {
    let id = &id_of(service);
    let Actor { edge, project, .. } = &room.actor;
    Box::pin(edge.require_effects()).await?;
    change_identities(edge, project, &room.room, &|all| all.extend(identities(id, spec))).await?;
    let Some(container) = &spec.container else { return Ok(None) };
    let secrets = Secrets::open(room, container).await?;
    let environment = Box::pin(environment(room, service, spec, container, &secrets)).await?;
    let token = match TOKEN_VARIABLES.iter().find_map(|name| environment.get(*name)) {
        Some(token) => token.clone(),
        None if container.template.as_deref() == Some("none") => String::new(),
        None => sign(room, service, &Token { identity: id.into(), role: None, api: None }).await?,
    };
    let host_name = if spec.is_on_demand() { String::new() } else { id.clone() };
    let logins = secrets.logins().await?;
    Ok(Some(RunContainerRequest {
        parent: room.path(),
        service: id.into(),
        host_name,
        on_demand: spec.is_on_demand(),
        environment,
        logins,
        token,
        ..outline(spec, container)
    }))
}

/// Returns the parts of the request that follow from the spec alone.
pub fn outline(spec: &Spec, container: &Container) -> RunContainerRequest {
    let variables =
        spec.environment().iter().map(|variable| (variable.name.clone(), variable.value.clone().unwrap_or_default()));
    RunContainerRequest {
        display_name: spec.metadata.name.clone(),
        image: container.image.clone().unwrap_or_default(),
        command: container.arguments().unwrap_or_default(),
        working_dir: container.working_dir.clone().unwrap_or_default(),
        environment: variables.collect(),
        mounts: container.storage.as_ref().map(mounts).unwrap_or_default(),
        writable_root: container.writable_root_fs == Some(true),
        private: container.private != Some(false),
        sealed: container.has_secrets_of_project(),
        holds_secrets: container.is_privileged(),
        memory_mib: spec.number(MEMORY),
        cpu_millis: spec.number(CPU),
        stop_seconds: spec.number(STOP_TIME),
        ..Default::default()
    }
}

async fn environment(
    room: &RoomServices,
    service: &Service,
    spec: &Spec,
    container: &Container,
    secrets: &Secrets<'_>,
) -> Result<BTreeMap<String, String>> {
    let mut environment = BTreeMap::new();
    // The first port `*`, or else the first port.
    if let Some((number, _)) = spec.ports().into_iter().min_by_key(|(_, port)| port.number().is_some()) {
        environment.extend(["PORT", "MESHAGENT_PORT"].map(|name| (name.to_owned(), number.to_string())));
    }
    for id in container.secrets.as_deref().unwrap_or_default() {
        environment.extend(secrets.of_project("container.secrets", id).await?);
    }
    if let Some(key) = &container.api_key {
        environment
            .insert("MESHAGENT_API_KEY".into(), Box::pin(keys::provision(&room.store, service, &key.name)).await?);
    }
    for variable in spec.environment() {
        let value = match (&variable.token, &variable.secret) {
            (Some(token), _) => sign(room, service, token).await?,
            (None, Some(secret)) => secrets.variable(secret).await?,
            (None, None) => variable.value.clone().unwrap_or_default(),
        };
        environment.insert(variable.name.clone(), value);
    }
    Ok(environment)
}

fn mounts(storage: &Storage) -> Vec<ContainerMount> {
    let subpath = |mount: &Mount| mount.subpath.clone().unwrap_or_default();
    let convert = |mount: &Mount, source: Option<Source>| ContainerMount {
        path: mount.path.clone(),
        read_only: mount.read_only.unwrap_or(mount.image.is_some() || mount.text.is_some()),
        image_folder: if mount.image.is_some() { subpath(mount) } else { String::new() },
        source,
    };
    let room = storage.room.iter().flatten().map(|mount| convert(mount, Some(Source::RoomFolder(subpath(mount)))));
    let source = |mount: &Mount| mount.image.clone().map(Source::Image).or(mount.text.clone().map(Source::FileText));
    let others = [&storage.images, &storage.empty_dirs, &storage.files].into_iter().flatten().flatten();
    let project = storage.project.iter().flatten().map(|mount| ContainerMount {
        read_only: mount.read_only != Some(false),
        ..convert(mount, Some(Source::ProjectFolder(subpath(mount))))
    });
    room.chain(project).chain(others.map(|mount| convert(mount, source(mount)))).collect()
}
