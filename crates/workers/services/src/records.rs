//! Defines the entries of a project's system room `services`. They must survive upgrades.
//!
//! ```text
//! rooms/{room}/services/{id}  Service; the room is `-` for a service of the project
//! instances/{room}/{id}       Instance, from the start of a run until the service has stopped
//! requests/{container}        see `conclave_records::requests`
//! used                        exists once the project has had a service
//! ```

use conclave_edge::{Actor, Edge, last_path_segment};
use conclave_proto::v1::{ListRunsRequest, Run, Service, ServiceStatus};
use conclave_records::{ALL_ROOMS, Collection, Result, Store, Versioned};
use conclave_types::limits::MAX_PAGE_SIZE;
use prost::Message;

pub static SERVICES: Collection =
    Collection { segment: "services", purpose: "services", noun: "service", limit: 200_000 };
pub const USED: &str = "used";

/// One service in one room.
#[derive(Clone, PartialEq, Message)]
pub struct Instance {
    #[prost(string, tag = "1")]
    pub id: String,
    /// The run and the service's etag. Empty if the service must stop.
    #[prost(string, tag = "2")]
    pub goal: String,
    /// Only the jobs with this id may advance the instance.
    #[prost(string, tag = "3")]
    pub chain: String,
    #[prost(message, required, tag = "4")]
    pub status: ServiceStatus,
    /// Number of failures in a row.
    #[prost(uint32, tag = "5")]
    pub failures: u32,
    /// True if a container other than that of `status` may exist.
    #[prost(bool, tag = "6")]
    pub had_container: bool,
    /// True if the instance follows a restart or a change of the spec.
    #[prost(bool, tag = "7")]
    pub is_replacement: bool,
    /// See [`crate::update::exposure`].
    #[prost(string, tag = "8")]
    pub exposure: String,
    /// The latest containers that were replaced, and may still be finishing their requests.
    #[prost(string, repeated, tag = "9")]
    pub retired: Vec<String>,
}

/// The services of one room, or those of the project if `room` is `-`.
pub struct RoomServices {
    pub store: Store<Service>,
    /// Acts in all ordinary rooms of the project.
    pub actor: Actor,
    pub room: String,
}

impl RoomServices {
    pub fn open(edge: &Edge, project: &str, room: &str) -> RoomServices {
        RoomServices { store: Store::open(edge, project, &SERVICES), actor: edge.own_actor(project), room: room.into() }
    }

    pub fn path(&self) -> String {
        format!("rooms/{}", self.room)
    }

    pub fn instance_key(&self, id: &str) -> String {
        format!("instances/{}/{id}", self.room)
    }

    pub async fn instance(&self, id: &str) -> Result<Option<Versioned<Instance>>> {
        self.store.read(&self.instance_key(id)).await
    }

    pub async fn instances(&self) -> Result<Vec<Instance>> {
        self.read_all(self.instance_key("")).await
    }

    /// Returns the room's service with this id, or else the project's.
    pub async fn service(&self, id: &str) -> Result<Option<Service>> {
        for room in [self.room.as_str(), ALL_ROOMS] {
            if let Some(found) = self.store.get(&name(room, id)).await? {
                return Ok(Some(found.value));
            }
        }
        Ok(None)
    }

    pub async fn own(&self) -> Result<Vec<Service>> {
        self.read_all(name(&self.room, "")).await
    }

    /// Returns the room's own services, and then those of the project that have other ids.
    pub async fn all(&self) -> Result<Vec<Service>> {
        let (own, mut shared) = tokio::try_join!(self.own(), self.read_all::<Service>(name(ALL_ROOMS, "")))?;
        shared.retain(|shared| own.iter().all(|own| id_of(own) != id_of(shared)));
        Ok([own, shared].concat())
    }

    pub async fn active_run(&self) -> Result<Option<Run>> {
        let request = ListRunsRequest { parent: self.path(), active: true, ..Default::default() };
        Ok(Box::pin(self.actor.call(request)).await?.runs.pop())
    }

    async fn read_all<M: Message + Default>(&self, prefix: String) -> Result<Vec<M>> {
        let mut all = Vec::new();
        let mut page_token = String::new();
        loop {
            let (page, next_token) = self.store.read_page::<M>(prefix.clone(), MAX_PAGE_SIZE, page_token).await?;
            all.extend(page);
            if next_token.is_empty() {
                return Ok(all);
            }
            page_token = next_token;
        }
    }
}

pub fn name(room: &str, id: &str) -> String {
    format!("rooms/{room}/services/{id}")
}

pub fn id_of(service: &Service) -> String {
    last_path_segment(&service.name)
}

/// False for a service that a deleted room of the same name has left behind.
pub fn serves(service: &Service, room_uid: &str) -> bool {
    service.room_uid.is_empty() || service.room_uid == room_uid
}
