//! Encodes the outcome of a commit that took effect.
//!
//! Each write's outcome is encoded as for a standalone write, except for its revision. The revision is stored as its
//! distance from the commit's last revision. That distance usually takes one byte, however high the room's revision is.

use conclave_types::Revision;

use super::read_non_commit_outcome;
use crate::codec::{Reader, Writer, damaged};
use crate::{Committed, Outcome, TableError};

pub(super) fn write(committed: &Committed, writer: &mut Writer) -> Result<(), TableError> {
    writer.revision(committed.first_revision);
    writer.revision(committed.revision);
    for result in &committed.results {
        super::write(&toggle_absolute_and_relative_revision(result.clone(), committed.revision)?, writer)?;
    }
    Ok(())
}

pub(super) fn read(reader: &mut Reader) -> Result<Committed, TableError> {
    let mut committed =
        Committed { first_revision: reader.revision()?, revision: reader.revision()?, results: Vec::new() };
    while !reader.is_at_end() {
        let result = read_non_commit_outcome(reader.u8()?, reader)?;
        committed.results.push(toggle_absolute_and_relative_revision(result, committed.revision)?);
    }
    Ok(committed)
}

/// Converts the outcome's revision into its distance below `last`, the commit's last revision. Calling the function
/// again converts the distance back, because both directions compute `last` minus the value.
fn toggle_absolute_and_relative_revision(mut outcome: Outcome, last: Revision) -> Result<Outcome, TableError> {
    let (Outcome::EntryPut { revision, .. }
    | Outcome::EntryAdded { revision, .. }
    | Outcome::EntryDeleted { revision, .. }
    | Outcome::FileWritten { revision, .. }
    | Outcome::FileDeleted { revision, .. }
    | Outcome::Sent { revision, .. }
    | Outcome::Settled { revision, .. }
    | Outcome::Appended { revision, .. }
    | Outcome::RoomUpdated { revision }
    | Outcome::Posted { revision }
    | Outcome::Pushed { revision }) = &mut outcome
    else {
        return Err(damaged("outcome of a commit", "it has a write that commits do not allow"));
    };
    let distance = last.0.checked_sub(revision.0);
    *revision = Revision(distance.ok_or_else(|| damaged("outcome of a commit", "a write is newer than the commit"))?);
    Ok(outcome)
}

#[cfg(test)]
mod tests {
    use conclave_types::limits::MAX_COMMIT_WRITES;

    use super::*;
    use crate::stored_outcome::{decode, encode};

    #[test]
    fn outcome_of_a_commit_has_stable_bytes() {
        let put = Outcome::EntryPut { revision: Revision(8), previous: None };
        let results = vec![put, Outcome::Posted { revision: Revision(9) }];
        let outcome = Outcome::Committed(Committed { first_revision: Revision(8), revision: Revision(9), results });
        let bytes = encode(&outcome).unwrap();
        assert_eq!(&bytes[..], [23, 8, 9, 20, 1, 11, 0]);
        assert_eq!(decode(bytes), Ok(outcome));
    }

    #[test]
    fn outcome_of_128_sends_with_high_revision_and_item_numbers_takes_at_most_1_kib() {
        let (first, count) = (1 << 50, MAX_COMMIT_WRITES as u64);
        let sent = |step| Outcome::Sent {
            first_item: 30_000_000_000 + step,
            revision: Revision(first + step),
            duplicates: vec![],
        };
        let (first_revision, revision) = (Revision(first), Revision(first + count - 1));
        let outcome =
            Outcome::Committed(Committed { first_revision, revision, results: (0..count).map(sent).collect() });
        let bytes = encode(&outcome).unwrap();
        assert!(bytes.len() <= 1 << 10, "{} bytes", bytes.len());
        assert_eq!(decode(bytes), Ok(outcome));
    }
}
