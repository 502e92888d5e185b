//! Describes a room's data as records that do not depend on how the data is stored.
//!
//! [`export`] reads the records from a snapshot, and [`import`] writes them into a new room. Records can come from a
//! tenant, so they contain no key, counter, index or timer: an import computes all of these.

mod export;
pub(crate) mod import;
mod items;
mod jobs;

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use conclave_types::{
    DocumentPath, EntryKey, FilePath, JobId, ParticipantName, QueueName, Revision, StreamPath, Timestamp,
};

pub use export::{Cursor, Exported, PIECE_BYTES};

use crate::read::ItemView;
use crate::{
    EncryptedSecret, Entry, File, FileLimits, Job, MessageRetention, QueueSettings, SecretDescription, Signals,
    StateLimits, Step, Stream, VersionView,
};

/// One record of a room. The content of documents and of large files travels as ordinary updates and uploads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Archived {
    Room(Box<RoomSettings>),
    Entry(EntryKey, Entry),
    Message(ArchivedMessage),
    Queue(QueueName, ArchivedQueue),
    Item(QueueName, Box<ItemView>),
    MessageId(QueueName, ArchivedMessageId),
    Version(DocumentPath, VersionView),
    Document {
        path: DocumentPath,
        create_time: Timestamp,
        update_time: Timestamp,
    },
    /// A file with its content, or with the id of the upload that holds the content.
    File(FilePath, Box<File>, Bytes),
    Secret(EntryKey, SecretDescription, EncryptedSecret),
    Job(JobId, Box<Job>),
    /// The job's own result, which has an empty name, or that of a step from below feature level 5.
    JobResult(JobId, String, Bytes),
    /// A step or a wait with its name and value.
    JobStep(JobId, String, Box<Step>, Bytes),
    JobSignals(JobId, String, Signals),
    Stream(StreamPath, Stream),
    StreamData(StreamPath, Bytes),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomSettings {
    pub revision: Revision,
    pub skipped: Vec<Range<Revision>>,
    pub metadata: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub retention: MessageRetention,
    pub state_limits: StateLimits,
    pub file_limits: FileLimits,
    pub trimmed_messages: u64,
    pub trimmed_to: Revision,
    /// Number of the newest room key.
    pub last_key: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedMessage {
    pub revision: Revision,
    pub time: Timestamp,
    pub sender: ParticipantName,
    pub message: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedQueue {
    pub settings: QueueSettings,
    pub create_time: Timestamp,
    /// True for a dead-letter queue that does not count towards the room's limit.
    pub automatic: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedMessageId {
    pub id: String,
    pub item: u64,
    pub forget_at: Timestamp,
}
