//! Implements sessions. In a session, a client's writes to the Raft log (durable frames) take effect once and in order,
//! even if the client reconnects or its host changes.
//!
//! ```text
//!        first durable frame            10 min without one
//! (none) ───────────────────→ recorded ───────────────────→ (none)
//!        resumed before it        │ ▲
//!                                 └─┘ frame · retry · attach (attachment + 1)
//! ```
//!
//! A frame is applied only if its sequence number is above that of the last applied frame, so frames are never
//! reordered. A resent frame gets the stored outcome of the original. If a resent frame has no stored outcome, the
//! original was refused before it reached the Raft log. Outcomes are stored until the client acknowledges them. The
//! outcomes that one log entry produces for a session are stored together, under one key.
//!
//! The record of an expired session is deleted only when the leader proposes an `Advance` command, which runs the due
//! timers. A client that resumes before that command still finds its session.

pub(crate) mod attach;
pub(crate) mod expire;
pub(crate) mod frame;
pub(crate) mod kept;
pub(crate) mod sends;

use conclave_types::limits::{MAX_UNACKNOWLEDGED_FRAMES, SESSION_EXPIRY_MS};
use conclave_types::{AttachmentNumber, ParticipantName, RoomUid, Sequence, SessionId, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Due;
use crate::state::State;
use crate::{SessionFrame, TableError, Tables};

pub(crate) use kept::{SessionOutcomesInLogEntry, StoredOutcomeRange};

/// Maximum number of outcomes that a session stores for retries. Above this number, the oldest outcomes are dropped as
/// if the client had acknowledged them. All outcomes of one log entry are dropped together, because they share a key,
/// so more outcomes than necessary may be dropped. To keep those that a client still needs, the limit is twice the
/// number of unacknowledged frames that the host allows.
const MAX_STORED_OUTCOMES: u64 = 2 * MAX_UNACKNOWLEDGED_FRAMES as u64;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SessionRecord {
    pub owner: ParticipantName,
    /// Number of the session's current stream. The number increases each time the client resumes the session. Frames
    /// from streams with lower numbers are refused.
    pub attachment: AttachmentNumber,
    /// Number of the newest stream that sent a durable frame. A client may resume with the resume token of this stream
    /// or of any later stream. This stream's token must stay valid, because the client may never have received the
    /// Welcome reply with a newer token.
    pub used: AttachmentNumber,
    /// Highest sequence number among the session's durable frames (requests that go through the Raft log) applied so
    /// far.
    pub last: Sequence,
    /// The client has received the replies to all durable frames up to this sequence number.
    pub acknowledged: Sequence,
    /// Time at which the session last sent a write (a durable frame) or was attached to a stream.
    pub active: Timestamp,
    /// Deadline of the session's expiry timer. New frames do not move the timer. If the timer fires while the session
    /// is still active, the timer is set again for a later time.
    pub due: Timestamp,
    /// Sequence numbers of the outcomes that are stored for retries, oldest first. Each range covers the outcomes from
    /// one log entry.
    pub kept: Vec<StoredOutcomeRange>,
}

impl SessionRecord {
    /// Creates the record of a new session and schedules its expiry.
    pub fn begin(
        state: &mut State<'_>,
        room: RoomUid,
        session: SessionId,
        owner: ParticipantName,
        attachment: AttachmentNumber,
    ) -> Self {
        let active = state.clock();
        let due = active.plus_ms(SESSION_EXPIRY_MS);
        state.schedule(due, &Due::Session(room, session));
        let (last, acknowledged) = (Sequence(0), Sequence(0));
        SessionRecord { owner, attachment, used: attachment, last, acknowledged, active, due, kept: Vec::new() }
    }

    /// Updates the record after a durable frame was applied.
    pub fn advance(&mut self, state: &mut State<'_>, frame: &SessionFrame) {
        let SessionFrame { room, session, attachment, sequence, acknowledged, .. } = *frame;
        self.attachment = self.attachment.max(attachment);
        self.used = self.used.max(attachment);
        self.last = sequence;
        self.active = state.clock();
        // Cap the acknowledgement below this frame's sequence number: the client cannot have received the reply to the
        // frame that it is sending.
        self.acknowledge(state, room, session, acknowledged.min(Sequence(sequence.0 - 1)));
        self.bound(state, room, session);
    }

    /// Deletes the stored outcomes that the client has acknowledged.
    pub fn acknowledge(&mut self, state: &mut State<'_>, room: RoomUid, session: SessionId, upto: Sequence) {
        self.acknowledged = self.acknowledged.max(upto.min(self.last));
        let held = self.kept.iter().take_while(|range| range.last <= self.acknowledged).count();
        self.drop_oldest_outcomes(state, room, session, held);
    }

    /// Drops the session's oldest stored outcomes until at most `MAX_STORED_OUTCOMES` remain. The session's record thus
    /// stays bounded even if the client never acknowledges a reply.
    fn bound(&mut self, state: &mut State<'_>, room: RoomUid, session: SessionId) {
        while self.kept.iter().map(|range| u64::from(range.count)).sum::<u64>() > MAX_STORED_OUTCOMES {
            self.acknowledged = self.acknowledged.max(self.kept[0].last);
            self.drop_oldest_outcomes(state, room, session, 1);
        }
    }

    fn drop_oldest_outcomes(&mut self, state: &mut State<'_>, room: RoomUid, session: SessionId, count: usize) {
        for range in self.kept.drain(..count) {
            state.overlay.delete(state.keys.stored_outcomes_key(room, session, range.first.0));
        }
    }
}

impl Record for SessionRecord {
    const NAME: &'static str = "session";

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.owner.as_bytes());
        writer.varint(self.attachment.0);
        writer.varint(self.used.0);
        writer.varint(self.last.0);
        writer.varint(self.acknowledged.0);
        writer.time(self.active);
        writer.time(self.due);
        for range in &self.kept {
            writer.varint(range.first.0);
            writer.varint(range.last.0);
            writer.varint(range.count.into());
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let mut record = SessionRecord {
            owner: reader.participant()?,
            attachment: AttachmentNumber(reader.varint()?),
            used: AttachmentNumber(reader.varint()?),
            last: reader.sequence()?,
            acknowledged: reader.sequence()?,
            active: reader.time()?,
            due: reader.time()?,
            kept: Vec::new(),
        };
        while !reader.is_at_end() {
            let (first, last, count) = (reader.sequence()?, reader.sequence()?, reader.u32()?);
            record.kept.push(StoredOutcomeRange { first, last, count });
        }
        Ok(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_the_session_record_is_stable() {
        let record = SessionRecord {
            owner: "ann".parse().unwrap(),
            attachment: AttachmentNumber(2),
            used: AttachmentNumber(1),
            last: Sequence(2),
            acknowledged: Sequence(3),
            active: Timestamp(4),
            due: Timestamp(5),
            kept: vec![StoredOutcomeRange { first: Sequence(6), last: Sequence(8), count: 2 }],
        };
        assert_eq!(&record.encode()[..], b"\x01\x03ann\x02\x01\x02\x03\x04\x05\x06\x08\x02");
        assert_eq!(SessionRecord::decode(record.encode()), Ok(record));
    }
}
