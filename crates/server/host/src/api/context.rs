//! The caller and the room of a request.

use std::sync::Arc;

use conclave_auth::{Claims, RootKey};
use conclave_telemetry::trace;
use conclave_types::{Revision, RoomName, RoomUid, Sequence, SessionId};

use crate::events::feed::SubscriptionContext;
use crate::events::hub::Listener;
use crate::faults::{self, Fault};
use crate::scope;
use crate::serving::Serving;
use crate::shard::leadership::LeaderState;
use crate::shard::tables::SnapshotTables;
use crate::shard::{NamedRoom, Shard, broken};
use crate::state::reads::RoomOnLeader;

/// Context of one request: the caller's claims, the room, and the room's shard, which this host leads.
#[derive(Clone)]
pub struct Context {
    pub shard: Arc<Shard>,
    pub leading: Arc<LeaderState>,
    pub claims: Arc<Claims>,
    pub room: RoomUid,
    pub room_name: RoomName,
    /// Encrypts secrets and signs room keys.
    pub root_key: RootKey,
    /// The session frame that carries the request; `None` for a unary call.
    pub frame: Option<Frame>,
}

/// The session frame that carries a request.
#[derive(Debug, Clone, Copy)]
pub struct Frame {
    pub session: SessionId,
    pub sequence: Sequence,
    /// True if the frame is a retry: an earlier stream of the session already sent it.
    pub is_repeated: bool,
}

impl Context {
    /// Looks up a room. Fails if the claims do not grant access to the room, or if another host leads the room's shard.
    pub async fn locate(serving: &Serving, claims: Arc<Claims>, room_name: RoomName) -> Result<Context, Fault> {
        scope::check_room_access(&claims, &room_name)?;
        trace::record_room_on_span(&tracing::Span::current(), room_name.as_str());
        let (shard, slot) = serving.shard_of(&claims, &room_name)?;
        let leading = shard.leading()?;
        let NamedRoom { uid: room, lives } = shard.find_room(slot, &claims.project, &room_name).await?;
        scope::check_room_life(&claims, &room_name, lives.as_deref())?;
        Ok(Context { shard, leading, claims, room, room_name, root_key: serving.root_key()?, frame: None })
    }

    /// Returns a snapshot that has every write acknowledged before this call, and the room's revision in the snapshot.
    /// Fails if the room was deleted.
    pub async fn linearizable_snapshot(&self) -> Result<(SnapshotTables, Revision), Fault> {
        self.shard.read_barrier().await?;
        let tables = self.shard.snapshot_tables();
        let revision = conclave_room::read::revision(&tables, self.shard.id(), self.room).map_err(broken)?;
        Ok((tables, revision.ok_or_else(|| faults::room_not_found(&self.room_name))?))
    }

    pub fn session(&self) -> Option<SessionId> {
        self.frame.map(|frame| frame.session)
    }

    /// Returns the name of the session's participant, or the name in the token if the session has no participant.
    pub fn participant_name(&self, session: SessionId) -> String {
        let attached = self.leading.presence.name_of_session(self.room, session);
        attached.as_ref().unwrap_or(&self.claims.participant).to_string()
    }

    /// Returns an error if `named` is not this context's room.
    pub fn check_is_same_room(&self, named: &RoomName) -> Result<(), Fault> {
        if *named == self.room_name { Ok(()) } else { Err(Fault::other_room()) }
    }

    pub fn room_on_leader(&self) -> RoomOnLeader<'_> {
        RoomOnLeader { shard: &self.shard, leading: &self.leading, room: self.room, room_name: &self.room_name }
    }

    pub fn feed_context(&self, listener: Listener) -> SubscriptionContext {
        let Context { shard, leading, claims, room, room_name, .. } = self.clone();
        SubscriptionContext { shard, leading, claims, room, room_name, listener }
    }
}
