//! Handlers of `MessagingService`.

mod list;

use conclave_proto::messages::encode_required_message;
use conclave_proto::v1;
use conclave_room::Outcome;
use conclave_room::operation::PostMessage;

use super::context::Context;
use super::handler::{Admission, Admitted, Handler, Opening, StreamHandler, write};
use super::target::Room;
use crate::events::ephemeral;
use crate::events::feed::Subject;
use crate::events::hub::Listener;
use crate::faults::Fault;
use crate::presence;

impl Handler for v1::PostMessageRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let message = encode_required_message(self.message.as_ref())?;
        let operation = PostMessage { room: ctx.room, sender: ctx.claims.participant.clone(), message };
        write(operation, |_, outcome| match outcome {
            Outcome::Posted { revision } => {
                Ok(v1::PostMessageResponse { revision: revision.0, lane: v1::Lane::Durable.into() })
            }
            other => Err(Self::fault(other)),
        })
    }
}

impl StreamHandler for v1::FollowMessagesRequest {
    type Target = Room;

    fn admit(self, _: &Context, _: Room, _: String) -> Result<Opening, Fault> {
        Ok(Opening::of(Subject::Messages, self.after_revision))
    }
}

impl Handler for v1::SendEphemeralRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        ephemeral::send(&ctx.leading, &ctx.claims, ctx.room, ctx.session(), self).map(Admitted::Done)
    }
}

impl StreamHandler for v1::ReceiveEphemeralRequest {
    type Target = Room;

    fn admit(self, ctx: &Context, _: Room, _: String) -> Result<Opening, Fault> {
        let opening = Opening::of(Subject::Ephemeral, 0);
        let Some(uid) = presence::uid("participant_uid", &self.participant_uid)? else { return Ok(opening) };
        let held = ctx.leading.presence.hold(ctx.room, uid, &ctx.claims.participant);
        let held = held.ok_or_else(|| Fault::participant_not_found(&self.participant_uid))?;
        Ok(Opening { listener: Listener::Participant(uid), held: Some(held), ..opening })
    }
}
