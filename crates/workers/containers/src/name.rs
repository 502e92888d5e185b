//! Names containers, and reads their labels. Both must survive upgrades, because containers do.

use conclave_backends::{Container, State};
use conclave_edge::{Edge, refusal};
use conclave_proto::resource::RoomPath;
use conclave_proto::v1::{self, container};
use conclave_runs::containers::RunContainer;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::Result;
use crate::error::invalid;

pub const PROJECT: &str = "tenant";
pub const ROOM: &str = "room";
pub const ID: &str = "container";
pub const RUN: &str = "run";
pub const SERVICE: &str = "service";
pub const CREATOR: &str = "creator";
pub const DISPLAY_NAME: &str = "display-name";
pub const IMAGE: &str = "requested-image";
pub const PRIVATE: &str = "private";
pub const SEALED: &str = "sealed";
pub const HOLDS_SECRETS: &str = "holds-secrets";
pub const ON_DEMAND: &str = "on-demand";
pub const ROOM_UID: &str = "room-uid";
/// The published ports, each as `PORT:ROOM_PORT` and a space.
pub const PORTS: &str = "ports";

const MAX_ID_BYTES: usize = 128;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Name {
    pub project: String,
    pub room: String,
    pub id: String,
}

impl Name {
    pub fn new(project: &str, parent: &str, id: &str) -> Result<Name> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if !(1..=MAX_ID_BYTES).contains(&id.len()) || !id.bytes().all(is_allowed) {
            return Err(invalid("id", "must be 1 to 128 characters of A-Z, a-z, 0-9, hyphen and underscore"));
        }
        Ok(Name { project: project.into(), room: room_of(parent)?, id: id.into() })
    }

    pub fn parse(project: &str, name: &str) -> Result<Name> {
        let malformed = || invalid("name", "must be rooms/{room}/containers/{container}");
        let (parent, id) = name.rsplit_once("/containers/").ok_or_else(malformed)?;
        Name::new(project, parent, id)
    }

    pub fn of(container: &Container) -> Name {
        Name {
            project: container.project.clone(),
            room: label(container, ROOM).into(),
            id: label(container, ID).into(),
        }
    }

    pub fn in_run<'a>(&'a self, edge: &'a Edge, run: &'a str) -> RunContainer<'a> {
        RunContainer { edge, project: &self.project, room: &self.room, run, id: &self.id }
    }

    /// Returns the container's id in the engine. No name in another room or project leads to the same id.
    pub fn key(&self) -> String {
        hex::encode(&Sha256::digest(format!("{}/{}/{}", self.project, self.room, self.id))[..16])
    }
}

pub fn room_of(parent: &str) -> Result<String> {
    Ok(parent.parse::<RoomPath>().map_err(refusal)?.room.to_string())
}

pub fn label<'a>(container: &'a Container, key: &str) -> &'a str {
    container.labels.get(key).map_or("", String::as_str)
}

/// False for the container of a service that a worker supervises.
pub fn is_started_by_user(container: &Container) -> bool {
    label(container, SERVICE).is_empty() || label(container, ON_DEMAND) == "true"
}

pub fn has_exited(container: &Container) -> bool {
    matches!(container.state, State::Exited { .. })
}

pub fn to_message(found: &Container) -> v1::Container {
    let text = |key| label(found, key).to_owned();
    let (state, exit_code, exit_time) = match found.state {
        State::Created => (container::State::Created, 0, None),
        State::Running => (container::State::Running, 0, None),
        State::Exited { code, time } => (container::State::Exited, code, Some(time.into())),
    };
    v1::Container {
        name: format!("rooms/{}/containers/{}", text(ROOM), text(ID)),
        id: text(ID),
        display_name: text(DISPLAY_NAME),
        image: text(IMAGE),
        state: state.into(),
        exit_code,
        creator: text(CREATOR),
        service: text(SERVICE),
        run: text(RUN),
        private: text(PRIVATE) == "true",
        create_time: Some(found.create_time.into()),
        exit_time,
        exit_reason: found.exit_reason.clone().unwrap_or_default(),
        ports: label(found, PORTS).split(' ').filter_map(parse_port).collect(),
    }
}

fn parse_port(text: &str) -> Option<v1::ContainerPort> {
    let (port, room_port) = text.split_once(':')?;
    Some(v1::ContainerPort { port: port.parse().ok()?, room_port: room_port.parse().ok()? })
}
