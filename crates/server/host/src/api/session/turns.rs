//! Reads a session's frames in batches, each of which waits for its turn.

use conclave_admission::{LARGE_BYTES, Tenancy};
use conclave_proto::received::ReceivedFrame;
use conclave_types::Sequence;
use conclave_types::limits::MAX_BATCH_BYTES;
use futures::{FutureExt, StreamExt};

use super::replies::Answer;
use super::{End, Inbound, MAX_UNANSWERED, Session};
use crate::api::turns::prompt_sequence;
use crate::faults::{self, Fault};

/// Maximum number of write requests (durable frames) proposed as one batch.
const GATHER_FRAMES: usize = 64;

impl Session {
    /// Adds a frame to the batch, and returns it. If the batch must wait, holds the frame instead.
    pub(super) fn hold_unless_admitted(&mut self, frame: ReceivedFrame) -> Option<ReceivedFrame> {
        self.tickets.add(frame.bytes, prompt_sequence(&frame));
        if !self.tickets.has_turn() {
            self.tickets.enter();
        }
        if !self.tickets.is_waiting() {
            return Some(frame);
        }
        self.held = Some(frame);
        None
    }

    /// Handles an admitted frame and any further frames that have already arrived, so that their writes share one Raft
    /// log entry.
    pub(super) async fn handle_available_frames(
        &mut self,
        mut next: Option<ReceivedFrame>,
        inbound: &mut Inbound,
    ) -> Result<(), End> {
        self.ctx.leading.presence.renew(self.at.session);
        // Frames of calls gather nothing, so the count of all frames must also end the loop.
        let mut frames = 0;
        while let Some(frame) = next.take() {
            // A batch is never split, so a second large command would delay the other projects as well.
            let is_last = frame.bytes > LARGE_BYTES && self.ctx.shard.admission().tenancy() == Tenancy::Shared;
            self.take(frame).await?;
            frames += 1;
            if is_last
                || frames > MAX_UNANSWERED
                || self.gathered_frames.len() >= GATHER_FRAMES
                || self.gathered_bytes >= MAX_BATCH_BYTES
                // Each of thousands of sessions gets one frame beyond the share, but not a whole batch.
                || !self.requests.has_room(0)
            {
                break;
            }
            if let Some(Some(read)) = inbound.next().now_or_never() {
                next = self.hold_unless_admitted(read.map_err(|status| End::Inbound(faults::inbound(&status)))?);
            }
        }
        if self.held.is_none() {
            self.tickets.start();
        }
        self.queue_batched_commands().await
    }

    /// Frees the tickets of the batches that this answer completes.
    pub(super) fn record_answer(&mut self, sequence: Sequence, answer: &Result<Answer, Fault>) {
        let bytes = if let Ok(Answer::Body(body)) = answer { body.encoded_len() } else { 0 };
        let has_written = matches!(answer, Ok(Answer::Outcome(..)));
        self.tickets.record_reply(sequence.0, conclave_admission::Answer { bytes, has_written });
    }
}
