//! The trait through which a group applies its committed entries.

use std::any::Any;

use bytes::Bytes;
use conclave_storage::{EngineError, WriteBatch};

/// One committed entry.
#[derive(Debug, Clone)]
pub struct Committed {
    /// Position in the group's log; positions that carry no payload (blank, membership) are left out.
    pub index: u64,
    pub payload: Bytes,
    /// True if a proposer on this node waits for the reply. Otherwise the reply is dropped.
    pub awaited: bool,
}

/// The result of applying an entry, returned to the proposer on this node.
pub type Reply = Box<dyn Any + Send>;

/// Fatal error of a state machine. The replica stops, while the process's other groups keep running.
#[derive(Debug, thiserror::Error)]
pub enum StateMachineError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The entry cannot be understood: written by a newer version, or damaged.
    #[error("entry {index} cannot be applied: {reason}")]
    Entry { index: u64, reason: String },
}

/// Key class (the byte after the group id) of the state keys that a replica may rewrite without replication. Apply
/// writes these keys too, and a local write may replace them with equivalent data.
pub const LOCAL_CLASS: u8 = 0x06;

/// Applies committed entries of one group. All its keys are in `Family::State` and begin with the group id, big-endian,
/// followed by a class byte of 0x01 or above. Class 0x00 is reserved for this crate (applied log id, membership).
pub trait StateMachine: Send + 'static {
    /// Applies entries in order and returns one reply for each. Must be deterministic. Reads go to the engine, and all
    /// writes must go into `writes`. That batch is written after this call returns, atomically with the applied log id.
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError>;

    /// Called once the writes of the last `apply` are readable and before replies are sent. Side effects may run now.
    fn written(&mut self);

    /// Called after a snapshot replaced the state. Everything derived from the old state must be discarded.
    fn replaced(&mut self) -> Result<(), StateMachineError>;
}
