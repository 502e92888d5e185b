//! Removes expired key-value entries, in steps of limited size.
//!
//! Each entry with a time to live has a key in its room's expiry index. The room has one expiry timer, which fires no
//! later than the earliest time in the expiry index. An entry counts as absent once it has expired, even before the
//! timer removes it. For this, reads and write conditions compare the entry's expiry time with the shard's clock.

use bytes::Bytes;
use conclave_types::{EntryKey, KeyPrefix, RoomUid, Timestamp};

use super::changes::EntryChange;
use super::header::ExpiryTimer;
use super::write::remove;
use super::{Entry, StateHeader};
use crate::advance::Budget;
use crate::codec::{Record, damaged};
use crate::keys::{Due, Keys};
use crate::state::{State, load};
use crate::{TableError, TableReads};

/// Maximum number of expired entries that one `Advance` command (a run of due timers) removes in one room. The limit
/// leaves part of the command's work budget for other rooms.
const STEP_ENTRIES: usize = 256;
/// Maximum number of expired entries that [`may_have_expired_under`] checks against a key prefix.
const MAX_COMPARED_ENTRIES: usize = 1_024;

/// Adds an entry to the expiry index. If the entry expires before all others, reschedules the room's expiry timer to
/// the entry's expiry time.
pub(super) fn add_to_expiry_index(
    state: &mut State<'_>,
    header: &mut StateHeader,
    room: RoomUid,
    key: &EntryKey,
    expire_time: Timestamp,
) {
    state.overlay.put(state.keys.entry_expiry_index_key(room, expire_time, key), Bytes::new());
    if header.timer.is_none_or(|timer| expire_time < timer.earliest) {
        set_timer(state, header, room, Some(ExpiryTimer { earliest: expire_time, deadline: expire_time }));
    }
}

/// Deletes a limited number of a room's expired entries, earliest first. Reschedules the room's expiry timer for the
/// remaining entries.
pub(crate) fn remove_expired_entries(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    budget: &mut Budget,
) -> Result<(), TableError> {
    let timer = state.state_header(room)?.timer.filter(|timer| timer.deadline == deadline);
    let timer = timer.ok_or_else(|| damaged("due index", "the entries of a room are due at another time"))?;
    let clock = state.clock();
    let mut next = None;
    // Read one key more than the `STEP_ENTRIES` entries that one step may expire. The extra key shows when the timer
    // must fire next. Stop early at the first key that has not expired.
    let mut expiring = Vec::new();
    for indexed in scan_entry_expiries(&state.overlay, &state.keys, room, timer.earliest).take(STEP_ENTRIES + 1) {
        let (expire_time, key) = indexed?;
        expiring.push((expire_time, key));
        if expire_time > clock {
            break;
        }
    }
    for (removed, (expire_time, key)) in expiring.into_iter().enumerate() {
        if expire_time > clock || removed == STEP_ENTRIES || budget.left() == 0 {
            // If expired entries remain, set the timer to the current time rather than to their earlier expiry time.
            // Timers run in deadline order, so other overdue timers then run first.
            next = Some(ExpiryTimer { earliest: expire_time, deadline: expire_time.max(clock) });
            break;
        }
        let entry: Entry = load(&state.overlay, &state.keys.entry(room, &key))?
            .ok_or_else(|| damaged(Entry::NAME, "missing for a key of the expiry index"))?;
        budget.charge_item_to_budget(entry.value.len());
        let changes_before = state.state_header(room)?.changes;
        remove(state, room, &key, &entry, EntryChange::Expired)?;
        // Each removal adds a record to the room's history of changes. If the history is then over its limit, its
        // oldest records are deleted. After the limit was lowered these may be many, so charge them to the command's
        // work budget.
        budget.spend(changes_before.saturating_sub(state.state_header(room)?.changes) as usize);
    }
    budget.spend(1);
    let mut header = state.state_header(room)?;
    set_timer(state, &mut header, room, next);
    state.set_state_header(room, header)?;
    Ok(())
}

/// True if an entry whose key starts with `prefix` has expired but is still stored. Also true, whatever the keys, if
/// the room stores more than [`MAX_COMPARED_ENTRIES`] expired entries, because the function checks no more than that.
pub(crate) fn may_have_expired_under(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    header: &StateHeader,
    room: RoomUid,
    prefix: &KeyPrefix,
    clock: Timestamp,
) -> Result<bool, TableError> {
    let Some(timer) = header.timer.filter(|timer| timer.earliest <= clock) else { return Ok(false) };
    for (compared, indexed) in scan_entry_expiries(reads, keys, room, timer.earliest).enumerate() {
        let (expire_time, key) = indexed?;
        if expire_time > clock {
            break;
        }
        if compared == MAX_COMPARED_ENTRIES || prefix.matches(&key) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Iterates over the room's expiry index from the time `earliest` on.
fn scan_entry_expiries<'a>(
    reads: &'a (impl TableReads + ?Sized),
    keys: &'a Keys,
    room: RoomUid,
    earliest: Timestamp,
) -> impl Iterator<Item = Result<(Timestamp, EntryKey), TableError>> + 'a {
    let range = keys.later_entry_expiries_key_range(room, earliest);
    reads.scan(&range.start, &range.end).map(|pair| keys.parse_entry_expiry_key(&pair?.0))
}

fn set_timer(state: &mut State<'_>, header: &mut StateHeader, room: RoomUid, timer: Option<ExpiryTimer>) {
    if let Some(old) = std::mem::replace(&mut header.timer, timer) {
        state.unschedule(old.deadline, &Due::Entries(room));
    }
    if let Some(new) = timer {
        state.schedule(new.deadline, &Due::Entries(room));
    }
}
