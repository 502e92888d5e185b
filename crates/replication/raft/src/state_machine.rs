//! The trait through which a group applies its committed entries.

use std::any::Any;

use bytes::Bytes;
use conclave_storage::{EngineError, WriteBatch};

/// One committed entry.
#[derive(Debug, Clone)]
pub struct Committed {
    /// Index of the entry in the group's log. The state machine sees gaps in the indexes, because it never gets blank
    /// entries or membership entries.
    pub index: u64,
    pub payload: Bytes,
    /// True if the task that proposed the entry is on this node and waits for the reply. If false, the state machine's
    /// reply is dropped.
    pub awaited: bool,
}

/// The result of applying an entry, returned to the proposer on this node.
pub type Reply = Box<dyn Any + Send>;

/// Fatal error of a state machine. The replica stops, while the process's other groups keep running.
#[derive(Debug, thiserror::Error)]
pub enum StateMachineError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The log entry cannot be decoded, because a newer version of Conclave wrote it or because it is damaged.
    #[error("entry {index} cannot be applied: {reason}")]
    Entry { index: u64, reason: String },
}

/// Key class (the byte after the prefix) of the keys whose values may differ between replicas. The state machine
/// writes these keys when it applies entries. Each replica may later replace the values with equivalent data on its
/// own, for example by merging a document's updates.
pub const LOCAL_CLASS: u8 = 0x06;

/// Applies committed entries of one shard, or of the metadata group. All its keys are in `Family::State`, and begin
/// with the shard's prefix or the group id, followed by a class byte of 0x01 or above. Class 0x00 is this crate's.
pub trait StateMachine: Send + 'static {
    /// Applies entries in order and returns one reply for each. Must be deterministic. Reads go to the engine, and all
    /// writes must go into `writes`. That batch is written after this call returns, atomically with the applied log id.
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError>;

    /// Called once the writes of the last `apply` are readable, and before replies are sent. The state machine may run
    /// the side effects of the applied entries in this call.
    fn written(&mut self);

    /// Called after a snapshot replaced the state. Everything derived from the old state must be discarded.
    fn replaced(&mut self) -> Result<(), StateMachineError>;
}
