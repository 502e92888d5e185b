//! Defines the context of a subscription: the room that it reads, and the subscriber that receives the events.

use std::sync::Arc;

use conclave_admission::Flow;
use conclave_auth::Claims;
use conclave_room_wire::refusal::refused;
use conclave_types::{QueueName, Revision, RoomName, RoomUid};
use tokio::sync::Notify;

use crate::events::hub::{Channel, Listener, ListenerHandle, Payer};
use crate::faults::{self, Fault};
use crate::memory::MemoryShare;
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;
use crate::state::reads::{RoomOnLeader, check_revision_was_not_skipped};

/// The shard and room that a subscription reads, and the subscriber that receives its events.
#[derive(Clone)]
pub struct SubscriptionContext {
    pub shard: Arc<Shard>,
    pub leading: Arc<LeaderState>,
    pub claims: Arc<Claims>,
    pub room: RoomUid,
    pub room_name: RoomName,
    pub listener: Listener,
}

impl SubscriptionContext {
    /// Checks that the room exists and has reached revision `after`. First confirms with a read barrier that this
    /// replica is still the leader, because a deposed leader may not know the newest revisions.
    pub(super) async fn check_room_has_reached_revision(&self, after: Revision) -> Result<(), Fault> {
        self.shard.read_barrier().await?;
        let revision = self.revision()?;
        if after > revision { Err(Fault::cursor_ahead(after.0, revision.0)) } else { Ok(()) }
    }

    /// Checks that `after` is 0, or a revision from the history of this room.
    pub(super) async fn check_room_had_revision(&self, after: Revision) -> Result<(), Fault> {
        self.check_room_has_reached_revision(after).await?;
        check_revision_was_not_skipped(self.room_on_leader(), after)
    }

    /// Returns the room's revision, or an error if the room was deleted.
    pub(super) fn revision(&self) -> Result<Revision, Fault> {
        let revision = conclave_room::read::revision(&self.shard.tables(), self.shard.id(), self.room);
        revision.map_err(crate::shard::broken)?.ok_or_else(|| faults::room_not_found(&self.room_name))
    }

    pub(super) fn check_queue_exists(&self, queue: &QueueName) -> Result<(), Fault> {
        let found = conclave_room::read::queue(&self.shard.tables(), self.shard.id(), self.room, queue);
        match found.map_err(crate::shard::broken)? {
            Some(_) => Ok(()),
            None => Err(refused(conclave_room::Refusal::QueueNotFound)),
        }
    }

    pub(super) fn room_on_leader(&self) -> RoomOnLeader<'_> {
        RoomOnLeader { shard: &self.shard, leading: &self.leading, room: self.room, room_name: &self.room_name }
    }

    pub(super) fn join(&self, channel: Channel, wake: &Arc<Notify>) -> ListenerHandle {
        let listening = self.leading.hub.join(self.room, channel, self.listener, wake.clone());
        let flow = Flow { host: None, project: self.claims.project.clone(), room: Some(self.room_name.clone()) };
        listening.charge_to(Payer { admission: self.shard.admission().clone(), flow });
        listening.count_events_in(|| self.shard.memory().recent_events.of_room(&self.claims.project, &self.room_name));
        listening
    }

    /// Returns the subscriber's share of the memory for data that waits for its stream.
    pub fn read_ahead(&self) -> MemoryShare {
        self.shard.memory().read_ahead.of(&self.claims)
    }

    /// True if `session` is the subscriber's own session.
    pub(super) fn is_session_of_subscriber(&self, session: Option<conclave_types::SessionId>) -> bool {
        session.is_some_and(|session| self.listener == Listener::Session(session))
    }

    pub(super) fn room_not_found(&self) -> Fault {
        faults::room_not_found(&self.room_name)
    }
}
