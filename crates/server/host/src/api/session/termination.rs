//! Watches for the events that make the host end a session stream: leadership is lost, the session is resumed on a
//! newer stream, or the room is deleted.

use std::sync::Arc;

use conclave_room::Refusal;
use conclave_room_wire::refusal::refused;
use conclave_types::RoomName;
use tokio::sync::watch;

use super::attach::Attachment;
use crate::api::context::Context;
use crate::faults::{self, Fault};
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;
use crate::shard::streams::SessionStreamEndReason;

pub struct Termination {
    shard: Arc<Shard>,
    leading: Arc<LeaderState>,
    room_name: RoomName,
    ended: watch::Receiver<Option<SessionStreamEndReason>>,
}

impl Termination {
    pub fn begin(ctx: &Context, at: &Attachment) -> Termination {
        let Context { shard, leading, room_name, .. } = ctx.clone();
        let ended = leading.streams.join(at.session, at.room, at.attachment);
        Termination { shard, leading, room_name, ended }
    }

    /// Waits until the stream must end and returns the reason.
    pub async fn over(&mut self) -> Fault {
        tokio::select! {
            biased;
            () = self.leading.ended.cancelled() => return self.shard.not_leader_error(),
            _ = self.ended.changed() => {}
        }
        let reason = *self.ended.borrow();
        match reason {
            Some(SessionStreamEndReason::RoomDeleted) => faults::room_not_found(&self.room_name),
            _ => self.fenced_error(),
        }
    }

    /// Returns the error for a stream that a later resume has fenced. If nobody waits for that resume, the error makes
    /// the gateway resume the session again. The state machine refuses that if a newer stream has sent a write.
    pub fn fenced_error(&self) -> Fault {
        match *self.ended.borrow() {
            Some(SessionStreamEndReason::FencedByAbandonedResume) => Fault::no_leader(),
            _ => refused(Refusal::Superseded),
        }
    }

    /// Runs `work` to completion. If the stream must end first, drops `work` and returns the reason.
    pub async fn unless_terminated<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Fault> {
        tokio::select! {
            biased;
            fault = self.over() => Err(fault),
            done = work => Ok(done),
        }
    }
}
