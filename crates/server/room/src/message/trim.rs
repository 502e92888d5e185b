//! Deletes the messages that exceed the room's retention limits, oldest first, in steps of limited size.
//!
//! If messages remain to be deleted after a step, the next step runs after the other timers that are already due.
//! Deleting messages produces no event for watchers, so it does not increase the room's revision. The message log's
//! `trimmed_to` field tells a reader up to which revision the messages are deleted.

use conclave_types::{RoomUid, Timestamp};

use super::{MessageLogSummary, MessageRecord, SPACING_MS};
use crate::advance::Budget;
use crate::codec::{Record, damaged};
use crate::keys::Keys;
use crate::state::State;
use crate::{TableError, TableReads, Tables};

/// Maximum number of messages that one `Advance` command deletes in one room. `Advance` is the command that runs due
/// timers. The value equals the usual limit on the number of records that it may change.
const STEP_MESSAGES: usize = 512;
/// Maximum bytes of messages that one `Advance` command reads to trim one room's message log.
const STEP_BYTES: usize = 4 << 20;

pub(crate) fn trim(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    budget: &mut Budget,
) -> Result<(), TableError> {
    let mut log = state.message_log(room)?;
    if log.due != Some(deadline) {
        return Err(damaged("due index", "a message log is due at another time"));
    }
    let to_delete = next_messages_to_trim(state, room, &mut log, budget.left().min(STEP_MESSAGES))?;
    log.begin_numbering(state.level);
    log.trimmed_count = log.trimmed_count.map(|count| count + to_delete.len() as u64);
    budget.spend(to_delete.len().max(1));
    to_delete.into_iter().for_each(|key| state.overlay.delete(key));

    let clock = state.clock();
    let next_trim_time = log.next_trim_time(clock, if log.exceeds(clock) { 0 } else { SPACING_MS });
    log.set_trim_timer(state, room, next_trim_time);
    state.set_message_log(room, log);
    Ok(())
}

/// Selects the oldest messages for deletion and returns their keys. Subtracts the messages from the counters in `log`.
/// Stops when the log is within its limits, or after `most` messages or `STEP_BYTES` bytes.
fn next_messages_to_trim(
    state: &State<'_>,
    room: RoomUid,
    log: &mut MessageLogSummary,
    most: usize,
) -> Result<Vec<Vec<u8>>, TableError> {
    let (range, clock) = (state.keys.message_key_range_after_revision(room, log.trimmed_to), state.clock());
    let (mut to_delete, mut bytes) = (Vec::new(), 0);
    for pair in state.overlay.scan(&range.start, &range.end) {
        let (key, value) = pair?;
        let record = MessageRecord::decode(value)?;
        log.oldest = record.time;
        if to_delete.len() >= most || bytes >= STEP_BYTES || !log.exceeds(clock) {
            break;
        }
        bytes += record.message.len();
        log.trimmed_to = Keys::parse_trailing_revision(&key)?;
        let left = log.count.checked_sub(1).zip(log.bytes.checked_sub(record.message.len() as u64));
        (log.count, log.bytes) =
            left.ok_or_else(|| damaged(MessageLogSummary::NAME, "it counts fewer than are stored"))?;
        to_delete.push(key.into());
    }
    Ok(to_delete)
}
