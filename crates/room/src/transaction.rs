//! Defines the interface of an operation, which is one transaction over the shard's state.

use conclave_types::{RoomName, RoomUid, Slot};

use crate::state::State;
use crate::{Outcome, Refusal, TableError};

/// Behaviour of an operation. Each operation has its own file and a line in the list in [`crate::operation`].
pub(crate) trait Apply {
    /// Returns the resource that the operation changes. A retry with the same request id must name the same one.
    fn target(&self) -> Target<'_>;

    /// Returns an upper bound for the size of the operation's large fields. The proposer uses it to size log entries.
    fn payload_bytes(&self) -> usize {
        0
    }

    /// Changes the state. After a refusal the caller rolls all changes back.
    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError>;
}

/// The resource that an operation changes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Target<'a> {
    Shard,
    /// A room that has no number yet.
    NewRoom(Slot, &'a RoomName),
    Room(RoomUid),
    /// A queue, document or state entry of a room, by its name.
    Child(RoomUid, &'a [u8]),
}

/// The reason why an operation ended early. `?` converts both a refusal and a storage error into this type.
#[derive(Debug)]
pub(crate) enum ApplyError {
    /// The command is refused, and the refusal becomes its outcome.
    Refused(Refusal),
    /// A storage error, which stops the replica.
    Table(TableError),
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
