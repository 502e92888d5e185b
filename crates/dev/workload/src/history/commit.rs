//! Records the workload's commits (atomic groups of writes). All commits go to one room, which no other part of the
//! workload uses.
//!
//! A commit's *number* is its index in [`CommitHistory::commits`]. Each commit posts a message whose body is that
//! number, and the items that it sends have the same body. The room's log therefore shows which commits took effect.

use serde::{Deserialize, Serialize};

use super::{Delivery, Entry};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitHistory {
    pub commits: Vec<Commit>,
    pub deliveries: Vec<WorkerDelivery>,
    pub listings: Vec<Listing>,
    pub watches: Vec<CommitWatcherRecord>,
    /// `None` until the room has been read back at the end of the run.
    pub ending: Option<FinalCommitRoomState>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    pub actor: u32,
    /// The session that carried the commit; `None` for a unary call, which has a request id.
    pub session: Option<u32>,
    /// Keys, each with the revision that its entry must have; 0 if the entry must be absent.
    pub conditions: Vec<(String, u64)>,
    /// The commit's writes. Each write advances the room's revision by exactly one.
    pub writes: Vec<CommitWrite>,
    /// One reply for each time that the request was sent.
    pub replies: Vec<CommitReply>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommitWrite {
    Put { key: String, value: i64, if_revision: Option<u64> },
    AddOne { key: String },
    PostMessage,
    SendItem,
    Ack(Delivery),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommitReply {
    Committed {
        first_revision: u64,
        revision: u64,
        write_revisions: Vec<u64>,
    },
    /// The room refused the commit, because the lease had expired or the item had been delivered again.
    LeaseLost,
    /// The room refused the commit, because a condition other than the delivery's lease did not hold.
    ConditionFailed,
    /// This attempt had no effect. Another attempt with the same request id may have taken effect.
    Refused {
        reason: String,
    },
    Unknown {
        why: String,
    },
}

/// A delivery that a worker received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerDelivery {
    pub delivery: Delivery,
    /// Number of the commit that sent the item, parsed from the item's body. `None` if the body is not a number.
    pub sent_by: Option<usize>,
    pub sent_revision: u64,
    /// The room's revision when the item was leased.
    pub lease_revision: u64,
    pub lease_ms: u64,
}

/// All entries under a prefix at one revision, from ListEntries or from a watcher's snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    pub prefix: String,
    /// A revision that this read must include: the last revision of a commit that was acknowledged before the read
    /// started. 0 if no such commit was recorded.
    pub acknowledged_before: u64,
    pub revision: u64,
    pub entries: Vec<Entry>,
}

/// The messages and the state changes that one watcher received, across all its streams.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitWatcherRecord {
    pub watcher: u32,
    pub method: WatchMethod,
    /// Revision of the snapshot with which the watcher started. 0 for WatchRoom, which has no snapshot and starts at
    /// the room's first event.
    pub after_revision: u64,
    pub batches: Vec<ReceivedEventBatch>,
    /// The watcher's cursor: it should have received every event up to this revision.
    pub complete_to: u64,
    /// Number of times that the watcher opened a new stream to resume after `complete_to`. Automatic reconnects by the
    /// client library are not counted.
    pub resumes: u32,
    /// Descriptions of what the watcher should never see: a gap in the events, an unexpected event, or a refusal to
    /// resume the stream.
    pub protocol_errors: Vec<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WatchMethod {
    #[default]
    WatchRoom,
    WatchEntries,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedEventBatch {
    /// The revision from which the watcher can resume after this batch.
    pub cursor: u64,
    /// Time of the batch's events on the room's clock, one for each event.
    pub times_ms: Vec<u64>,
    pub events: Vec<CommitEvent>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitEvent {
    pub revision: u64,
    pub commit_revision: u64,
    pub kind: CommitEventKind,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommitEventKind {
    /// The state entry `key` was written. `value` is `None` if the entry's value is not an integer.
    Written { key: String, value: Option<i64> },
    /// A message was posted. `commit` is the commit number in the message's body, or `None` if the body is not a
    /// number.
    Posted { commit: Option<usize> },
}

/// The final state of the room, read with all hosts up and no writers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalCommitRoomState {
    /// The room's revision when `items_sent` and `items_acked` were read from the queue.
    pub queue_revision: u64,
    pub items_sent: u64,
    pub items_acked: u64,
    /// All events of the room. They were read at the very end, so they include every revision that appears elsewhere in
    /// the history.
    pub all_events: CommitWatcherRecord,
}

impl Commit {
    /// Returns the range of revisions that the commit created, as reported by its first successful reply.
    pub fn acknowledged_revisions(&self) -> Option<(u64, u64)> {
        self.replies.iter().find_map(|reply| match reply {
            CommitReply::Committed { first_revision, revision, .. } => Some((*first_revision, *revision)),
            _ => None,
        })
    }

    /// Returns true if the commit certainly had no effect. All attempts to send a commit use the same request id, and
    /// the room gives them all the same result. So if the room refused one attempt, the attempts with an unknown
    /// outcome had no effect either.
    pub fn is_refused(&self) -> bool {
        let is_refusal_by_room = |reply: &_| matches!(reply, CommitReply::LeaseLost | CommitReply::ConditionFailed);
        self.replies.iter().any(is_refusal_by_room)
            || self.replies.iter().all(|reply| matches!(reply, CommitReply::Refused { .. }))
    }

    /// Returns the replies that state how the room decided the commit. Skips `Refused` and `Unknown` replies, which
    /// carry no such decision.
    pub fn decisions(&self) -> impl Iterator<Item = &CommitReply> {
        self.replies.iter().filter(|reply| !matches!(reply, CommitReply::Refused { .. } | CommitReply::Unknown { .. }))
    }

    /// Returns the delivery that the commit acknowledges, if any.
    pub fn delivery(&self) -> Option<Delivery> {
        self.writes.iter().find_map(|write| if let CommitWrite::Ack(delivery) = write { Some(*delivery) } else { None })
    }
}

impl CommitWatcherRecord {
    pub fn events(&self) -> impl Iterator<Item = &CommitEvent> {
        self.batches.iter().flat_map(|batch| &batch.events)
    }
}

/// Returns the key of the counter to which a worker adds one when it has processed an item.
pub fn result_key(item: u64) -> String {
    format!("results/{item}")
}
