//! Helpers that build commits for the room `ROOM`, and their expected outcomes.

use bytes::Bytes;
use conclave_types::Revision;

use super::ROOM;
use crate::operation::Commit;
use crate::{CommitCondition, Committed, ConditionOrWriteIndex, DeliveryResult, Operation, Outcome, Refusal};

pub fn commit(writes: impl IntoIterator<Item = Operation>) -> Operation {
    commit_if([], writes)
}

pub fn commit_if(
    conditions: impl IntoIterator<Item = CommitCondition>,
    writes: impl IntoIterator<Item = Operation>,
) -> Operation {
    let (conditions, writes) = (conditions.into_iter().collect(), writes.into_iter().collect());
    Commit { room: ROOM, digest: Bytes::from_static(b"digest"), conditions, writes }.into()
}

/// Returns the outcome of a commit that took the revisions from `first` to `last`.
pub fn committed(first: u64, last: u64, results: impl IntoIterator<Item = Outcome>) -> Outcome {
    let (first_revision, revision) = (Revision(first), Revision(last));
    Outcome::Committed(Committed { first_revision, revision, results: results.into_iter().collect() })
}

pub fn commit_refused_at_condition(index: u32, refusal: Refusal) -> Outcome {
    Outcome::CommitRefused { part: ConditionOrWriteIndex::Condition(index), refusal }
}

pub fn commit_refused_at_write(index: u32, refusal: Refusal) -> Outcome {
    Outcome::CommitRefused { part: ConditionOrWriteIndex::Write(index), refusal }
}

/// Returns the outcome of an ack or nack of `count` deliveries that were all in flight.
pub fn settled(count: usize, revision: u64) -> Outcome {
    Outcome::Settled { results: vec![DeliveryResult::Done; count], revision: Revision(revision) }
}

pub fn posted(revision: u64) -> Outcome {
    Outcome::Posted { revision: Revision(revision) }
}

pub fn pushed(revision: u64) -> Outcome {
    Outcome::Pushed { revision: Revision(revision) }
}
