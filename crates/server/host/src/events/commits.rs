//! Keeps the stored events of one commit together when they are read for a subscriber.

use conclave_proto::v1;
use conclave_room::CommitSpan;
use conclave_room::read::{self, ReadLimits, StateView};
use conclave_room_wire::entries;
use conclave_types::{KeySelector, Revision, RoomUid, ShardId};

use crate::faults::Fault;
use crate::shard::tables::SnapshotTables;
use crate::shard::{Shard, broken};

/// Finds the commit that contains a given revision. If revisions are looked up in ascending order, storage is read at
/// most once per commit.
pub struct CommitLookup<'a> {
    tables: &'a SnapshotTables,
    shard_id: ShardId,
    room: RoomUid,
    /// Cache of the last storage read: the revision that was looked up, and the first commit that ends at or after that
    /// revision.
    last_read: Option<(Revision, Option<CommitSpan>)>,
}

impl<'a> CommitLookup<'a> {
    pub fn new(shard: &Shard, tables: &'a SnapshotTables, room: RoomUid) -> Self {
        CommitLookup { tables, shard_id: shard.id(), room, last_read: None }
    }

    /// If `revision` belongs to a commit that spans several revisions, returns that commit's last revision. Otherwise
    /// returns 0.
    pub fn commit_revision(&mut self, revision: Revision) -> Result<Revision, Fault> {
        let next = match self.last_read {
            Some((from, next)) if from <= revision && next.is_none_or(|next| revision <= next.last) => next,
            _ => read::first_commit_ending_at_or_after(self.tables, self.shard_id, self.room, revision)
                .map_err(broken)?,
        };
        self.last_read = Some((revision, next));
        Ok(next.filter(|next| next.first <= revision).map(|commit| commit.last).unwrap_or_default())
    }

    /// Reads a page of the changes after revision `after` to the key-value entries that `selector` matches. If `limits`
    /// would end the page inside a commit, reads on to the end of that commit. Returns the events and the revision up
    /// to which the changes were read.
    pub fn read_entry_change_events(
        &mut self,
        view: &StateView<'_, SnapshotTables>,
        selector: &KeySelector,
        after: Revision,
        limits: ReadLimits,
    ) -> Result<(Vec<v1::Event>, Revision), Fault> {
        let read = |after, limits| view.changes(after, |key| selector.matches(key), limits).map_err(broken);
        let mut page = read(after, limits)?;
        let end = self.commit_revision(page.read_to)?;
        while page.read_to < end {
            let rest = read(page.read_to, ReadLimits { count: (end.0 - page.read_to.0) as usize, ..limits })?;
            page.changes.extend(rest.changes.into_iter().take_while(|change| change.revision <= end));
            page.read_to = rest.read_to.min(end);
        }
        let mut events = Vec::with_capacity(page.changes.len());
        for change in page.changes {
            events.push(v1::Event {
                commit_revision: self.commit_revision(change.revision)?.0,
                ..entries::event(change)
            });
        }
        Ok((events, page.read_to))
    }
}
