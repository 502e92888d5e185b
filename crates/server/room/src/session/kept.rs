//! Stores the outcomes of a session's commands, so that a resent command gets its original outcome. All of a session's
//! outcomes from one log entry share one key.

use std::ops::Range;

use bytes::Bytes;
use conclave_types::{RoomUid, Sequence, SessionId};

use super::SessionRecord;
use crate::codec::{Reader, Record, Writer, damaged};
use crate::state::{State, load};
use crate::{Outcome, TableError, stored_outcome};

/// Describes the outcomes that one log entry stored for a session: their first and last sequence numbers and their
/// count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StoredOutcomeRange {
    pub first: Sequence,
    pub last: Sequence,
    pub count: u32,
}

/// Outcomes of one session's commands in the log entry that is being applied. Once the whole entry is applied, they are
/// stored together under one key.
///
/// The outcomes are encoded into one shared buffer, to avoid many small allocations. Most log entries have hundreds of
/// outcomes of a few bytes each.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SessionOutcomesInLogEntry {
    encoded: Writer,
    /// Byte range in `encoded` of the outcome for each sequence number.
    outcomes: Vec<(Sequence, Range<usize>)>,
}

impl SessionOutcomesInLogEntry {
    /// Appends the outcome of the frame numbered `sequence`. That number must be higher than all sequence numbers added
    /// before.
    pub fn push(&mut self, sequence: Sequence, outcome: &Outcome) -> Result<(), TableError> {
        self.encoded.varint(sequence.0 - self.last().0);
        let outcome = self.encoded.write_with_length_prefix(|writer| stored_outcome::write(outcome, writer))?;
        self.outcomes.push((sequence, outcome));
        Ok(())
    }

    pub fn first(&self) -> Sequence {
        self.outcomes.first().map_or(Sequence(0), |(sequence, _)| *sequence)
    }

    pub fn last(&self) -> Sequence {
        self.outcomes.last().map_or(Sequence(0), |(sequence, _)| *sequence)
    }

    pub fn range(&self) -> StoredOutcomeRange {
        StoredOutcomeRange { first: self.first(), last: self.last(), count: self.outcomes.len() as u32 }
    }

    fn find(&self, sequence: Sequence) -> Option<Bytes> {
        let index = self.outcomes.binary_search_by_key(&sequence, |(sequence, _)| *sequence).ok()?;
        Some(Bytes::copy_from_slice(self.encoded.written(&self.outcomes[index].1)))
    }
}

impl Record for SessionOutcomesInLogEntry {
    const NAME: &'static str = "stored outcomes";

    fn write(&self, writer: &mut Writer) {
        writer.rest(self.encoded.written(&(0..self.encoded.len())));
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (mut open, mut before) = (SessionOutcomesInLogEntry::default(), 0u64);
        while !reader.is_at_end() {
            let step = reader.varint()?;
            before = before.checked_add(step).ok_or_else(|| reader.damaged("sequence"))?;
            let outcome = reader.bytes()?;
            open.encoded.varint(step);
            open.encoded.bytes(&outcome);
            let end = open.encoded.len();
            open.outcomes.push((Sequence(before), end - outcome.len()..end));
        }
        Ok(open)
    }

    fn expected_bytes(&self) -> usize {
        self.encoded.len()
    }
}

/// Returns the stored outcome for a sequence number, if any.
pub(crate) fn find(
    state: &mut State<'_>,
    room: RoomUid,
    session: SessionId,
    record: &SessionRecord,
    sequence: Sequence,
) -> Result<Option<Outcome>, TableError> {
    let mut kept = state.session_outcomes_in_log_entry(room, session).find(sequence);
    let range = record.kept.iter().find(|range| (range.first..=range.last).contains(&sequence));
    if let (None, Some(range)) = (&kept, range) {
        let stored: Option<SessionOutcomesInLogEntry> =
            load(&state.overlay, &state.keys.stored_outcomes_key(room, session, range.first.0))?;
        kept = stored.ok_or_else(|| damaged(SessionOutcomesInLogEntry::NAME, "missing"))?.find(sequence);
    }
    kept.map(stored_outcome::decode).transpose()
}

#[cfg(test)]
mod tests {
    use conclave_types::Revision;
    use proptest::prelude::*;

    use super::*;
    use crate::{Committed, Refusal};

    #[test]
    fn session_outcomes_encoding_is_stable() {
        let unknown = Outcome::Refused(Refusal::DeliveryUnknown { index: 4 });
        let mut open = SessionOutcomesInLogEntry::default();
        let sent = Outcome::Sent { first_item: 3, revision: Revision(8), duplicates: vec![] };
        open.push(Sequence(7), &sent).unwrap();
        open.push(Sequence(9), &unknown).unwrap();
        assert_eq!(&open.encode()[..], [1, 7, 3, 4, 3, 8, 2, 3, 6, 6, 4]);
        assert_eq!(SessionOutcomesInLogEntry::decode(open.encode()), Ok(open));
    }

    #[test]
    fn outcomes_are_found_and_round_trip_when_one_of_them_is_a_long_commit_outcome() {
        let posted = |revision| Outcome::Posted { revision: Revision(revision) };
        let results = (2..=101).map(posted).collect();
        let long = Outcome::Committed(Committed { first_revision: Revision(2), revision: Revision(101), results });
        let outcomes = [(Sequence(1), posted(1)), (Sequence(2), long), (Sequence(3), posted(102))];
        let mut open = SessionOutcomesInLogEntry::default();
        outcomes.iter().for_each(|(sequence, outcome)| open.push(*sequence, outcome).unwrap());
        assert!(open.find(Sequence(2)).unwrap().len() > 127);
        for (sequence, outcome) in outcomes {
            assert_eq!(open.find(sequence).map(stored_outcome::decode), Some(Ok(outcome)));
        }
        assert_eq!(SessionOutcomesInLogEntry::decode(open.encode()), Ok(open));
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes: Vec<u8>) {
            let _ = SessionOutcomesInLogEntry::decode(bytes.into());
        }
    }
}
