//! The record of a test run: the operations and their outcomes, the messages that subscribers of each room's message
//! log received, the injected faults, and each room's final state.
//!
//! Times are microseconds since the start of the run, on one monotonic clock. A history is saved as the serde JSON of
//! these types (see `tests/README.md`), so that other tools can check it too.

mod commit;
mod file;
mod job;
mod queue;
mod rare_call;
mod state;
pub mod value;
mod wait;

use std::fs::File;
use std::io::BufWriter;
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

pub use commit::{
    Commit, CommitEvent, CommitEventKind, CommitHistory, CommitReply, CommitWatcherRecord, CommitWrite,
    FinalCommitRoomState, Listing, ReceivedEventBatch, WatchMethod, WorkerDelivery, result_key,
};
pub use file::{FileChange, FileHistory, FileListing, FileOutcome, FileWrite};
pub use job::{Conclusion, JobEnding, JobHistory, JobRecord, StreamPart};
pub use queue::{
    Consumption, DeadLetter, DeadLetterReason, Failure, ItemOptions, QueueRules, Received, StreamDelivery, numbered,
};
pub use rare_call::{InfrequentCall, InfrequentOperationRecord, RareOutcome};
pub use state::{
    ChangeKind, Entry, EntryAction, EntryChange, EntryWrite, RetainedEntryChanges, SnapshotWithLaterChanges, Watch,
};
pub use value::{Value, Values, tokens};
pub use wait::{EndedWait, Spawn, WaitEnd, WaitHistory, WaitingJob};

/// Format identifier stored in each history file.
pub const FORMAT: &str = "conclave-history/1";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    pub format: String,
    pub seed: u64,
    /// Room names. Elsewhere a room is identified by its index in this list.
    pub rooms: Vec<String>,
    /// The queues that exist in each room. Elsewhere a queue is identified by its index in this list.
    #[serde(default)]
    pub queues: Vec<QueueRules>,
    /// Sorted by invocation time.
    pub operations: Vec<Operation>,
    /// The less frequent operations, sorted by invocation time.
    #[serde(default)]
    #[serde(rename = "errands")]
    pub rare_operations: Vec<InfrequentOperationRecord>,
    pub transcripts: Vec<Transcript>,
    #[serde(default)]
    pub consumptions: Vec<Consumption>,
    #[serde(default)]
    pub watches: Vec<Watch>,
    #[serde(default)]
    pub commits: CommitHistory,
    #[serde(default)]
    pub files: FileHistory,
    #[serde(default)]
    pub jobs: JobHistory,
    #[serde(default)]
    pub waits: WaitHistory,
    pub faults: Vec<Fault>,
    /// The final state of each room.
    pub endings: Vec<Ending>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Number of the workload task (actor) that made the call. An actor makes one call at a time, except when it posts
    /// a burst of messages, or reads a lock while renewing it.
    pub actor: u32,
    /// The session that carried the operation; `None` for a unary call.
    pub session: Option<u32>,
    pub room: usize,
    pub invoked: u64,
    /// Time of the reply; `None` if there was none.
    pub answered: Option<u64>,
    pub call: Call,
    pub outcome: Outcome,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    Post {
        value: Value,
        /// True for a retry of an acknowledged post, with the same request id.
        again: bool,
    },
    Send {
        queue: u16,
        values: Vec<Value>,
        /// Options for each value; empty if all items use the defaults.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        options: Vec<ItemOptions>,
    },
    Receive {
        queue: u16,
        lease_ms: u64,
    },
    Ack {
        queue: u16,
        deliveries: Vec<Delivery>,
    },
    /// Nacks or rejects deliveries. The reply is recorded with the same types as the reply to an ack (`Answer::Acked`).
    /// For a nack, `AckResult::Acked` therefore means that the nack succeeded.
    Nack {
        queue: u16,
        deliveries: Vec<Delivery>,
        /// Redelivery delay; `None` uses the queue's default.
        delay_ms: Option<u64>,
        /// True to dead-letter the items immediately.
        reject: bool,
    },
    /// Extends leases to `lease_ms` from now. The reply has the same form as for an ack.
    Extend {
        queue: u16,
        deliveries: Vec<Delivery>,
        lease_ms: u64,
    },
    Push {
        document: u16,
        value: Value,
    },
    /// Reads the room. Like every read of the workload, it must be linearizable.
    GetRoom,
    GetQueue {
        queue: u16,
    },
    ListQueues,
    DescribeDocument {
        document: u16,
    },
    ListDocuments,
    WriteEntry(EntryWrite),
    GetEntry {
        key: String,
    },
    ListEntries {
        prefix: String,
    },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Delivery {
    pub item: u64,
    pub attempt: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The operation succeeded, and the reply carried this room revision.
    Ok { revision: u64, answer: Answer },
    /// The operation was rejected and certainly had no effect.
    Refused { reason: String },
    /// A conditional write of a key-value entry had no effect, because its condition did not hold. `entry_revision` is
    /// the entry's actual revision, or 0 if the entry was absent.
    ConditionFailed { entry_revision: u64 },
    /// The operation may have taken effect: it timed out, the stream was lost, or the cluster reported an unknown
    /// outcome.
    Unknown { why: String },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The reply contains only the revision.
    Done,
    Sent {
        first_item: u64,
        /// Indexes, within the send request, of the items that the queue dropped because it had already seen their
        /// message id.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        duplicates: Vec<u32>,
    },
    Received {
        deliveries: Vec<Received>,
    },
    Acked {
        results: Vec<AckResult>,
    },
    /// A queue's size.
    Counted {
        size: u64,
    },
    /// A document's tokens.
    Holds {
        values: Values,
    },
    /// The value of a key-value entry after a number was added to it.
    Added {
        sum: i64,
    },
    Deleted {
        /// False if the entry was absent already.
        existed: bool,
    },
    /// The entries that a get or a listing found.
    Entries {
        entries: Vec<Entry>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AckResult {
    Acked,
    AlreadyAcked,
    Stale,
    Unspecified,
}

/// The messages that one subscriber of a room's message log received, across all its reconnects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transcript {
    pub follower: u32,
    pub room: usize,
    /// The messages, in the order they were received.
    pub heard: Vec<LoggedMessage>,
    /// Revision up to which the subscriber should have received every message. The subscriber resumes from this
    /// revision after a reconnect.
    pub complete_to: u64,
    /// Number of times that the subscriber reconnected and resumed from `complete_to`.
    pub resumes: u32,
    /// Describes each time that the server reported a gap in the message log, or refused to resume the subscription.
    pub breaks: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedMessage {
    pub revision: u64,
    /// `None` if the body is corrupt or was not posted by the workload.
    pub value: Option<Value>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// For example `kill` or `power cut of all hosts`.
    pub kind: String,
    pub detail: String,
    pub began: u64,
    /// Time at which the fault was healed, if it was.
    pub ended: Option<u64>,
    /// Rooms whose leader the fault affected.
    pub rooms: Vec<usize>,
}

/// The final state of a room, read with all hosts up and no writers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    pub revision: u64,
    /// The room's whole message log, in revision order.
    pub log: Vec<LoggedMessage>,
    /// Number of items left in each queue after it was drained.
    pub left_in_queues: Vec<u64>,
    /// Dead letters of all queues.
    #[serde(default)]
    pub dead_letters: Vec<DeadLetter>,
    pub copies: Vec<DocumentCopy>,
    #[serde(default)]
    pub entry_changes: RetainedEntryChanges,
}

/// One reader's final copy of a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentCopy {
    pub document: u16,
    pub reader: String,
    pub text: String,
    /// The document's Yjs state vector; `None` if the reader fetched only the document's text.
    pub clocks: Option<Vec<(u64, u64)>>,
}

impl History {
    pub fn new(seed: u64, rooms: Vec<String>) -> History {
        History {
            format: FORMAT.to_owned(),
            seed,
            rooms,
            queues: Vec::new(),
            operations: Vec::new(),
            rare_operations: Vec::new(),
            transcripts: Vec::new(),
            consumptions: Vec::new(),
            watches: Vec::new(),
            commits: CommitHistory::default(),
            files: FileHistory::default(),
            jobs: JobHistory::new(),
            waits: WaitHistory::new(),
            faults: Vec::new(),
            endings: Vec::new(),
        }
    }

    pub fn save(&self, path: &Path) -> Result<()> {
        let file = File::create(path).with_context(|| format!("history {}", path.display()))?;
        Ok(serde_json::to_writer(BufWriter::new(file), self)?)
    }

    /// Returns the operations of a room, in invocation order.
    pub fn of_room(&self, room: usize) -> impl Iterator<Item = &Operation> {
        self.operations.iter().filter(move |operation| operation.room == room)
    }

    pub fn watches_of_room(&self, room: usize) -> impl Iterator<Item = &Watch> {
        self.watches.iter().filter(move |watch| watch.room == room)
    }
}

impl Operation {
    /// Returns the revision in the reply, if the operation succeeded.
    pub fn revision(&self) -> Option<u64> {
        match &self.outcome {
            Outcome::Ok { revision, .. } => Some(*revision),
            _ => None,
        }
    }

    pub fn answer(&self) -> Option<&Answer> {
        match &self.outcome {
            Outcome::Ok { answer, .. } => Some(answer),
            _ => None,
        }
    }

    pub fn is_unknown(&self) -> bool {
        matches!(self.outcome, Outcome::Unknown { .. })
    }

    /// Returns true if the operation certainly created a new revision. Always false for a queue receive, whose reply
    /// may be the repetition of a lost earlier reply and then carries an old revision.
    pub fn has_certainly_created_a_revision(&self) -> bool {
        match (&self.call, self.answer()) {
            (Call::Post { again, .. }, Some(_)) => !again,
            (Call::Send { values, .. }, Some(Answer::Sent { duplicates, .. })) => duplicates.len() < values.len(),
            (Call::Push { .. }, Some(_)) => true,
            (Call::WriteEntry(_), Some(answer)) => !matches!(answer, Answer::Deleted { existed: false }),
            (Call::Ack { .. } | Call::Nack { .. }, Some(Answer::Acked { results })) => {
                results.contains(&AckResult::Acked)
            }
            _ => false,
        }
    }

    /// Returns the values that the operation writes to the room's log, a queue or a document.
    pub fn values(&self) -> &[Value] {
        match &self.call {
            Call::Post { value, .. } | Call::Push { value, .. } => std::slice::from_ref(value),
            Call::Send { values, .. } => values,
            _ => &[],
        }
    }

    /// Returns true for a send, a document update, or a post that is not a deliberate repetition.
    pub fn is_write(&self) -> bool {
        matches!(self.call, Call::Post { again: false, .. } | Call::Send { .. } | Call::Push { .. })
    }
}

impl Call {
    /// Returns the queue that the call targets, if any.
    pub fn queue(&self) -> Option<u16> {
        match self {
            Call::Send { queue, .. }
            | Call::Receive { queue, .. }
            | Call::Ack { queue, .. }
            | Call::Nack { queue, .. }
            | Call::Extend { queue, .. }
            | Call::GetQueue { queue } => Some(*queue),
            _ => None,
        }
    }

    /// Returns true if the call writes or reads the room's key-value state.
    pub fn accesses_key_value_state(&self) -> bool {
        matches!(self, Call::WriteEntry(_) | Call::GetEntry { .. } | Call::ListEntries { .. })
    }

    /// Returns the name of the call's kind, for reports.
    pub fn kind(&self) -> &'static str {
        match self {
            Call::Post { again: false, .. } => "post",
            Call::Post { again: true, .. } => "post again",
            Call::Send { .. } => "send",
            Call::Receive { .. } => "receive",
            Call::Ack { .. } => "ack",
            Call::Nack { reject: false, .. } => "nack",
            Call::Nack { reject: true, .. } => "reject",
            Call::Extend { .. } => "extend",
            Call::Push { .. } => "push",
            Call::GetRoom => "get room",
            Call::GetQueue { .. } => "get queue",
            Call::ListQueues => "list queues",
            Call::DescribeDocument { .. } => "describe document",
            Call::ListDocuments => "list documents",
            Call::WriteEntry(EntryWrite { action: EntryAction::Put(_), .. }) => "put entry",
            Call::WriteEntry(EntryWrite { action: EntryAction::Add(_), .. }) => "add to entry",
            Call::WriteEntry(EntryWrite { action: EntryAction::Delete, .. }) => "delete entry",
            Call::GetEntry { .. } => "get entry",
            Call::ListEntries { .. } => "list entries",
        }
    }
}
