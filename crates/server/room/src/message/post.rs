//! Posts a message to the room's log.

use bytes::Bytes;
use conclave_types::{ParticipantName, RoomUid};

use super::MessageRecord;
use crate::codec::Record;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{ChangeKind, Outcome, Refusal};

/// Command that appends a message to the room's message log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostMessage {
    pub room: RoomUid,
    pub sender: ParticipantName,
    /// Encoded `NewMessage` from the client. The state machine never parses it.
    pub message: Bytes,
}

impl Apply for PostMessage {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn payload_bytes(&self) -> usize {
        self.message.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let PostMessage { room, sender, message } = self;
        state.attribute_command_to(&sender);
        if state.active_room(room)?.is_none() {
            return Err(Refusal::RoomNotFound.into());
        }
        let (revision, time) = (state.next_revision(room)?, state.clock());
        let mut log = state.message_log(room)?;
        if log.count == 0 {
            log.oldest = time;
        }
        log.begin_numbering(state.level);
        log.count += 1;
        log.bytes += message.len() as u64;
        log.last = revision;
        log.watch(state, room);
        state.set_message_log(room, log);

        let number = log.trimmed_count.map(|trimmed| trimmed + log.count);
        let record = MessageRecord { number, time, sender, session: state.actor().session, message };
        state.overlay.put(state.keys.message(room, revision), record.encode());
        state.emit_change(room, revision, ChangeKind::MessagePosted { message: record.message });
        Ok(Outcome::Posted { revision })
    }
}
