//! Reads the room's message log.

use bytes::Bytes;
use conclave_types::{ParticipantName, Revision, RoomUid, SessionId, ShardId, Timestamp};

use crate::codec::Record;
use crate::keys::Keys;
use crate::message::{MessageLogSummary, MessageRecord};
use crate::state::load;
use crate::{MessageRetention, TableError, TableReads};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredMessage {
    pub revision: Revision,
    pub time: Timestamp,
    pub sender: ParticipantName,
    /// The session that posted the message, if any.
    pub session: Option<SessionId>,
    /// The encoded `NewMessage` protobuf, exactly as the client sent it.
    pub message: Bytes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageLogView {
    /// Number of stored messages. `bytes` is their total size.
    pub count: u64,
    pub bytes: u64,
    /// Messages up to this revision were trimmed, and all later messages are stored. 0 if none was trimmed.
    pub trimmed_to: Revision,
    /// Revision of the newest message, or 0 if no message was ever posted.
    pub last: Revision,
    pub retention: MessageRetention,
}

/// Returns the messages after the revision `after`, oldest first. Returns at most `limit` messages and `max_bytes`
/// bytes, but always the first message if there is one. Silently skips messages that were deleted because of retention
/// limits (see [`message_log`]).
pub fn messages(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    after: Revision,
    limit: usize,
    max_bytes: usize,
) -> Result<Vec<StoredMessage>, TableError> {
    let keys = Keys::new(shard);
    // Start the scan after the old messages that the room's retention limits have removed, to avoid reading their
    // RocksDB tombstones.
    let after = after.max(log(reads, &keys, room)?.trimmed_to);
    let range = keys.message_key_range_after_revision(room, after);
    let (mut messages, mut bytes) = (Vec::new(), 0usize);
    for pair in reads.scan(&range.start, &range.end).take(limit.max(1)) {
        let (key, value) = pair?;
        bytes = bytes.saturating_add(value.len());
        if bytes > max_bytes && !messages.is_empty() {
            break;
        }
        messages.push(decode_message(&key, value)?.1);
    }
    Ok(messages)
}

/// Returns the size, revision range and retention limits of the room's message log.
pub fn message_log(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
) -> Result<MessageLogView, TableError> {
    let MessageLogSummary { count, bytes, trimmed_to, last, retention, .. } = log(reads, &Keys::new(shard), room)?;
    Ok(MessageLogView { count, bytes, trimmed_to, last, retention })
}

/// Decodes a message, together with its number if that is stored.
pub(super) fn decode_message(key: &[u8], value: Bytes) -> Result<(Option<u64>, StoredMessage), TableError> {
    let MessageRecord { number, time, sender, session, message } = MessageRecord::decode(value)?;
    Ok((number, StoredMessage { revision: Keys::parse_trailing_revision(key)?, time, sender, session, message }))
}

pub(super) fn log(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
) -> Result<MessageLogSummary, TableError> {
    Ok(load(reads, &keys.message_log(room))?.unwrap_or_default())
}
