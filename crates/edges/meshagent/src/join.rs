//! Checks a token, and makes its owner a participant of a room.

use std::sync::Arc;

use conclave_client::{ClientError, Session};
use conclave_edge::budget::Footprint;
use conclave_proto::v1::ErrorReason;
use tokio_util::sync::DropGuard;
use tonic::Code;
use uuid::Uuid;

use crate::aliases::{Admitted, admit, home_of};
use crate::connection::Connection;
use crate::outbox::{self, Unwritten};
use crate::{Shared, messaging, toolkits};

/// Number of random hexadecimal digits that tell the connections of one name apart.
const SUFFIX_DIGITS: usize = 12;
/// Maximum length of a token's name. A participant's name has at most 128 bytes, with `#` and the suffix.
const MAX_NAME_BYTES: usize = 127 - SUFFIX_DIGITS;
/// With its session and its tasks, a connection takes the memory of this many others.
const CONNECTION_WEIGHT: usize = 3;

/// A participant whose socket is not open yet.
pub struct Joined {
    pub connection: Arc<Connection>,
    pub unwritten: Unwritten,
    /// Counts the connection against the edge's limit.
    _permit: conclave_edge::budget::Held,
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
    home_of(room_name)?;
    let caller = shared.edge.authenticate(token).await?;
    let permit = shared.edge.acquire_wait_permit(&caller.project, &caller.name)?;
    let counted = Footprint::current().count_connection(&caller.project, &caller.name, CONNECTION_WEIGHT);
    counted.map_err(|holder| conclave_edge::refusal(conclave_proto::status::ApiError::connections_used(holder)))?;
    if caller.name.len() > MAX_NAME_BYTES {
        return Err(Refusal::Final(format!("the token's name must have at most {MAX_NAME_BYTES} bytes")));
    }
    let Admitted { caller, grants, room: native_name } = Box::pin(admit(caller, room_name)).await?;
    let client = caller.actor_with_scopes(&grants.session_scopes()).client()?;
    let room = format!("rooms/{native_name}");
    let session = Session::open(&client, &room).await?;
    let own_room = shared.edge.own_actor(&caller.project).room(&native_name);
    let active_room = shared.rooms.enter(own_room, session.room_uid(), &caller.name).await;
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
        footprint: Footprint::current(),
        outbox,
        window_turn: Default::default(),
        queues: Default::default(),
        messaging: Default::default(),
        sqlite: Default::default(),
        dataset: Default::default(),
        storage: Default::default(),
        toolkits: Default::default(),
    });
    messaging::start(&connection).await?;
    toolkits::start(&connection).await.map_err(|error| Refusal::Temporary(error.text))?;
    Ok(Joined { connection, unwritten, _permit: permit, _guard: guard })
}
