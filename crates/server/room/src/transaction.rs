//! Defines the trait that every operation implements. An operation is one transaction over the shard's state.

use conclave_types::{JobId, RoomKeyNumber, RoomName, RoomUid, Slot};

use crate::state::State;
use crate::{ConditionOrWriteIndex, Outcome, Refusal, TableError};

/// Defines how an operation changes the shard's state. Each operation has its own file, and is listed in
/// [`crate::operation`].
pub(crate) trait Apply {
    /// Returns the room, queue, document or key-value entry that the operation changes. A retry with the same request
    /// id must have the same target.
    fn target(&self) -> Target<'_>;

    /// Returns an upper bound for the size of the operation's large fields. The proposer uses it to size log entries.
    fn payload_bytes(&self) -> usize {
        0
    }

    /// Applies the operation to `state`. If the operation is refused partway, the caller rolls back all of its changes.
    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError>;
}

/// The resource that an operation changes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Target<'a> {
    Shard,
    /// A room that is being created, identified by its hash slot and name.
    NewRoom(Slot, &'a RoomName),
    Room(RoomUid),
    /// A queue, document, key-value entry or secret of a room, identified by its name. Also identifies a commit by its
    /// hash, and a new room key by the name of its participant.
    Child(RoomUid, &'a [u8]),
    RoomKey(RoomUid, RoomKeyNumber),
    Job(RoomUid, &'a JobId),
}

/// The reason why an operation ended early. `?` converts both a refusal and a storage error into this type.
#[derive(Debug)]
pub(crate) enum ApplyError {
    /// The command is refused, and the refusal becomes its outcome.
    Refused(Refusal),
    /// A condition or write of a commit is refused, which refuses the whole commit.
    PartRefused(ConditionOrWriteIndex, Refusal),
    /// A storage error, which stops the replica.
    Table(TableError),
}

impl ApplyError {
    /// If this error is a refusal, adds to it which condition or write of the commit was refused. Returns other errors
    /// unchanged.
    pub fn attribute_to_commit_part(self, part: ConditionOrWriteIndex) -> ApplyError {
        match self {
            ApplyError::Refused(refusal) => ApplyError::PartRefused(part, refusal),
            other => other,
        }
    }
}

impl From<Refusal> for ApplyError {
    fn from(refusal: Refusal) -> Self {
        ApplyError::Refused(refusal)
    }
}

impl From<TableError> for ApplyError {
    fn from(error: TableError) -> Self {
        ApplyError::Table(error)
    }
}
