//! Defines the outcomes and effects that applying a command returns.
//!
//! An outcome is a command's result. If it is stored for retries, it holds only codes, ids and revisions, and never
//! item bodies. An effect is a notification for the leader, such as "this queue has ready items". Losing an effect is
//! harmless, because a new leader rebuilds its in-memory state from storage.

use bytes::Bytes;
use conclave_types::{
    AttachmentNumber, DeliveryId, DocumentNumber, DocumentPath, EntryKey, JobId, ParticipantName, QueueName, Revision,
    RoomKeyNumber, RoomUid, SessionId, StreamPath, Timestamp,
};

use crate::commit::{Committed, ConditionOrWriteIndex};
use crate::entry::Entry;
use crate::entry::changes::EntryChange;
use crate::queue::DeadLetter;
use crate::room_key::RoomKeyFormat;
use crate::{File, FileChange, FileRefusal, OutputRefusal, Upload};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    RoomCreated {
        room: RoomUid,
        revision: Revision,
    },
    RoomUpdated {
        revision: Revision,
    },
    RoomDeleted {
        revision: Revision,
    },
    Attached {
        attachment: AttachmentNumber,
    },
    /// The room has no record of the session. The client has no unacknowledged writes, so it can start a new session
    /// without losing data.
    SessionUnknown,
    Sent {
        /// Number of the first new item. If all sent items are duplicates, this is the number of the earlier item that
        /// the first one duplicates, or 0 if that number is unknown.
        first_item: u64,
        revision: Revision,
        /// Indices of the items that were skipped because their message id was already used.
        duplicates: Vec<u32>,
    },
    /// A consumer received queue items. `deliveries` is empty if no item was ready.
    Leased {
        deliveries: Vec<DeliveredItem>,
        revision: Revision,
    },
    /// Deliveries were acknowledged, nacked or extended. Has one result per delivery, in the order of the command.
    Settled {
        results: Vec<DeliveryResult>,
        revision: Revision,
    },
    QueueConfigured {
        revision: Revision,
    },
    QueueDeleted {
        revision: Revision,
    },
    /// `results` has one result for each item that the command names, in the same order.
    ItemsCancelled {
        results: Vec<CancelResult>,
        revision: Revision,
    },
    ItemsMoved {
        moved: u64,
        /// Number of items left in the source queue. Counts ready items, and items that wait for an earlier item of
        /// their group.
        left: u64,
        revision: Revision,
    },
    ItemsPurged {
        purged: u64,
        /// Number of waiting items left in the queue.
        left: u64,
        revision: Revision,
    },
    /// `created` is false if the document already existed. For an existing document, `revision` is the revision of the
    /// document's last change.
    DocumentReady {
        document: DocumentNumber,
        created: bool,
        revision: Revision,
    },
    /// As of `revision`, the document contains the update. If the update was a duplicate, the document may have
    /// contained it since an earlier revision.
    Pushed {
        revision: Revision,
    },
    DocumentRenamed {
        revision: Revision,
    },
    DocumentDeleted {
        revision: Revision,
    },
    /// `revision` identifies the new version. If an automatic version was skipped because the document had not changed,
    /// `revision` identifies the newest existing version.
    VersionCreated {
        revision: Revision,
    },
    VersionDeleted {
        revision: Revision,
    },
    Posted {
        revision: Revision,
    },
    /// A state entry was written. `previous` is the entry that it replaced, if the client asked for that. The copy of
    /// this outcome that is stored for retries omits `previous`.
    EntryPut {
        revision: Revision,
        previous: Option<Box<Entry>>,
    },
    EntryAdded {
        revision: Revision,
        sum: i64,
        previous: Option<Box<Entry>>,
    },
    /// `deleted` is false if the entry was absent. For an absent entry, `revision` is the room's current revision.
    EntryDeleted {
        revision: Revision,
        deleted: bool,
        previous: Option<Box<Entry>>,
    },
    /// `more` is true if entries remain after the key `last`. The copy that is stored for retries omits `last`.
    EntriesDeleted {
        revision: Revision,
        deleted: u64,
        more: bool,
        last: Option<conclave_types::EntryKey>,
    },
    /// The secret was stored at `revision`, which is also the secret's new version.
    SecretPut {
        revision: Revision,
    },
    /// `existed` is false if the secret was absent. For an absent secret, `revision` is the room's current revision.
    SecretDeleted {
        revision: Revision,
        existed: bool,
    },
    /// A room key, or an invite for the key, was issued to the caller. The secret text of the key or invite is derived
    /// from the fields of this outcome, not from the request. A retry therefore gets the same text, even if its request
    /// differs.
    RoomKeyIssued {
        revision: Revision,
        number: RoomKeyNumber,
        is_invite: bool,
        format: RoomKeyFormat,
    },
    /// `existed` is false if the key to revoke did not exist. In that case, `revision` is the room's current revision.
    RoomKeyRevoked {
        revision: Revision,
        existed: bool,
    },
    /// A file was written or moved. `file` is `None` in a commit, which reports only revisions.
    FileWritten {
        revision: Revision,
        file: Option<Box<File>>,
    },
    /// `deleted` is false if the file or upload was absent.
    FileDeleted {
        revision: Revision,
        deleted: bool,
    },
    UploadCreated {
        revision: Revision,
        upload: Box<Upload>,
    },
    PartStored {
        revision: Revision,
        received_bytes: u64,
        duplicate: bool,
    },
    /// `start` and `end` are the stream's offsets.
    Appended {
        revision: Revision,
        start: u64,
        end: u64,
    },
    /// `number` is that of the step, or 0 for a wait that is open.
    StepStored {
        number: u32,
        revision: Revision,
    },
    JobSpawned {
        child: JobId,
        revision: Revision,
    },
    JobParked {
        is_parked: bool,
        revision: Revision,
    },
    Committed(Committed),
    /// The commit had no effect, because one of its conditions or writes was refused.
    CommitRefused {
        part: ConditionOrWriteIndex,
        refusal: Refusal,
    },
    /// Outcome of running the timers that are due, of a consumer's stream event or of an outbox update.
    /// `more` is true if
    /// the command reached its work limit before it had finished.
    Advanced {
        more: bool,
    },
    Refused(Refusal),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveredItem {
    pub delivery: DeliveryId,
    /// The item as it was sent.
    pub item: Bytes,
    pub sender: ParticipantName,
    pub send_time: Timestamp,
    pub revision: Revision,
    pub deadline: Timestamp,
    pub priority: u8,
    pub group: Option<Bytes>,
    pub dead: Option<DeadLetter>,
    /// Number of earlier deliveries that do not count as attempts.
    pub uncounted: u32,
    /// The room from which the item was copied.
    pub origin: Option<RoomUid>,
    /// Time after this delivery during which the consumer receives no other item. An ack or nack of this item ends the
    /// wait early. The time is 0 unless the item is suspected of crashing a consumer.
    pub isolation_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryResult {
    /// The delivery was in flight, and the requested action was applied.
    Done,
    /// The delivery was already acknowledged, or appears twice in the command.
    AlreadyDone,
    /// The lease has expired, or the item was delivered again. Nothing was changed.
    Stale,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CancelResult {
    Cancelled,
    /// The item is no longer in the queue, or never was.
    Gone,
    /// The item is leased to a consumer.
    InFlight,
}

/// Reason why a command had no effect. Maps one to one to `error_reason.proto`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    RoomNotFound,
    RoomExists,
    /// An imported record contradicts an earlier one, or has a number that no room can have reached.
    ArchiveInconsistent,
    EtagMismatch,
    /// The room is locked against its deletion.
    RoomLocked,
    TrashEntryNotFound,
    QueueNotFound,
    QueueExists,
    QueueLimit,
    /// The queue is closed and accepts no sends.
    QueueClosed,
    /// The queue has reached its item or byte limit.
    QueueFull,
    /// The queue cannot be deleted because it still has items.
    QueueNotEmpty,
    /// The source and destination queue are the same.
    SameQueue,
    /// The command lists a delivery id that the queue never issued. `index` is the id's position in the command.
    DeliveryUnknown {
        index: u32,
    },
    /// A commit requires a delivery to be in flight, but its lease has expired or its item was delivered again. `index`
    /// is the delivery's position in the write's list of deliveries.
    DeliveryStale {
        index: u32,
    },
    /// A commit refers to a delivery that was already acknowledged. `index` is the delivery's position in the write's
    /// list of deliveries.
    DeliveryAlreadyDone {
        index: u32,
    },
    /// The document does not meet a commit's condition. `revision` is the document's revision, or 0 if it is absent.
    DocumentDiffers {
        revision: Revision,
    },
    DocumentNotFound,
    DocumentExists,
    DocumentLimit,
    VersionNotFound,
    /// The document has reached the limit on the number or total size of saved versions.
    VersionLimit,
    /// The update depends on Yjs clocks that the document does not have.
    NeedSync,
    /// The key-value entry does not meet the write's condition. `revision` is the revision of the entry's last write,
    /// or 0 if the entry is absent.
    EntryDiffers {
        revision: Revision,
    },
    /// The write required that nothing under a key prefix had changed, but an entry under the prefix changed at
    /// `revision`. `revision` is 0 if the change is the expiry of an entry that is still stored.
    PrefixChanged {
        revision: Revision,
    },
    /// The write's condition cannot be checked, because the condition needs changes that were already deleted. Only
    /// changes after revision `kept_after` are still stored.
    RevisionTooOld {
        kept_after: Revision,
    },
    /// The write's condition refers to a revision that the room has not reached. `revision` is the room's current
    /// revision.
    RevisionAhead {
        revision: Revision,
    },
    TooManyEntries {
        limit: u64,
    },
    /// The room's state entries would exceed `limit` bytes.
    StateTooLarge {
        limit: u64,
    },
    NotAnInteger,
    IntegerOverflow,
    /// The secret's current version is not the one that the request requires. `version` is the current version, or 0 if
    /// the secret does not exist.
    SecretDiffers {
        version: Revision,
    },
    SecretLimit,
    RoomKeyLimit,
    /// The invite never existed, has expired, or was revoked with its key.
    InviteNotFound,
    InviteUsed,
    File(FileRefusal),
    Output(OutputRefusal),
    Superseded,
    SessionExpired,
    /// Another participant or room owns this session.
    SessionForeign,
    /// The client resent a session frame, but no outcome is stored for that frame. Either the original frame was
    /// refused before it reached the Raft log, or the client acknowledged the reply long ago.
    NotApplied,
    /// The request id was already used for a different operation or target.
    RequestIdReused,
}

/// Action for the host to take after it has written the changes of a log entry. Most effects concern only the leader.
/// Followers use effects only to track which documents were changed or deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Items of this queue became ready.
    QueueReady { room: RoomUid, queue: QueueName },
    /// This consumer now holds fewer leases on the queue.
    ConsumerFreed { room: RoomUid, queue: QueueName, consumer: String },
    /// The queue's limit on leases per consumer was raised.
    ConsumersFreed { room: RoomUid, queue: QueueName },
    /// The queue was deleted, so waiting consumers will receive no items.
    QueueDeleted { room: RoomUid, queue: QueueName },
    /// A change that participants can see. The changes from one log entry are ordered by revision.
    Changed(Change),
    /// The document was deleted. This replica must remove the document's stored updates and compacted state.
    DocumentDropped { room: RoomUid, document: DocumentNumber },
    /// A document with content has come back from the trash to this path.
    DocumentRestored { room: RoomUid, path: DocumentPath },
    /// A document version was deleted. This replica must remove the document data that only that version needed.
    VersionDeleted { room: RoomUid, document: DocumentNumber },
    /// A new stream took over the session, so the session's older streams must end.
    SessionAttached { room: RoomUid, session: SessionId, attachment: AttachmentNumber },
    /// The room was deleted, so its session streams must end.
    RoomDeleted { room: RoomUid },
    /// The shard's outbox has events that no worker holds.
    OutboxReady,
    /// The stream's readers must read it again.
    StreamChanged { room: RoomUid, path: StreamPath },
    /// The job's watchers must read it again.
    JobChanged { room: RoomUid, job: JobId },
}

/// A change that is sent to the watchers of a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub room: RoomUid,
    pub revision: Revision,
    /// Last revision of the commit (transaction) that made the change. 0 unless the change belongs to a commit that
    /// spans several revisions.
    pub commit_revision: Revision,
    pub time: Timestamp,
    /// The participant that made the change, or `None` if no participant did.
    pub participant: Option<ParticipantName>,
    /// The session that made the change. Other subscribers get an event for the change, but this session does not.
    pub session: Option<SessionId>,
    pub kind: ChangeKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeKind {
    DocumentCreated {
        document: DocumentNumber,
        path: DocumentPath,
    },
    DocumentUpdated {
        document: DocumentNumber,
        path: DocumentPath,
        update: Bytes,
    },
    DocumentRenamed {
        document: DocumentNumber,
        from: DocumentPath,
        to: DocumentPath,
    },
    DocumentDeleted {
        document: DocumentNumber,
        path: DocumentPath,
    },
    MessagePosted {
        message: Bytes,
    },
    EntryChanged {
        key: EntryKey,
        change: EntryChange,
    },
    FileChanged(FileChange),
    /// A queue's counts of ready and leased items after a log entry was applied. Each log entry emits this change at
    /// most once per queue, with the revision at which the queue last changed.
    QueueChanged {
        queue: QueueName,
        ready: u64,
        leased: u64,
    },
    QueueDeleted {
        queue: QueueName,
    },
}

/// Result of applying one log entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    /// The outcomes of the entry's commands, in order. One command may have [several
    /// outcomes](crate::Command::outcomes).
    pub outcomes: Vec<Outcome>,
    pub effects: Vec<Effect>,
    pub endings: Endings,
    /// The shard's clock after the log entry was applied.
    pub clock: Timestamp,
}

/// Counts of the leases that expired, the items that expired and the items that were dead-lettered while one log entry
/// was applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Endings {
    /// Number of leases that expired.
    pub leases: u64,
    /// Number of items whose time to live ended.
    pub expiries: u64,
    /// Number of items that were dead-lettered, after too many attempts or a rejection.
    pub dead_lettered: u64,
}
