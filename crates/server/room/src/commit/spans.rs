//! Stores the first and the last revision of each recent commit in a room.
//!
//! Messages, document updates and entry changes are stored by revision, and do not say which commit made them. A
//! subscriber that catches up from storage looks the commit up here, so that it gets all events of the commit in one
//! batch. A commit that takes a single revision needs no record.

use conclave_types::{Revision, RoomUid};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Keys;
use crate::state::{State, load};
use crate::{TableError, TableReads, Tables};

/// Number of commit records by which a room may exceed its limit on such records. When the room has that many extra
/// records, one scan deletes all the extra records.
const TRIM_STEP: u64 = 256;

/// The range of consecutive revisions that the writes of one commit received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommitSpan {
    pub first: Revision,
    pub last: Revision,
}

/// Record of a commit's range of revisions. The record's key holds the last revision, and its value holds the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CommitSpanRecord {
    pub first: Revision,
}

/// Summary of the records in which a room stores the first and last revision of each commit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct StoredCommitsSummary {
    pub count: u64,
    /// Last revision of the newest commit whose record was deleted, or 0 if none was.
    pub trimmed_to: Revision,
}

/// Stores a record with the first and last revision of a commit. When the room has `limit` + `TRIM_STEP` such records,
/// deletes the oldest `TRIM_STEP` records.
pub(crate) fn record(state: &mut State<'_>, room: RoomUid, span: CommitSpan, limit: u64) -> Result<(), TableError> {
    let summary_key = state.keys.commit_summary_key(room);
    let mut summary: StoredCommitsSummary = load(&state.overlay, &summary_key)?.unwrap_or_default();
    state.overlay.put(state.keys.commit(room, span.last), CommitSpanRecord { first: span.first }.encode());
    summary.count += 1;
    if summary.count >= limit + TRIM_STEP {
        let oldest = commits_ending_after_revision(&state.overlay, &state.keys, room, summary.trimmed_to)
            .take(TRIM_STEP as usize);
        for span in oldest.collect::<Result<Vec<_>, _>>()? {
            state.overlay.delete(state.keys.commit(room, span.last));
            summary = StoredCommitsSummary { count: summary.count - 1, trimmed_to: span.last };
        }
    }
    state.overlay.put(summary_key, summary.encode());
    Ok(())
}

/// Iterates over the revision ranges of the stored commits that end after `revision`, oldest first.
pub(crate) fn commits_ending_after_revision<'a>(
    reads: &'a (impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    revision: Revision,
) -> impl Iterator<Item = Result<CommitSpan, TableError>> + 'a {
    let range = keys.key_range_of_later_commits(room, revision);
    reads.scan(&range.start, &range.end).map(|pair| {
        let (key, value) = pair?;
        Ok(CommitSpan { first: CommitSpanRecord::decode(value)?.first, last: Keys::parse_trailing_revision(&key)? })
    })
}

impl Record for CommitSpanRecord {
    const NAME: &'static str = "commit";

    fn write(&self, writer: &mut Writer) {
        writer.revision(self.first);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(CommitSpanRecord { first: reader.revision()? })
    }
}

impl Record for StoredCommitsSummary {
    const NAME: &'static str = "summary of commits";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.count);
        writer.revision(self.trimmed_to);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(StoredCommitsSummary { count: reader.varint()?, trimmed_to: reader.revision()? })
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, ShardId, Slot};

    use super::*;
    use crate::Warm;
    use crate::memory::MemoryTables;

    #[test]
    fn records_of_commits_have_stable_bytes() {
        let (record, summary) =
            (CommitSpanRecord { first: Revision(7) }, StoredCommitsSummary { count: 2, trimmed_to: Revision(5) });
        assert_eq!((&record.encode()[..], &summary.encode()[..]), (&[1, 7][..], &[1, 2, 5][..]));
        assert_eq!(
            (CommitSpanRecord::decode(record.encode()), StoredCommitsSummary::decode(summary.encode())),
            (Ok(record), Ok(summary))
        );
    }

    #[test]
    fn only_the_newest_commit_revision_ranges_are_kept_when_a_room_exceeds_the_limit() {
        let (tables, room, limit) = (MemoryTables::default(), RoomUid { slot: Slot(1), number: RoomNumber(1) }, 10);
        let mut state = State::new(ShardId(0), &tables, Warm::default()).unwrap();
        let span = |number: u64| CommitSpan { first: Revision(3 * number), last: Revision(3 * number + 1) };
        let commits = limit + 2 * TRIM_STEP;
        (1..=commits).for_each(|number| record(&mut state, room, span(number), limit).unwrap());
        let stored: Result<Vec<_>, _> =
            commits_ending_after_revision(&state.overlay, &state.keys, room, Revision(0)).collect();
        assert_eq!(stored.unwrap(), (commits - limit + 1..=commits).map(span).collect::<Vec<_>>());
    }
}
