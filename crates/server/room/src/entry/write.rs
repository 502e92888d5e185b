//! Performs the steps that put, add and delete share: find the entry, check the write's condition, and store or remove
//! the entry.

use bytes::Bytes;
use conclave_types::{EntryKey, ParticipantName, Revision, RoomUid, Timestamp};

use super::changes::{self, EntryChange};
use super::condition::EntryCondition;
use super::{Entry, StateHeader, expire};
use crate::codec::{Record, damaged};
use crate::room::Labels;
use crate::state::{State, load};
use crate::transaction::{ApplyError, Target};
use crate::trash::held::held_bytes;
use crate::{Refusal, TableError, Tables};

/// The fields that all writes of an entry have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryWrite {
    pub room: RoomUid,
    pub key: EntryKey,
    pub writer: ParticipantName,
    pub condition: Option<EntryCondition>,
    /// True if the write's outcome must include the entry that the write replaced or deleted.
    pub return_previous: bool,
}

/// The parts of an entry that its writer chooses.
pub(super) struct Content {
    pub value: Bytes,
    pub headers: Labels,
    pub expire_time: Option<Timestamp>,
}

impl EntryWrite {
    pub(super) fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.key.as_bytes())
    }

    pub(super) fn payload_bytes(&self) -> usize {
        self.key.as_bytes().len() + self.condition.as_ref().map_or(0, EntryCondition::payload_bytes)
    }

    /// Checks the write's condition and returns the entry currently stored under the key. If that entry has expired,
    /// removes the entry and returns `None`. Watchers thus see the expiry before they see the write.
    pub(super) fn begin(&self, state: &mut State<'_>) -> Result<Option<Entry>, ApplyError> {
        let EntryWrite { room, ref key, .. } = *self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        state.attribute_command_to(&self.writer);
        let stored: Option<Entry> = load(&state.overlay, &state.keys.entry(room, key))?;
        let is_expired = stored.as_ref().is_some_and(|entry| entry.is_expired_at(state.clock()));
        if let Some(condition) = &self.condition {
            condition.check(state, room, stored.as_ref().filter(|_| !is_expired))?;
        }
        match stored {
            Some(expired) if is_expired => {
                remove(state, room, key, &expired, EntryChange::Expired)?;
                Ok(None)
            }
            present => Ok(present),
        }
    }

    /// Stores the entry in place of `previous`, and returns its revision.
    pub(super) fn store(
        &self,
        state: &mut State<'_>,
        previous: Option<&Entry>,
        Content { value, headers, expire_time }: Content,
    ) -> Result<Revision, ApplyError> {
        let EntryWrite { room, ref key, .. } = *self;
        let revision = state.next_revision(room)?;
        let entry = Entry {
            value,
            headers,
            revision,
            create_revision: previous.map_or(revision, |previous| previous.create_revision),
            version: previous.map_or(1, |previous| previous.version + 1),
            writer: self.writer.clone(),
            update_time: state.clock(),
            expire_time,
        };
        let before = state.state_header(room)?;
        let mut header = before;
        if let Some(previous) = previous {
            remove_from_totals_and_expiries(state, &mut header, room, key, previous)?;
        }
        header.entries += 1;
        header.bytes += entry.size_bytes(key);
        if check_limits(&before, &header).is_err() {
            let mut relaxed = header;
            relaxed.limits.max_bytes += held_bytes(&state.overlay, &state.keys, room)?;
            check_limits(&before, &relaxed)?;
        }
        if let Some(expire_time) = expire_time {
            expire::add_to_expiry_index(state, &mut header, room, key, expire_time);
        }
        changes::record(state, &mut header, room, revision, key, EntryChange::Written(Box::new(entry)))?;
        state.set_state_header(room, header)?;
        Ok(revision)
    }

    /// Returns the previous entry for the outcome, if the writer asked for it.
    pub(super) fn previous_if_asked(&self, previous: Option<Entry>) -> Option<Box<Entry>> {
        previous.filter(|_| self.return_previous).map(Box::new)
    }
}

/// Removes a stored entry, and returns the revision of its removal. `change` says whether it was deleted or expired.
pub(super) fn remove(
    state: &mut State<'_>,
    room: RoomUid,
    key: &EntryKey,
    entry: &Entry,
    change: EntryChange,
) -> Result<Revision, TableError> {
    let (revision, mut header) = (state.next_revision(room)?, state.state_header(room)?);
    remove_from_totals_and_expiries(state, &mut header, room, key, entry)?;
    changes::record(state, &mut header, room, revision, key, change)?;
    state.set_state_header(room, header)?;
    Ok(revision)
}

fn remove_from_totals_and_expiries(
    state: &mut State<'_>,
    header: &mut StateHeader,
    room: RoomUid,
    key: &EntryKey,
    entry: &Entry,
) -> Result<(), TableError> {
    let left = header.entries.checked_sub(1).zip(header.bytes.checked_sub(entry.size_bytes(key)));
    (header.entries, header.bytes) =
        left.ok_or_else(|| damaged(StateHeader::NAME, "it counts fewer entries than are stored"))?;
    if let Some(expire_time) = entry.expire_time {
        state.overlay.delete(state.keys.entry_expiry_index_key(room, expire_time, key));
    }
    Ok(())
}

/// Refuses a write that grows the room's key-value state beyond a limit. A room can already be over a limit if the
/// limit was lowered. In that room, writes that do not grow the state are still allowed.
fn check_limits(before: &StateHeader, after: &StateHeader) -> Result<(), Refusal> {
    let limits = after.limits;
    if after.entries > limits.max_entries.max(before.entries) {
        return Err(Refusal::TooManyEntries { limit: limits.max_entries });
    }
    if after.bytes > limits.max_bytes.max(before.bytes) {
        return Err(Refusal::StateTooLarge { limit: limits.max_bytes });
    }
    Ok(())
}
