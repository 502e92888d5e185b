//! Checks a token, and makes its owner a participant of a room.

use std::sync::Arc;

use conclave_client::{Client, ClientError, Session};
use conclave_edge::Caller;
use conclave_proto::v1::{CreateRoomRequest, ErrorReason};
use conclave_types::RoomName;
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::DropGuard;
use tonic::Code;
use uuid::Uuid;

use crate::connection::Connection;
use crate::grants::Grants;
use crate::outbox::{self, Unwritten};
use crate::{Shared, messaging, toolkits};

/// Number of random hexadecimal digits that tell the connections of one name apart.
const SUFFIX_DIGITS: usize = 12;
/// Maximum length of a token's name. A participant's name has at most 128 bytes, with `#` and the suffix.
const MAX_NAME_BYTES: usize = 127 - SUFFIX_DIGITS;

/// A participant whose socket is not open yet.
pub struct Joined {
    pub connection: Arc<Connection>,
    pub unwritten: Unwritten,
    /// Counts the connection against the edge's limit.
    _permit: OwnedSemaphorePermit,
    /// Ends the connection's tasks if the client leaves during the handshake.
    _guard: DropGuard,
}

/// The reason why a client cannot join or stay.
pub enum Refusal {
    /// Another attempt would fail too.
    Final(String),
    Temporary(String),
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Refusal {
        let is_about_token = matches!(error.code, Code::Unauthenticated | Code::PermissionDenied);
        let is_unusable = error.code == Code::InvalidArgument && error.reason.is_none();
        if is_about_token || is_unusable || error.reason == Some(ErrorReason::RoomNotFound) {
            Refusal::Final(error.message)
        } else {
            Refusal::Temporary(error.message)
        }
    }
}

pub async fn join(shared: &Arc<Shared>, token: &str, room_name: &str, room_url: String) -> Result<Joined, Refusal> {
    room_name.parse::<RoomName>().map_err(|error| Refusal::Final(error.to_string()))?;
    let permit = shared.edge.acquire_wait_permit()?;
    let caller = shared.edge.authenticate(token).await?;
    let grants = Grants::new(caller.scopes.clone(), &caller.token_claims().unwrap_or_default());
    check(&caller, &grants, room_name)?;
    let client = caller.actor_with_scopes(&grants.session_scopes()).client()?;
    let room = format!("rooms/{room_name}");
    let session = open_session(&caller, &grants, &client, &room).await?;
    let own_room = shared.edge.own_actor(&caller.project).room(room_name);
    let active_room = shared.rooms.enter(own_room, session.room_uid()).await?;
    let closed = shared.edge.closing().child_token();
    let guard = closed.clone().drop_guard();
    let (outbox, unwritten) = outbox::channel();
    let connection = Arc::new(Connection {
        shared: shared.clone(),
        id: format!("{}#{}", caller.name, &Uuid::new_v4().simple().to_string()[..SUFFIX_DIGITS]),
        caller,
        grants,
        room,
        room_name: room_name.to_owned(),
        room_url,
        active_room,
        client,
        session,
        closed,
        outbox,
        window_turn: Default::default(),
        queues: Default::default(),
        messaging: Default::default(),
        toolkits: Default::default(),
    });
    messaging::start(&connection).await?;
    toolkits::start(&connection).await.map_err(|error| Refusal::Temporary(error.text))?;
    Ok(Joined { connection, unwritten, _permit: permit, _guard: guard })
}

fn check(caller: &Caller, grants: &Grants, room: &str) -> Result<(), Refusal> {
    // A token without a room grant covers every room for Conclave, but no room for MeshAgent.
    if !caller.covers(room) || (grants.is_meshagent_token && caller.room.is_none()) {
        return Err(Refusal::Final(format!("the token needs a room grant for {room}")));
    }
    if caller.name.len() > MAX_NAME_BYTES {
        return Err(Refusal::Final(format!("the token's name must have at most {MAX_NAME_BYTES} bytes")));
    }
    Ok(())
}

/// Opens a session. Creates a missing room, as MeshAgent's programs expect of a room that their token names.
async fn open_session(caller: &Caller, grants: &Grants, client: &Client, room: &str) -> Result<Session, ClientError> {
    let may_create = grants.is_meshagent_token || grants.has_scope("rooms.write");
    match Session::open(client, room).await {
        Err(error) if may_create && error.reason == Some(ErrorReason::RoomNotFound) => {}
        opened => return opened,
    }
    let request = CreateRoomRequest { name: room.to_owned(), ..Default::default() };
    match caller.actor_with_scopes(&["rooms.write"]).call(request).await {
        Err(error) if error.reason != Some(ErrorReason::RoomExists) => Err(error),
        _ => Session::open(client, room).await,
    }
}
