//! Deletes the entries under a prefix, in steps of limited size.

use conclave_types::limits::MAX_STORED_COMMITS;
use conclave_types::{EntryKey, KeyPrefix, KeySelector, ParticipantName, RoomUid};

use super::Entry;
use super::changes::{self, EntryChange};
use super::write::remove;
use crate::advance::Budget;
use crate::codec::Record;
use crate::commit::spans::{self, CommitSpan};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal, TableError, TableReads};

/// Maximum number of entries that one command removes. It equals the number of writes in the largest commit, so
/// watchers get no larger batch of events than from a commit.
const STEP_ENTRIES: usize = 128;

/// Deletes the first entries under a prefix. Watchers see the deletions as one commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteEntries {
    pub room: RoomUid,
    pub prefix: KeyPrefix,
    /// The key at which the previous step ended. Without it, each step would scan the tombstones of all earlier ones.
    pub after: Option<EntryKey>,
    pub writer: ParticipantName,
}

impl Apply for DeleteEntries {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.prefix.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.prefix.as_bytes().len() + self.after.as_ref().map_or(0, |key| key.as_bytes().len())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteEntries { room, prefix, after, writer } = self;
        let before = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?.revision;
        state.attribute_command_to(&writer);
        let Step { entries, more } = next_step(state, room, prefix, after.as_ref())?;
        let last = entries.last().filter(|_| more).map(|(key, _)| key.clone());
        let mut deleted = 0;
        for (key, entry) in entries {
            let is_expired = entry.is_expired_at(state.clock());
            deleted += u64::from(!is_expired);
            remove(state, room, &key, &entry, if is_expired { EntryChange::Expired } else { EntryChange::Deleted })?;
        }
        let span = CommitSpan { first: before.next(), last: state.revision(room)? };
        if span.last > span.first {
            spans::record(state, room, span, MAX_STORED_COMMITS)?;
            state.group_changes_into_one_commit(room, span);
        }
        Ok(Outcome::EntriesDeleted { revision: span.last, deleted, more, last })
    }
}

/// Removes the next entries under a prefix, and moves `after` to the last of them. Returns true if more follow.
pub(crate) fn erase_some(
    state: &mut State<'_>,
    room: RoomUid,
    prefix: &KeyPrefix,
    after: &mut Option<EntryKey>,
    budget: &mut Budget,
) -> Result<bool, TableError> {
    let Step { entries, more } = next_step(state, room, prefix.clone(), after.as_ref())?;
    for (key, entry) in entries {
        budget.charge_item_to_budget(entry.value.len());
        remove(state, room, &key, &entry, EntryChange::Expired)?;
        *after = Some(key);
    }
    Ok(more)
}

/// Removes the oldest changes of a room, which hold copies of their entries. Returns true if some are left.
pub(crate) fn forget_changes(state: &mut State<'_>, room: RoomUid) -> Result<bool, TableError> {
    let mut header = state.state_header(room)?;
    let limits = header.limits;
    header.limits.max_changes = 0;
    changes::trim(state, &mut header, room)?;
    header.limits = limits;
    state.set_state_header(room, header)?;
    Ok(header.changes > 0)
}

struct Step {
    entries: Vec<(EntryKey, Entry)>,
    /// True if further entries follow under the prefix.
    more: bool,
}

fn next_step(
    state: &State<'_>,
    room: RoomUid,
    prefix: KeyPrefix,
    after: Option<&EntryKey>,
) -> Result<Step, TableError> {
    let range = state.keys.entries(room, &KeySelector::Prefix(prefix), after);
    let (mut entries, mut budget) = (Vec::new(), Budget::new(STEP_ENTRIES));
    for pair in state.overlay.scan(&range.start, &range.end) {
        let (key, value) = pair?;
        if budget.left() == 0 {
            return Ok(Step { entries, more: true });
        }
        budget.charge_item_to_budget(value.len());
        entries.push((state.keys.parse_entry_key_from_storage_key(&key)?, Entry::decode(value)?));
    }
    Ok(Step { entries, more: false })
}
