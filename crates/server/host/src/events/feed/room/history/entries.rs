//! Reads the stored changes of state entries for a watcher of the whole room.

use std::collections::VecDeque;

use conclave_room::read::{ReadLimits, StoredEntryChange};
use conclave_types::Revision;

use crate::events::feed::element::{ELEMENT_BYTES, ELEMENT_EVENTS};
use crate::events::feed::place::SubscriptionContext;
use crate::faults::Fault;
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;
use crate::state::reads;

/// Reader of the stored state entry changes that one watcher is allowed to see.
pub struct EntryChangeReader {
    pub waiting: VecDeque<StoredEntryChange>,
    /// Revision up to which changes have been read from storage.
    read_to: Revision,
}

impl EntryChangeReader {
    pub fn after(revision: Revision) -> Self {
        EntryChangeReader { waiting: VecDeque::new(), read_to: revision }
    }

    /// Refills `waiting` from storage if `waiting` is empty and the reader has not reached the revision `upto`.
    ///
    /// The room may have deleted old changes from its history before the reader reached them. In that case, returns the
    /// revision of the newest deleted change. Otherwise returns `None`.
    pub fn refill(
        &mut self,
        at: &SubscriptionContext,
        tables: &SnapshotTables,
        upto: Revision,
    ) -> Result<Option<Revision>, Fault> {
        if !self.waiting.is_empty() || self.read_to >= upto {
            return Ok(None);
        }
        let view = reads::view(at.room_on_leader(), tables)?;
        let trimmed_to = view.header().map_err(broken)?.trimmed_to;
        let lost_to = (self.read_to < trimmed_to).then_some(trimmed_to);
        self.read_to = self.read_to.max(trimmed_to);
        while self.waiting.is_empty() && self.read_to < upto {
            let limits = ReadLimits { count: ELEMENT_EVENTS, bytes: ELEMENT_BYTES };
            let page = view.changes(self.read_to, |key| at.claims.may_read_state_entry(key), limits).map_err(broken)?;
            (self.waiting, self.read_to) = (page.changes.into(), page.read_to);
        }
        Ok(lost_to)
    }
}
