//! Handlers of `ParticipantService`.

use conclave_proto::v1;
use conclave_types::ParticipantName;

use super::context::Context;
use super::handler::{Admission, Admitted, Handler, Opening, StreamHandler, read};
use super::target::Room;
use crate::events::feed::Subject;
use crate::faults::Fault;

impl Handler for v1::AttachParticipantRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        let memory = ctx.shard.memory().connections.of(&ctx.claims);
        let attached = ctx.leading.presence.attach(&ctx.claims, ctx.room, &ctx.room_name, ctx.session(), self, &memory);
        attached.map(Admitted::Done)
    }
}

impl Handler for v1::DetachParticipantRequest {
    type Target = ParticipantName;

    async fn admit(self, ctx: &Context, _: ParticipantName) -> Admission<Self> {
        ctx.leading.presence.detach(&ctx.claims, ctx.room, &ctx.room_name, ctx.session(), self).map(Admitted::Done)
    }
}

impl Handler for v1::ListParticipantsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move { ctx.leading.presence.list(ctx.room, &ctx.room_name, &self) })
    }
}

impl StreamHandler for v1::WatchParticipantsRequest {
    type Target = Room;

    fn admit(self, _: &Context, _: Room, _: String) -> Result<Opening, Fault> {
        Ok(Opening::of(Subject::Participants, 0))
    }
}
