//! Applies a commit: several writes to one room that take effect together or not at all.
//!
//! The writes are ordinary operations. They run in order under the savepoint of the commit's command, so each write
//! sees the earlier ones, and one refusal rolls all of them back. Each change takes its own revision. No other command
//! runs in between, so the revisions of a commit are consecutive. [`spans`] stores the first and the last of them.

pub(crate) mod condition;
pub(crate) mod spans;

use bytes::Bytes;
use conclave_types::limits::MAX_STORED_COMMITS;
use conclave_types::{Revision, RoomUid};

use crate::advance::Budget;
use crate::queue::send::MAX_DROPS;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Operation, Outcome, Refusal, TableError};

use condition::{CommitCondition, require_current_deliveries};
use spans::CommitSpan;

/// Checks conditions, and then applies all writes or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    pub room: RoomUid,
    /// Hash of the client's request, or empty if the request has no request id. A retry must have the same hash.
    pub digest: Bytes,
    pub conditions: Vec<CommitCondition>,
    /// The operations to apply to `room`. Each must be of a kind for which [`Commit::allows`] is true.
    pub writes: Vec<Operation>,
}

/// A condition or a write of a commit, by its index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConditionOrWriteIndex {
    Condition(u32),
    Write(u32),
}

/// The result of a commit that took effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// Revision of the commit's first change, or 0 if no write changed anything.
    pub first_revision: Revision,
    /// The room's revision after the commit.
    pub revision: Revision,
    /// The outcome of each write.
    pub results: Vec<Outcome>,
}

impl Commit {
    /// True if the operation may be a write of a commit.
    pub fn allows(operation: &Operation) -> bool {
        matches!(
            operation,
            Operation::PutEntry(_)
                | Operation::AddToEntry(_)
                | Operation::DeleteEntry(_)
                | Operation::SendItems(_)
                | Operation::AckDeliveries(_)
                | Operation::NackDeliveries(_)
                | Operation::PostMessage(_)
                | Operation::PushUpdate(_)
                | Operation::PutFile(_)
                | Operation::FinishUpload(_)
                | Operation::MoveFile(_)
                | Operation::DeleteFile(_)
                | Operation::AppendToStream(_)
                | Operation::CloseStream(_)
                | Operation::UpdateJob(_)
                | Operation::AddToTrash(_)
                | Operation::TakeFromTrash(_)
        )
    }
}

impl Apply for Commit {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, &self.digest)
    }

    fn payload_bytes(&self) -> usize {
        /// Estimated size of the names and numbers that a write has besides its payload.
        const WRITE_BYTES: usize = 128;
        let conditions: usize = self.conditions.iter().map(CommitCondition::payload_bytes).sum();
        conditions + self.writes.iter().map(|write| write.payload_bytes() + WRITE_BYTES).sum::<usize>()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let Commit { room, conditions, writes, .. } = self;
        let before = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?.revision;
        for (index, condition) in (0..).zip(&conditions) {
            condition
                .check(state, room)
                .map_err(|error| error.attribute_to_commit_part(ConditionOrWriteIndex::Condition(index)))?;
        }
        // All sends share one budget, so that a commit drops no more items from full queues than a single send does.
        let mut drops = Budget::new(MAX_DROPS);
        let mut results = Vec::with_capacity(writes.len());
        for (index, write) in (0..).zip(writes) {
            let result = apply_write(state, room, write, &mut drops);
            results.push(result.map_err(|error| error.attribute_to_commit_part(ConditionOrWriteIndex::Write(index)))?);
        }
        let span = CommitSpan { first: before.next(), last: state.revision(room)? };
        if span.last > span.first {
            spans::record(state, room, span, MAX_STORED_COMMITS)?;
            state.group_changes_into_one_commit(room, span);
        }
        let first_revision = if span.last > before { span.first } else { Revision(0) };
        Ok(Outcome::Committed(Committed { first_revision, revision: span.last, results }))
    }
}

fn apply_write(
    state: &mut State<'_>,
    room: RoomUid,
    write: Operation,
    drops: &mut Budget,
) -> Result<Outcome, ApplyError> {
    if !Commit::allows(&write) || write.room() != Some(room) {
        return Err(TableError("a commit has a write that the leader must refuse".to_owned()).into());
    }
    let mut outcome = match write {
        Operation::SendItems(send) => send.apply_with_drop_budget(state, drops)?,
        write => write.apply(state)?,
    };
    match &mut outcome {
        Outcome::Settled { results, .. } => require_current_deliveries(results)?,
        Outcome::FileWritten { file, .. } => *file = None,
        &mut Outcome::StepStored { revision, .. } => outcome = Outcome::RoomUpdated { revision },
        _ => {}
    }
    Ok(outcome)
}
