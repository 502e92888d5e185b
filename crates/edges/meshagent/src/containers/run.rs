//! The tool `run`, and the forms of mounts and logins.

use std::collections::BTreeMap;

use conclave_proto::v1::container_mount::Source;
use conclave_proto::v1::{ContainerMount, ContainerPort, RegistryLogin, RunContainerRequest};
use serde::Deserialize;
use serde_json::json;

use super::{actor, require_image};
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result, quoted};
use crate::room_call;

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Arguments {
    image: String,
    command: String,
    working_dir: String,
    name: String,
    env: Vec<Variable>,
    ports: Vec<Port>,
    credentials: Vec<Login>,
    mount_path: Option<String>,
    mount_subpath: String,
    mounts: Mounts,
    role: Option<String>,
    participant_name: Option<String>,
    writable_root_fs: bool,
    private: Option<bool>,
}

#[derive(Deserialize)]
struct Port {
    container_port: u32,
    host_port: u32,
}

#[derive(Deserialize)]
struct Variable {
    key: String,
    value: String,
}

#[derive(Deserialize)]
pub struct Login {
    registry: Option<String>,
    username: String,
    password: String,
}

/// Lists of mounts by their kind, such as `room`.
pub type Mounts = BTreeMap<String, Option<Vec<Mount>>>;

#[derive(Deserialize)]
pub struct Mount {
    pub path: String,
    pub subpath: Option<String>,
    read_only: Option<bool>,
    image: Option<String>,
    text: Option<String>,
}

pub async fn run(connection: &Connection, arguments: Arguments) -> Result<Content> {
    require_image(connection, "run", &arguments.image)?;
    let token = token(connection, &arguments).await?;
    let source = Some(Source::RoomFolder(arguments.mount_subpath));
    let mut mounts =
        Vec::from_iter(arguments.mount_path.map(|path| ContainerMount { path, source, ..Default::default() }));
    for (kind, list) in arguments.mounts {
        for mount in list.unwrap_or_default() {
            mounts.push(convert(connection, &kind, mount)?);
        }
    }
    let request = RunContainerRequest {
        parent: connection.room.clone(),
        display_name: arguments.name,
        image: arguments.image,
        command: shlex::split(&arguments.command)
            .ok_or_else(|| Error::invalid("command has an open quote: close it"))?,
        working_dir: arguments.working_dir,
        ports: arguments
            .ports
            .iter()
            .map(|pair| ContainerPort { port: pair.container_port, room_port: pair.host_port })
            .collect(),
        environment: arguments.env.into_iter().map(|Variable { key, value }| (key, value)).collect(),
        mounts,
        logins: logins(arguments.credentials),
        token,
        writable_root: arguments.writable_root_fs,
        // A further program could read the caller's token.
        private: arguments.private.unwrap_or(true),
        ..Default::default()
    };
    let started = actor(connection).client()?.call(request).await?;
    Ok(Content::json(json!({"container_id": started.container.unwrap_or_default().id})))
}

pub fn logins(logins: Vec<Login>) -> Vec<RegistryLogin> {
    let convert = |Login { registry, username, password }| RegistryLogin {
        registry: registry.unwrap_or_default(),
        username,
        password,
    };
    logins.into_iter().map(convert).collect()
}

/// Returns a token that ends with the caller's. A key cannot be passed on in this way, so its container gets none.
async fn token(connection: &Connection, arguments: &Arguments) -> Result<String> {
    let caller = &connection.caller;
    if caller.token_claims().is_none() {
        return Ok(String::new());
    }
    let mut claims =
        room_call::claims_for(connection, arguments.participant_name.as_ref().unwrap_or(&caller.name), None)?;
    if let Some(role) = arguments.role.as_ref().filter(|role| **role == caller.role || *role == "tool") {
        let grants = claims["grants"].as_array_mut().into_iter().flatten();
        grants.filter(|grant| grant["name"] == "role").for_each(|grant| grant["scope"] = json!(role));
    }
    room_call::sign(connection, &claims).await
}

fn convert(connection: &Connection, kind: &str, mount: Mount) -> Result<ContainerMount> {
    let subpath = mount.subpath.unwrap_or_default();
    let source = match kind {
        "room" => Some(Source::RoomFolder(subpath.clone())),
        "project" => Some(Source::ProjectFolder(subpath.clone())),
        "files" => Some(Source::FileText(mount.text.unwrap_or_default())),
        "images" => {
            let image = mount.image.unwrap_or_default();
            require_image(connection, "run", &image)?;
            Some(Source::Image(image))
        }
        "empty_dirs" => None,
        _ => {
            return Err(Error::invalid(format!(
                "mounts has {}: use room, project, files, images or empty_dirs",
                quoted(kind)
            )));
        }
    };
    let read_only = mount.read_only.unwrap_or(matches!(kind, "files" | "images" | "project"));
    Ok(ContainerMount { path: mount.path, read_only, source, image_folder: subpath })
}
