//! Counts a session's reads and waiting requests against its participant's shares of memory.

use conclave_admission::Held;
use conclave_proto::v1::server_frame::Body;
use conclave_types::Sequence;

use super::Session;
use super::replies::ReadFuture;
use crate::api::handler::Admitted;
use crate::memory::ENTRY_BYTES;

impl Session {
    /// Makes the work of a frame of `bytes` hold its memory until it ends. Writes are counted in batches instead.
    pub(super) fn count_memory(&self, sequence: Sequence, work: Admitted<Body>, bytes: usize) -> Admitted<Body> {
        let bytes = ENTRY_BYTES + bytes;
        match work {
            // The session reads no further frame while this share has no room.
            Admitted::Read(read) => Admitted::Read(self.hold(read, self.requests.charge(bytes))),
            Admitted::Receive(receive) => {
                let share = self.ctx.shard.memory().connections.of(&self.ctx.claims);
                // The first attempt of a resent frame may have leased items.
                match if sequence <= self.at.sent { Ok(share.charge(bytes)) } else { share.take(bytes) } {
                    Ok(memory) => Admitted::Receive(self.hold(receive, memory)),
                    // As an error, the refusal would end the stream.
                    Err(fault) => Admitted::Done(Body::Status(fault.into())),
                }
            }
            Admitted::Write(..) | Admitted::Done(_) | Admitted::OutcomeUnknown => work,
        }
    }

    /// Also delays the start of the work until there is memory for output.
    fn hold(&self, work: ReadFuture, memory: Held) -> ReadFuture {
        let output = self.outbound.memory.clone();
        Box::pin(async move {
            let _memory = memory;
            output.wait_for_room(0).await;
            work.await
        })
    }
}
