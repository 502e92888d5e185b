//! The payload of a log entry: a time stamp and commands, as `proto/conclave/internal/v1/log.proto` writes them.
//!
//! Frequent operations are the hot path of every write, on the leader and on every follower, so their codec is written by
//! hand: [`encode_batch`] copies each payload once, [`decode_batch`] not at all. Names that a session repeats are written
//! once, which saves a third of an entry of small sends. The tests compare it with the generated types of `log.proto`.
//!
//! [Rare operations](rare) use those generated types.

use bytes::Bytes;
use conclave_proto::wire::Malformed;
use conclave_room::{Command, Stamp};
use conclave_types::limits::SLOTS;
use conclave_types::{FeatureLevel, NameError, RoomNumber, RoomUid, Slot};

mod decode;
mod encode;
mod rare;

/// The schema of entries of the first feature level. Those before it were never in a release.
const FIRST_SCHEMA: u32 = 7;

/// The schema of a level's entries. A new operation or field, or a change of what an entry means, is a new level.
const fn schema_of(level: FeatureLevel) -> u32 {
    FIRST_SCHEMA + level.0 - FeatureLevel::FIRST.0
}

fn level_of(schema: u32) -> Option<FeatureLevel> {
    let level = FeatureLevel(schema.checked_sub(FIRST_SCHEMA)? + FeatureLevel::FIRST.0);
    (level <= FeatureLevel::LATEST).then_some(level)
}

/// Why an entry was not understood. A replica that meets this stops its shard: skipping would make it diverge.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeBatchError {
    #[error("log entry has schema {found}, this version knows {FIRST_SCHEMA} to {known}")]
    UnknownSchema { found: u32, known: u32 },
    /// Also an operation or origin.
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

/// Encodes what one log entry proposes.
pub fn encode_batch(stamp: impl Into<Stamp>, commands: &[Command]) -> Bytes {
    /// Schema, time, and the names of a first command.
    const FIRST_BYTES: usize = 256;
    let expected = commands.iter().map(encode::expected_bytes).sum::<usize>();
    let mut out = Vec::with_capacity(FIRST_BYTES + expected);
    encode::batch(&mut out, stamp.into(), commands);
    out.into()
}

/// Decodes what [`encode_batch`] wrote. Payloads of the commands are slices of `entry` and keep all of it alive.
pub fn decode_batch(entry: Bytes) -> Result<(Stamp, Vec<Command>), DecodeBatchError> {
    decode::batch(&entry)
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
