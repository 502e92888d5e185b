//! Finds the room that a MeshAgent name stands for.
//!
//! Each name has a *home*: the room whose native name is [`label_of`] the name, and which the name's tokens cover.
//!
//! - A room whose MeshAgent name is not its native name has the annotation [`NAME_ANNOTATION`].
//! - A renamed room is away from its name's home, so an [`Alias`] in the project's system room points to it. The alias
//!   counts only while the annotation agrees, so changing the annotation is the one step that renames a room.
//! - A room's first name stays taken. Over gRPC, the tokens of another room with that name would open this room.

mod admit;
mod change;

use conclave_auth::free_names::label_of;
pub use conclave_auth::tether::DISABLED_ANNOTATION;
use conclave_client::ClientError;
use conclave_edge::{Actor, Stored, last_path_segment};
use conclave_proto::v1::{ErrorReason, GetRoomRequest, ListTrashRequest, Room, TrashFilter, TrashKind};
use serde::{Deserialize, Serialize};
use tonic::Status;

use crate::error::quoted;
use crate::records::Records;
pub use admit::{Admitted, admit, admit_to_existing};

pub const NAME_ANNOTATION: &str = "meshagent.name";

/// The rooms of one project, by their MeshAgent names. The actor must have all permissions.
pub struct Directory(pub Actor);

/// The record under [`alias_key`].
#[derive(Serialize, Deserialize)]
struct Alias {
    room: String,
    uid: String,
}

impl Directory {
    /// Returns the room that has this name now.
    pub async fn find(&self, name: &str) -> Result<Option<Room>, ClientError> {
        let home = home_of(name)?;
        if let Some(room) = self.get(&home).await? {
            return Ok(room.annotations.get(NAME_ANNOTATION).is_none_or(|current| current == name).then_some(room));
        }
        let Some(alias) = self.alias(&home).await? else { return Ok(None) };
        Ok(self.target(&alias.value).await?.filter(|room| name_of(room) == name))
    }

    /// Returns the room whose [`id_of`] is `id`.
    pub async fn find_by_id(&self, id: &str) -> Result<Option<Room>, ClientError> {
        let Some((room, uid)) = split_id(id) else { return Ok(None) };
        self.target(&Alias { room: room.to_owned(), uid: uid.to_owned() }).await
    }

    /// True if the trash holds a room with the native name in this id. It may be the room with this id.
    pub async fn may_return(&self, id: &str) -> Result<bool, ClientError> {
        let Some((room, _)) = split_id(id) else { return Ok(false) };
        let filter = Some(TrashFilter { kind: TrashKind::Room.into(), ..Default::default() });
        let request = ListTrashRequest { parent: format!("rooms/{room}"), filter, page_size: 1, ..Default::default() };
        match Box::pin(self.0.call(request)).await {
            Err(error) if error.reason == Some(ErrorReason::NotYetAvailable) => Ok(false),
            listed => listed.map(|page| !page.entries.is_empty() || !page.next_page_token.is_empty()),
        }
    }

    async fn target(&self, alias: &Alias) -> Result<Option<Room>, ClientError> {
        Ok(self.get(&alias.room).await?.filter(|room| room.uid == alias.uid))
    }

    async fn get(&self, native_name: &str) -> Result<Option<Room>, ClientError> {
        let request = GetRoomRequest { name: format!("rooms/{native_name}"), ..Default::default() };
        match Box::pin(self.0.call(request)).await {
            Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => Ok(None),
            found => Ok(found?.room),
        }
    }

    async fn alias(&self, home: &str) -> Result<Option<Stored<Alias>>, ClientError> {
        self.records().get(&alias_key(home)).await
    }

    fn records(&self) -> Records {
        Records::of(&self.0.edge, &self.0.project)
    }
}

/// Returns the native name of a name's home.
pub fn home_of(name: &str) -> Result<String, ClientError> {
    label_of(name).map_err(|error| Status::invalid_argument(format!("a room's name {}", error.rule)).into())
}

/// Returns a room's MeshAgent name.
pub fn name_of(room: &Room) -> String {
    room.annotations.get(NAME_ANNOTATION).cloned().unwrap_or_else(|| last_path_segment(&room.name))
}

/// Returns the MeshAgent id for a room's resource name and uid. It survives a renaming, and is never used again.
pub fn id_of(room: &str, uid: &str) -> String {
    format!("{}.{uid}", last_path_segment(room))
}

/// Returns the native name and the uid in a room's id.
pub fn split_id(id: &str) -> Option<(&str, &str)> {
    // Like a project's id, the name of a user's room is a DNS label. The name of a system room is not.
    id.split_once('.').filter(|(room, _)| room.parse::<conclave_types::ProjectId>().is_ok())
}

pub fn not_found(name: &str) -> ClientError {
    let error = ClientError::from(Status::not_found(format!("the room {} was not found", quoted(name))));
    ClientError { reason: Some(ErrorReason::RoomNotFound), ..error }
}

fn alias_key(home: &str) -> String {
    format!("aliases/{home}")
}
