//! Encodes and decodes the payload of a log entry: a time stamp and commands, in the format of
//! `proto/conclave/internal/v1/log.proto`.
//!
//! Frequent operations have a hand-written codec for speed, because the codec runs for every write on the leader and on
//! every follower. [`encode_batch`] copies the bytes of each queue item, document update or message once, and
//! [`decode_batch`] copies none of them. If several commands of a session use the same name, the entry holds that name
//! only once. This makes an entry of small queue sends a third smaller. The tests compare the codec with the generated
//! types of `log.proto`.
//!
//! [Rare operations](rare) are encoded with the generated types.

use bytes::Bytes;
use conclave_proto::wire::Malformed;
use conclave_room::{Command, Stamp};
use conclave_types::limits::SLOTS;
use conclave_types::{
    DocumentPath, FeatureLevel, NameError, ParticipantName, ProjectId, QueueName, RoomNumber, RoomUid, Slot,
};

mod decode;
mod encode;
mod rare;

/// Schema number of log entries at the first feature level. Earlier schemas were never released.
const FIRST_SCHEMA: u32 = 7;

/// Returns the schema number that log entries have at the feature level `level`. Adding an operation or a field, or
/// changing the meaning of an entry, requires a new feature level.
const fn schema_of(level: FeatureLevel) -> u32 {
    FIRST_SCHEMA + level.0 - FeatureLevel::FIRST.0
}

fn feature_level_of_schema(schema: u32) -> Option<FeatureLevel> {
    let level = FeatureLevel(schema.checked_sub(FIRST_SCHEMA)? + FeatureLevel::FIRST.0);
    (level <= FeatureLevel::LATEST).then_some(level)
}

/// Error for a log entry that cannot be decoded. The replica then stops the shard, because skipping the entry would
/// make the replica diverge.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeBatchError {
    #[error("log entry has schema {found}, this version knows {FIRST_SCHEMA} to {known}")]
    UnknownSchema { found: u32, known: u32 },
    /// The log entry has a protobuf field that its schema does not define, for example an unknown kind of operation.
    #[error("log entry has field {field} in {message}, which its schema does not have")]
    UnknownField { message: &'static str, field: u32 },
    #[error("log entry lacks {field} of {message}")]
    Missing { message: &'static str, field: &'static str },
    #[error("log entry: {0}")]
    Malformed(#[from] Malformed),
    #[error("log entry: {0}")]
    Name(#[from] NameError),
}

type Decoded<T> = Result<T, DecodeBatchError>;

/// Encodes a time stamp and commands as the payload of one log entry.
pub fn encode_batch(stamp: impl Into<Stamp>, commands: &[Command]) -> Bytes {
    /// Buffer capacity reserved in addition to the estimated size of the commands. It covers the schema number, the
    /// time stamp, and the names in the first command, such as a queue name.
    const FIRST_BYTES: usize = 256;
    let expected = commands.iter().map(encode::estimate_encoded_command_bytes).sum::<usize>();
    let mut out = Vec::with_capacity(FIRST_BYTES + expected);
    encode::batch(&mut out, stamp.into(), commands);
    out.into()
}

/// Decodes the output of [`encode_batch`]. The items, updates and messages in the commands are slices of `entry`. Each
/// slice keeps the whole entry in memory.
pub fn decode_batch(entry: Bytes) -> Result<(Stamp, Vec<Command>), DecodeBatchError> {
    decode::batch(&entry, &mut RecentNames::default())
}

/// The last name of each kind that was decoded. Most commands repeat the same few names, which are then shared instead
/// of being parsed again.
#[derive(Default)]
pub struct RecentNames {
    participant: Option<ParticipantName>,
    project: Option<ProjectId>,
    queue: Option<QueueName>,
    document: Option<DocumentPath>,
}

impl RecentNames {
    /// Like [`decode_batch`], but shares names with the batches that were decoded before.
    pub fn decode_batch(&mut self, entry: &Bytes) -> Result<(Stamp, Vec<Command>), DecodeBatchError> {
        decode::batch(entry, self)
    }
}

fn room_uid(slot_number: impl Into<u64>, room: u64) -> Decoded<RoomUid> {
    Ok(RoomUid { slot: slot(slot_number.into())?, number: RoomNumber(room) })
}

fn slot(number: u64) -> Decoded<Slot> {
    match u16::try_from(number) {
        Ok(number) if number < SLOTS => Ok(Slot(number)),
        _ => Err(Malformed("a slot is out of range").into()),
    }
}

fn unknown(message: &'static str, field: u32) -> DecodeBatchError {
    DecodeBatchError::UnknownField { message, field }
}

#[cfg(test)]
mod tests;
