//! Lets a caller into the room that a name stands for.

use conclave_client::ClientError;
use conclave_edge::{Caller, last_path_segment};
use conclave_proto::v1::Room;
use tonic::{Code, Status};

use super::{DISABLED_ANNOTATION, Directory, home_of, not_found};
use crate::grants::Grants;

/// A caller that may use a room.
pub struct Admitted {
    /// Acts in `room`, also if its token holds an alias.
    pub caller: Caller,
    pub grants: Grants,
    /// The room's native name, without `rooms/`.
    pub room: String,
}

/// Checks the caller's room grant. Creates a missing room, as MeshAgent's programs expect of a room that their token
/// names.
pub async fn admit(caller: Caller, name: &str) -> Result<Admitted, ClientError> {
    enter(caller, name, Missing::Create).await
}

/// Like [`admit`], for a request that stores nothing in the room, and so must not undo its deletion.
pub async fn admit_to_existing(caller: Caller, name: &str) -> Result<Admitted, ClientError> {
    enter(caller, name, Missing::Refuse).await
}

/// The treatment of a room that does not exist.
#[derive(PartialEq)]
enum Missing {
    Create,
    Refuse,
}

async fn enter(caller: Caller, name: &str, missing: Missing) -> Result<Admitted, ClientError> {
    let grants = Grants::new(caller.scopes.clone(), &caller.token_claims().unwrap_or_default());
    let denied = || ClientError::from(Status::permission_denied(format!("the token needs a room grant for {name}")));
    let covers_name = caller.covers(&home_of(name)?);
    // A token without a room grant covers every room for Conclave, but no room for MeshAgent.
    let lacks_grant = grants.is_meshagent_token && (caller.room.is_none() || !covers_name);
    if lacks_grant || !caller.is_member() {
        return Err(denied());
    }
    let directory = Directory(caller.owner_as(&caller.name));
    let may_create = missing == Missing::Create && (grants.is_meshagent_token || grants.has_scope("rooms.write"));
    let found = match directory.find(name).await? {
        // A pattern covers native names only, because an alias can lead to any room.
        Some(room) if (covers_name && caller.room.is_some()) || caller.covers(&last_path_segment(&room.name)) => room,
        None if covers_name && may_create => Box::pin(create(&directory, name)).await?,
        None if covers_name => return Err(not_found(name)),
        _ => return Err(denied()),
    };
    if found.annotations.contains_key(DISABLED_ANNOTATION) {
        return Err(Status::permission_denied("the room is disabled: enable it to connect").into());
    }
    let room = last_path_segment(&found.name);
    let caller = if caller.covers(&room) { caller } else { caller.moved_to(&room) };
    Ok(Admitted { caller, grants, room })
}

async fn create(directory: &Directory, name: &str) -> Result<Room, ClientError> {
    match directory.create(name, Default::default()).await {
        Err(taken) if taken.code == Code::AlreadyExists => {
            directory.find(name).await?.ok_or_else(|| ClientError { message: taken.message, ..not_found(name) })
        }
        created => created,
    }
}
