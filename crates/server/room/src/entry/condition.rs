//! Checks the condition of a write to an entry.

use conclave_types::{KeyPrefix, Revision, RoomUid};

use super::{Entry, changes, expire};
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{Refusal, SkippedRevisions};

/// A condition that must hold for a write to take effect. An expired entry counts as absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryCondition {
    Absent,
    Present,
    /// The entry exists, and its last write has this revision.
    Revision(Revision),
    /// No entry under `prefix` has been written, been deleted or expired after revision `since`.
    ///
    /// To check the condition, each replica reads all stored changes after `since`. To keep that read short, the leader
    /// itself checks the changes that exist before it proposes the write. The leader then raises `since` to the last
    /// revision that it checked.
    Unchanged {
        prefix: KeyPrefix,
        since: Revision,
    },
}

impl EntryCondition {
    pub(super) fn payload_bytes(&self) -> usize {
        if let EntryCondition::Unchanged { prefix, .. } = self { prefix.as_bytes().len() } else { 0 }
    }

    pub(super) fn check(&self, state: &mut State<'_>, room: RoomUid, entry: Option<&Entry>) -> Result<(), ApplyError> {
        let revision = entry.map(|entry| entry.revision);
        let holds = match self {
            EntryCondition::Absent => revision.is_none(),
            EntryCondition::Present => revision.is_some(),
            EntryCondition::Revision(expected) => revision == Some(*expected),
            EntryCondition::Unchanged { prefix, since } => {
                return check_no_change_under_prefix(state, room, prefix, *since);
            }
        };
        if holds { Ok(()) } else { Err(Refusal::EntryDiffers { revision: revision.unwrap_or_default() }.into()) }
    }
}

pub(crate) fn check_no_change_under_prefix(
    state: &mut State<'_>,
    room: RoomUid,
    prefix: &KeyPrefix,
    since: Revision,
) -> Result<(), ApplyError> {
    let (header, revision) = (state.state_header(room)?, state.revision(room)?);
    if since > revision {
        return Err(Refusal::RevisionAhead { revision }.into());
    }
    if since < header.trimmed_to {
        return Err(Refusal::RevisionTooOld { kept_after: header.trimmed_to }.into());
    }
    if let Some(kept_after) = SkippedRevisions::load(&state.overlay, &state.keys, room)?.end_after(since) {
        return Err(Refusal::RevisionTooOld { kept_after }.into());
    }
    for stored in changes::after(&state.overlay, &state.keys, room, since) {
        let (revision, record) = stored?;
        if prefix.matches(&record.key) {
            return Err(Refusal::PrefixChanged { revision }.into());
        }
    }
    if expire::may_have_expired_under(&state.overlay, &state.keys, &header, room, prefix, state.clock())? {
        return Err(Refusal::PrefixChanged { revision: Revision(0) }.into());
    }
    Ok(())
}
