//! Records the revisions that a room has skipped.
//!
//! A room skips the revisions of earlier rooms ([`super::floor`]) and of lost writes ([`crate::jump`]). A client that
//! presents such a revision has seen a history that the room does not have.

use std::ops::Range;

use conclave_types::{Revision, RoomUid};

use crate::codec::{Reader, Record, Writer};
use crate::keys::Keys;
use crate::state::load;
use crate::{TableError, TableReads};

/// Maximum number of ranges, which keeps the record below 4 KiB. Each recovery adds one, and the oldest is dropped.
const MAX_RANGES: usize = 250;

/// Ranges of revisions that a room never had, in ascending order. Most rooms have none, and store no record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SkippedRevisions(pub(crate) Vec<Range<Revision>>);

impl SkippedRevisions {
    pub fn contains(&self, revision: Revision) -> bool {
        self.0.iter().any(|range| range.contains(&revision))
    }

    /// Returns the revision at which the room's newest skip ended, if `revision` is older than that. Revision 0 stands
    /// for a client that has seen nothing, and is never too old.
    pub fn end_after(&self, revision: Revision) -> Option<Revision> {
        self.0.last().map(|range| range.end).filter(|end| revision != Revision(0) && revision < *end)
    }

    pub(crate) fn load(reads: &(impl TableReads + ?Sized), keys: &Keys, room: RoomUid) -> Result<Self, TableError> {
        Ok(load(reads, &keys.skipped_revisions(room))?.unwrap_or_default())
    }

    /// Adds a range above all earlier ones.
    pub(crate) fn with(mut self, range: Range<Revision>) -> Self {
        if self.0.len() >= MAX_RANGES {
            self.0.remove(0);
        }
        self.0.push(range);
        self
    }
}

impl Record for SkippedRevisions {
    const NAME: &'static str = "skipped revisions";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0.len() as u64);
        for range in &self.0 {
            writer.revision(range.start);
            writer.revision(range.end);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let count = reader.varint()?;
        (0..count).map(|_| Ok(reader.revision()?..reader.revision()?)).collect::<Result<_, _>>().map(SkippedRevisions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_skipped_revisions_is_stable() {
        let skipped = SkippedRevisions::default().with(Revision(1)..Revision(4)).with(Revision(9)..Revision(300));
        assert_eq!(&skipped.encode()[..], [1, 2, 1, 4, 9, 0xac, 2]);
        assert_eq!(SkippedRevisions::decode(skipped.encode()), Ok(skipped));
    }

    #[test]
    fn oldest_range_is_dropped_at_the_limit() {
        let ranges = (1..=MAX_RANGES as u64 + 1).map(|number| Revision(2 * number)..Revision(2 * number + 1));
        let skipped = ranges.fold(SkippedRevisions::default(), SkippedRevisions::with);
        assert_eq!([2, 4].map(|revision| skipped.contains(Revision(revision))), [false, true]);
    }
}
