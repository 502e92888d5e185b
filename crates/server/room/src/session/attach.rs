//! Attaches a client to a session that it resumes, and fences off the session's older streams.
//!
//! A session may have no stored record for two reasons: the session expired, or it never sent a write (a durable
//! frame). The issue time of the client's resume token (`issued`) tells the two cases apart:
//!
//! - The attach that issued the token renewed the session. So if the session had a record, the record lives for at
//!   least 10 minutes after the token's issue time.
//! - If the token is younger than 10 minutes and there is no record, the session never had a record and lost no
//!   outcome. The attach then creates a record, to fence off frames of the old stream that may still be in transit.
//!
//! The reasoning above holds only if the token's issue time is no later than the timestamp of the log entry that
//! attached the session. A new session has no such entry, so the entry that holds its first durable frame takes that
//! role. The issue time may exceed the timestamp by up to [`ISSUED_SLACK_MS`].
//!
//! The client gets its new token in the Welcome reply. If that reply is lost, the client retries the attach with its
//! old token. An old token therefore stays valid until the client has sent a durable frame (a write) on a newer stream.
//! Each attach with a valid token takes over the session and ends the older streams.

use conclave_types::limits::SESSION_EXPIRY_MS;
use conclave_types::{AttachmentNumber, ParticipantName, RoomUid, SessionId, Timestamp};

use super::SessionRecord;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, Refusal};

/// Tolerance for a resume token's issue time. The issue time may be up to this much later than the time of the log
/// entry that attached the session.
const ISSUED_SLACK_MS: u64 = 5_000;

/// Attaches a client to a session that it resumes. A new session does not need this command, because the session's
/// first durable frame creates the session record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachSession {
    pub room: RoomUid,
    pub session: SessionId,
    pub owner: ParticipantName,
    /// Identifies the stream of the session on which the client received its resume token.
    pub presented: AttachmentNumber,
    /// Issue time of the client's resume token, on the shard's clock.
    pub issued: Timestamp,
    /// True if the client has sent durable frames that got no reply. If the session has expired, the outcomes of those
    /// frames are lost. The client then gets an error instead of a new session.
    pub unacknowledged: bool,
}

impl Apply for AttachSession {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        if state.active_room(self.room)?.is_none() {
            return Err(Refusal::RoomNotFound.into());
        }
        let is_recent = state.clock().since_ms(self.issued) + ISSUED_SLACK_MS < SESSION_EXPIRY_MS;
        match state.session(self.room, self.session)? {
            Some(record) if record.owner != self.owner => Err(Refusal::SessionForeign.into()),
            Some(record) if self.presented < record.used => Err(Refusal::Superseded.into()),
            Some(record) => Ok(self.take_over_session(state, record)),
            None if is_recent => {
                let record = SessionRecord::begin(state, self.room, self.session, self.owner.clone(), self.presented);
                Ok(self.take_over_session(state, record))
            }
            None if self.unacknowledged => Err(Refusal::SessionExpired.into()),
            None => Ok(Outcome::SessionUnknown),
        }
    }
}

impl AttachSession {
    fn take_over_session(self, state: &mut State<'_>, mut record: SessionRecord) -> Outcome {
        let newest = record.attachment.max(self.presented);
        let attachment = AttachmentNumber(newest.0.saturating_add(1));
        record.attachment = attachment;
        record.active = state.clock();
        state.set_session(self.room, self.session, Some(record));
        state.emit(Effect::SessionAttached { room: self.room, session: self.session, attachment });
        Outcome::Attached { attachment }
    }
}
