//! Collects what a service starts with. Tokens and secrets are fetched at each start, and are never stored.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use conclave_edge::{Actor, Room};
use conclave_proto::v1::container_mount::Source;
use conclave_proto::v1::{ContainerMount, ErrorReason, GetSecretRequest, RegistryLogin, RunContainerRequest, Service};
use conclave_records::Result;
use conclave_records::fields::invalid;
use conclave_runs::services::change_identities;
use serde::Deserialize;

use crate::records::{RoomServices, id_of};
use crate::spec::{Container, Mount, Secret, Spec, Storage, Token};
use crate::tokens::sign;

/// A variable with one of these names replaces the container's own token.
const TOKEN_VARIABLES: [&str; 2] = ["CONCLAVE_TOKEN", "MESHAGENT_TOKEN"];
/// Starts the line that MeshAgent's edge puts before the value of a participant's secret.
const LABEL_PREFIX: &[u8] = b"meshagent-secret ";

/// A secret of the project, as MeshAgent's edge stores it.
#[derive(Deserialize)]
struct ProjectSecret {
    data: BTreeMap<String, String>,
}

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
    let environment = Box::pin(environment(room, service, spec, container)).await?;
    let token = match TOKEN_VARIABLES.iter().find_map(|name| environment.get(*name)) {
        Some(token) => token.clone(),
        None if container.template.as_deref() == Some("none") => String::new(),
        None => sign(room, service, &Token { identity: id.into(), role: None, api: None }).await?,
    };
    let mut logins = Vec::new();
    if let Some(id) = &container.pull_secret {
        let mut data = project_secret(room, "container.pull_secret", id).await?;
        let mut field = |name: &str| data.remove(name).unwrap_or_default();
        logins.push(RegistryLogin {
            registry: field("server"),
            username: field("username"),
            password: field("password"),
        });
    }
    Ok(Some(RunContainerRequest {
        parent: room.path(),
        display_name: spec.metadata.name.clone(),
        image: container.image.clone().unwrap_or_default(),
        command: container.arguments().unwrap_or_default(),
        working_dir: container.working_dir.clone().unwrap_or_default(),
        environment,
        mounts: container.storage.as_ref().map(mounts).unwrap_or_default(),
        logins,
        token,
        writable_root: container.writable_root_fs == Some(true),
        private: container.private != Some(false),
        service: id.into(),
        ..Default::default()
    }))
}

async fn environment(
    room: &RoomServices,
    service: &Service,
    spec: &Spec,
    container: &Container,
) -> Result<BTreeMap<String, String>> {
    let mut environment = BTreeMap::new();
    // The first port `*`, or else the first port.
    if let Some((number, _)) = spec.ports().into_iter().min_by_key(|(_, port)| port.number().is_some()) {
        environment.extend(["PORT", "MESHAGENT_PORT"].map(|name| (name.to_owned(), number.to_string())));
    }
    for id in container.secrets.as_deref().unwrap_or_default() {
        environment.extend(project_secret(room, "container.secrets", id).await?);
    }
    for variable in spec.environment() {
        let value = match (&variable.token, &variable.secret) {
            (Some(token), _) => sign(room, service, token).await?,
            (None, Some(secret)) => room_secret(room, secret).await?,
            (None, None) => variable.value.clone().unwrap_or_default(),
        };
        environment.insert(variable.name.clone(), value);
    }
    Ok(environment)
}

async fn room_secret(room: &RoomServices, Secret { identity, id }: &Secret) -> Result<String> {
    const FIELD: &str = "container.environment";
    let name = identity.as_ref().map_or_else(|| id.clone(), |owner| format!("meshagent/{owner}//{id}"));
    let stored = read_secret(&room.actor.room(&room.room), FIELD, &name).await?;
    let label_end = stored.iter().position(|byte| *byte == b'\n').filter(|_| stored.starts_with(LABEL_PREFIX));
    let value = stored[label_end.map_or(0, |end| end + 1)..].to_vec();
    String::from_utf8(value).map_err(|_| invalid(FIELD, &format!("names the secret {name:.200}, which is not text")))
}

async fn project_secret(room: &RoomServices, field: &str, id: &str) -> Result<BTreeMap<String, String>> {
    let records = room.actor.edge.project_room(&room.actor.project, "meshagent");
    let stored = read_secret(&records, field, &format!("project/{id}")).await?;
    let secret = serde_json::from_slice::<ProjectSecret>(&stored);
    Ok(secret.map_err(|_| invalid(field, "names a secret that cannot be read: create it again"))?.data)
}

async fn read_secret(room: &Room, field: &str, name: &str) -> Result<Bytes> {
    match Box::pin(room.call(GetSecretRequest { name: format!("{}/secrets/{name}", room.path()) })).await {
        Err(error) if error.reason == Some(ErrorReason::SecretNotFound) => {
            Err(invalid(field, &format!("names the secret {name:.200}, which does not exist: create it")))
        }
        found => Ok(found?.value),
    }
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
    room.chain(others.map(|mount| convert(mount, source(mount)))).collect()
}
