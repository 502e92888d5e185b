//! Stores the room's message log: durable messages, each keyed by the revision at which it was posted.
//!
//! ```text
//! post → stored → (over the count, size or age limit) → trimmed, oldest first, in steps
//! ```
//!
//! A timer deletes the messages that exceed the room's retention limits. Each log has at most one timer. The timer
//! fires shortly after the log becomes too large, or when the oldest message expires. The log records in `trimmed_to`
//! how far it has been deleted. Invariant: every message with a higher revision is stored.
//!
//! A message's **number** is its position in the log, where trimmed messages count too. From feature level 3, the log
//! counts the trimmed messages and each message stores its number. Readers find the number of an older message by
//! counting.

pub(crate) mod import;
pub(crate) mod post;
pub(crate) mod trim;

use bytes::Bytes;
use conclave_types::{FeatureLevel, ParticipantName, Revision, RoomUid, SessionId, Timestamp};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Due;
use crate::state::State;
use crate::{MessageRetention, TableError};

/// Time for which a message log may exceed its retention limits before it is trimmed. Without this delay, a full log
/// would be trimmed after every message. The delay is acceptable because retention is not guaranteed to the second.
const SPACING_MS: u64 = 1_000;
/// Feature level from which messages are numbered.
const NUMBERING_LEVEL: FeatureLevel = FeatureLevel(3);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct MessageLogSummary {
    /// Number of stored messages. `bytes` is their total size.
    pub count: u64,
    pub bytes: u64,
    /// Post time of the oldest stored message. Meaningless while the log is empty.
    pub oldest: Timestamp,
    /// The revision of the newest message that was removed; 0 when none was.
    pub trimmed_to: Revision,
    /// The revision of the newest message; 0 before the first.
    pub last: Revision,
    pub retention: MessageRetention,
    /// Deadline of the timer that removes old messages from the room's message log.
    pub due: Option<Timestamp>,
    /// Number of messages trimmed since numbering began; `None` before that.
    pub trimmed_count: Option<u64>,
}

impl MessageLogSummary {
    /// Begins numbering if `level` allows it. Numbering then continues at any level, because a new leader may learn of
    /// the cluster's level late.
    fn begin_numbering(&mut self, level: FeatureLevel) {
        if level >= NUMBERING_LEVEL {
            self.trimmed_count.get_or_insert(0);
        }
    }

    /// True if the log exceeds its count or size limit.
    fn exceeds_count_or_size_limit(&self) -> bool {
        self.count > self.retention.max_messages || self.bytes > self.retention.max_bytes
    }

    /// Returns the time at which the oldest message reaches the age limit.
    fn oldest_message_expiry(&self) -> Option<Timestamp> {
        self.retention.max_age_ms.filter(|_| self.count > 0).map(|age| self.oldest.plus_ms(age))
    }

    /// True if the oldest message must be trimmed.
    fn exceeds(&self, clock: Timestamp) -> bool {
        self.exceeds_count_or_size_limit() || self.oldest_message_expiry().is_some_and(|ends| ends <= clock)
    }

    /// Returns the time of the next trim, which is at least `spacing_ms` from now.
    fn next_trim_time(&self, clock: Timestamp, spacing_ms: u64) -> Option<Timestamp> {
        let soon = clock.plus_ms(spacing_ms);
        if self.exceeds_count_or_size_limit() {
            Some(soon)
        } else {
            self.oldest_message_expiry().map(|ends| ends.max(soon))
        }
    }

    /// Sets the timer that trims the room's message log, if the log needs trimming now or later. A timer that is
    /// already set for an earlier time is left unchanged, because each trim schedules the next trim.
    fn watch(&mut self, state: &mut State<'_>, room: RoomUid) {
        if let Some(next_trim_time) = self.next_trim_time(state.clock(), SPACING_MS)
            && self.due.is_none_or(|due| next_trim_time < due)
        {
            self.set_trim_timer(state, room, Some(next_trim_time));
        }
    }

    fn set_trim_timer(&mut self, state: &mut State<'_>, room: RoomUid, due: Option<Timestamp>) {
        if let Some(due) = self.due {
            state.unschedule(due, &Due::Trim(room));
        }
        if let Some(due) = due {
            state.schedule(due, &Due::Trim(room));
        }
        self.due = due;
    }
}

/// Sets the retention limits of a room's message log.
pub(crate) fn set_retention(
    state: &mut State<'_>,
    room: RoomUid,
    retention: MessageRetention,
) -> Result<(), TableError> {
    let mut log = state.message_log(room)?;
    log.retention = retention;
    let next_trim_time = log.next_trim_time(state.clock(), SPACING_MS);
    log.set_trim_timer(state, room, next_trim_time);
    state.set_message_log(room, log);
    Ok(())
}

impl Record for MessageLogSummary {
    const NAME: &'static str = "message log";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.count);
        writer.varint(self.bytes);
        writer.time(self.oldest);
        writer.revision(self.trimmed_to);
        writer.revision(self.last);
        writer.varint(self.retention.max_messages);
        writer.varint(self.retention.max_bytes);
        writer.optional_time(self.retention.max_age_ms.map(Timestamp));
        writer.optional_time(self.due);
        if let Some(count) = self.trimmed_count {
            writer.varint(count);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(MessageLogSummary {
            count: reader.varint()?,
            bytes: reader.varint()?,
            oldest: reader.time()?,
            trimmed_to: reader.revision()?,
            last: reader.revision()?,
            retention: MessageRetention {
                max_messages: reader.varint()?,
                max_bytes: reader.varint()?,
                max_age_ms: reader.optional_time()?.map(|age| age.0),
            },
            due: reader.optional_time()?,
            trimmed_count: if reader.is_at_end() { None } else { Some(reader.varint()?) },
        })
    }
}

/// Stored message. The revision is part of the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MessageRecord {
    /// `None` if the message was posted before numbering began.
    pub number: Option<u64>,
    pub time: Timestamp,
    pub sender: ParticipantName,
    pub session: Option<SessionId>,
    pub message: Bytes,
}

impl MessageRecord {
    /// Version of the encoding that has the number in front of the other fields.
    const NUMBERED_VERSION: u8 = 2;
}

impl Record for MessageRecord {
    const NAME: &'static str = "message";

    fn write(&self, writer: &mut Writer) {
        writer.time(self.time);
        writer.bytes(self.sender.as_bytes());
        writer.optional_session(self.session);
        writer.rest(&self.message);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(MessageRecord {
            number: None,
            time: reader.time()?,
            sender: reader.participant()?,
            session: reader.optional_session()?,
            message: reader.rest(),
        })
    }

    fn encode(&self) -> Bytes {
        let mut writer = Writer::with_capacity(self.message.len() + self.sender.as_bytes().len() + 40);
        match self.number {
            None => writer.u8(Self::VERSION),
            Some(number) => {
                writer.u8(Self::NUMBERED_VERSION);
                writer.varint(number);
            }
        }
        self.write(&mut writer);
        writer.finish()
    }

    fn decode(bytes: Bytes) -> Result<Self, TableError> {
        let mut reader = Reader::inner(bytes, Self::NAME);
        let number = match reader.u8()? {
            Self::VERSION => None,
            Self::NUMBERED_VERSION => Some(reader.varint()?),
            _ => return Err(reader.damaged("unknown version")),
        };
        Ok(MessageRecord { number, ..Self::read(&mut reader)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_and_log_record_encodings_are_stable() {
        let log = MessageLogSummary {
            count: 1,
            bytes: 2,
            oldest: Timestamp(3),
            trimmed_to: Revision(4),
            last: Revision(5),
            retention: MessageRetention { max_messages: 6, max_bytes: 7, max_age_ms: Some(8) },
            due: None,
            trimmed_count: None,
        };
        assert_eq!(&log.encode()[..], [1, 1, 2, 3, 4, 5, 6, 7, 9, 0]);
        assert_eq!(MessageLogSummary::decode(log.encode()), Ok(log));
        let numbered = MessageLogSummary { trimmed_count: Some(10), ..log };
        assert_eq!(&numbered.encode()[..], [1, 1, 2, 3, 4, 5, 6, 7, 9, 0, 10]);
        assert_eq!(MessageLogSummary::decode(numbered.encode()), Ok(numbered));

        let with = |session| MessageRecord {
            number: None,
            time: Timestamp(1),
            sender: "ann".parse().unwrap(),
            session,
            message: Bytes::from_static(b"hello"),
        };
        assert_eq!(&with(None).encode()[..], b"\x01\x01\x03ann\x00hello");
        let session = with(Some(SessionId([7; 16])));
        assert_eq!(&session.encode()[..], [b"\x01\x01\x03ann\x10", &[7; 16][..], b"hello"].concat());
        let numbered = MessageRecord { number: Some(9), ..with(None) };
        assert_eq!(&numbered.encode()[..], b"\x02\x09\x01\x03ann\x00hello");
        for record in [with(None), session, numbered] {
            assert_eq!(MessageRecord::decode(record.encode()), Ok(record));
        }
    }
}
