//! The room state machine, which applies committed commands to the rooms of one shard.
//!
//! The crate is deterministic: it uses no clock, randomness, async runtime, hash order or I/O. Time and ids arrive
//! inside the command. State is read through the [`TableReads`] trait. All side effects are returned as [`Effect`]
//! values. So replicas that apply the same log entries have byte-identical state.
//!
//! Start with the types in [`command`], [`operation`] and [`outcome`], then read [`mod@apply`], which applies a log
//! entry.

pub mod command;
pub mod operation;
pub mod outcome;

pub mod apply;
pub mod read;

pub mod archive;

pub(crate) mod transaction;

pub(crate) mod room;

pub mod backup;
pub(crate) mod jump;

pub(crate) mod queue;

pub(crate) mod document;
pub mod local;

pub(crate) mod message;

pub(crate) mod entry;

pub(crate) mod file;

pub(crate) mod job;

pub(crate) mod stream;

pub(crate) mod output;

pub(crate) mod trash;

pub(crate) mod commit;
pub(crate) mod conditional;

pub(crate) mod secret;

pub(crate) mod room_key;

pub(crate) mod outbox;

pub(crate) mod session;

pub(crate) mod request;

pub(crate) mod advance;
pub(crate) mod next_advance;

pub(crate) mod state;

pub(crate) mod cache;

pub(crate) mod overlay;

pub(crate) mod codec;
pub(crate) mod keys;
pub(crate) mod stored_outcome;
pub mod tables;

#[cfg(test)]
mod memory;
#[cfg(test)]
mod tests;

pub use advance::in_turns::RoomTimers;
pub use advance::planner::TurnPlanner;
pub use apply::{Batch, Role, Writes, apply};
pub use command::{
    Command, Configure, ConsumerStreamEvent, EarliestDelivery, ItemOptions, MessageRetention, Origin, Receiver,
    SessionFrame, Stamp,
};
pub use commit::condition::CommitCondition;
pub use commit::spans::CommitSpan;
pub use commit::{Committed, ConditionOrWriteIndex};
pub use conditional::Etag;
pub use entry::Entry;
pub use entry::changes::EntryChange;
pub use entry::condition::EntryCondition;
pub use entry::header::{StateHeader, StateLimits};
pub use entry::write::EntryWrite;
pub use file::changes::{FileChange, FileChangeKind, StoredFileChange};
pub use file::header::{FileLimits, FilesHeader};
pub use file::part::{FilePart, PartBody};
pub use file::refusal::{FileQuota, FileRefusal, PathHolder, UploadMismatch};
pub use file::upload::Upload;
pub use file::write::{FileCondition, FileWrite};
pub use file::{File, FileAttributes, FileContent, Home, object_prefix};
pub use job::update::StepChange;
pub use job::{FLOW_LEVEL, Flow, Job, Parent, Parking, Signal, Signals, Step, StepSource, StepState};
pub use jump::{ClockOutOfRange, Jump};
pub use local::DocumentCompactionState;
pub use next_advance::{next_advance, timer_deadline};
pub use operation::{Advance, Operation};
pub use outbox::records::{OutboxEvent, OutboxHeader, OutboxRoom};
pub use outbox::update::PresenceChange;
pub use outcome::{
    Applied, CancelResult, Change, ChangeKind, DeliveredItem, DeliveryResult, Effect, Endings, Outcome, Refusal,
};
pub use output::{Conclusion, OutputRefusal};
pub use overlay::NewValue;
pub use queue::inherit::{Retries, RetryOrigins};
pub use queue::{
    Backlog, DeadLetter, DeadLetterReason, Failure, FailureKind, Overflow, QueueSettings, QueueState, QueueTotals,
    SettingsPatch,
};
pub use read::{
    DocumentContent, DocumentView, MessageLogView, QueueView, RoomRecord, StoredDocumentChange, StoredMessage,
    StoredUpdate, VersionView,
};
pub use request::RequestFilter;
pub use room::RoomState;
pub use room::lives::{RoomIdentity, RoomLives};
pub use room::skipped::SkippedRevisions;
pub use room_key::create::InviteSettings;
pub use room_key::{RoomKey, RoomKeyFormat, RoomKeyState};
pub use secret::{EncryptedSecret, SecretDescription};
pub use state::Warm;
pub use stream::Stream;
pub use stream::shift::Shift;
pub use tables::{Pairs, ReverseReads, TableError, TableReads, Tables};
pub use trash::change::TrashChange;
pub use trash::index::TrashPosition;
pub use trash::{Held, HeldKind, TrashContent, TrashEntry, TrashTerms, TrashedDocument};
