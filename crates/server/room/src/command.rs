//! Defines commands, the units of change that are proposed, replicated and applied.
//!
//! A log entry holds a leader's time stamp and a list of commands. Every command is a separate transaction with one
//! operation: the command either takes full effect, or is refused and produces only an outcome.

use bytes::Bytes;
use conclave_types::limits::{DEFAULT_MAX_LOG_BYTES, DEFAULT_MAX_MESSAGES};
use conclave_types::{
    AttachmentNumber, FeatureLevel, ParticipantName, ProjectId, RoomUid, Sequence, SessionId, Timestamp,
};

use crate::Operation;
use crate::operation::{MergedSends, SendItems};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub origin: Origin,
    pub operation: Operation,
}

impl Command {
    /// Returns the number of outcomes that applying the command produces. A `MergedSends` combines several queue sends
    /// and has one outcome per send. Every other command has one outcome.
    pub fn outcomes(&self) -> usize {
        match &self.operation {
            Operation::MergedSends(MergedSends { items, .. }) => items.len(),
            _ => 1,
        }
    }

    /// Returns the number of writes in the command, as counted towards the limits of a log entry. Each write of a
    /// commit counts as one.
    pub fn writes(&self) -> usize {
        match &self.operation {
            Operation::Commit(commit) => commit.writes.len(),
            _ => self.outcomes(),
        }
    }

    /// Merges `next` into this command if the two are consecutive frames of one session and send to the same queue.
    /// Each frame must send a single item without options. Returns `next` if it cannot be merged.
    pub fn join(&mut self, next: Command) -> Option<Command> {
        let (Origin::Session(frame), Origin::Session(next_frame)) = (&mut self.origin, &next.origin) else {
            return Some(next);
        };
        let follows = frame.sequence.0.checked_add(self.operation.mergeable_send_count() as u64) == Some(next_frame.sequence.0)
            // `acknowledged` is the sequence number up to which the client has received replies. The merged command
            // keeps only the last frame's `acknowledged`. That number must be below the first frame's sequence number.
            // Otherwise the merged command would claim that the client has already received the reply to one of the
            // merged frames.
            && (frame.acknowledged..frame.sequence).contains(&next_frame.acknowledged)
            && next_frame.session == frame.session
            && next_frame.room == frame.room
            && next_frame.attachment == frame.attachment
            && next_frame.owner == frame.owner;
        if !follows || !self.operation.can_merge_send(&next.operation) {
            return Some(next);
        }
        frame.acknowledged = next_frame.acknowledged;
        if let Operation::SendItems(SendItems { room, queue, create, sender, items, .. }) = &mut self.operation {
            let (room, queue, create, sender) = (*room, queue.clone(), *create, sender.clone());
            self.operation =
                Operation::MergedSends(MergedSends { room, queue, create, sender, items: std::mem::take(items) });
        }
        if let (
            Operation::MergedSends(MergedSends { items, .. }),
            Operation::SendItems(SendItems { items: sent, .. }),
        ) = (&mut self.operation, next.operation)
        {
            items.extend(sent);
        }
        None
    }

    /// Splits a command that combines several queue sends (`MergedSends`) into one command per send.
    pub fn split_into_single_sends(self) -> Vec<Command> {
        let Command { origin, operation: Operation::MergedSends(MergedSends { room, queue, create, sender, items }) } =
            self
        else {
            return vec![self];
        };
        let frame = |(step, item)| {
            let mut origin = origin.clone();
            if let Origin::Session(frame) = &mut origin {
                frame.sequence = Sequence(frame.sequence.0.saturating_add(step));
            }
            let (queue, sender, items) = (queue.clone(), sender.clone(), vec![item]);
            Command {
                origin,
                operation: Operation::SendItems(SendItems { room, queue, create, sender, items, options: Vec::new() }),
            }
        };
        (0..).zip(items).map(frame).collect()
    }
}

/// Time and feature level that the leader assigns to a whole log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    pub time: Timestamp,
    /// Feature level (the set of enabled features) under which every replica applies the entry, even when it reapplies
    /// the entry after a restart. All hosts supported this level when the entry was proposed.
    pub level: FeatureLevel,
}

/// Creates a `Stamp` with the given time and the lowest feature level.
impl From<Timestamp> for Stamp {
    fn from(time: Timestamp) -> Self {
        Stamp { time, level: FeatureLevel::FIRST }
    }
}

/// Source of a command, which determines how a retry of the command is detected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// Proposed by the host itself, for example to run timers or to hand items to consumers. These commands are not
    /// deduplicated, so the host never blindly resends one: it could take effect twice.
    Host,
    /// A unary call without a request id. A retry of the call cannot be detected and may take effect twice.
    Call { participant: ParticipantName },
    /// A unary call with a request id. The outcome of the first attempt is stored for 10 minutes, so that a retry gets
    /// the same outcome. The key is (project, participant, id).
    Request { project: ProjectId, participant: ParticipantName, request_id: Bytes },
    /// A frame from a session's stream, applied exactly once and in sequence order. The outcome is stored until the
    /// client acknowledges the reply.
    Session(SessionFrame),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionFrame {
    pub room: RoomUid,
    pub session: SessionId,
    pub attachment: AttachmentNumber,
    pub owner: ParticipantName,
    pub sequence: Sequence,
    /// Sequence number up to which the client has received the replies to its writes (durable frames).
    pub acknowledged: Sequence,
}

impl Operation {
    /// Returns the number of queue sends in this operation. Returns 0 unless every send has exactly one item and no
    /// options.
    fn mergeable_send_count(&self) -> usize {
        match self {
            Operation::SendItems(SendItems { items, options, .. }) => {
                usize::from(items.len() == 1 && options.is_empty())
            }
            Operation::MergedSends(MergedSends { items, .. }) => items.len(),
            _ => 0,
        }
    }

    /// True if this operation and `next` are queue sends that can be merged. Only sends of a single item without
    /// options are merged, and this operation may already be a merge of such sends. Both must have the same room,
    /// queue, `create` flag and sender.
    fn can_merge_send(&self, next: &Operation) -> bool {
        let (
            Operation::SendItems(SendItems { room, queue, create, sender, .. })
            | Operation::MergedSends(MergedSends { room, queue, create, sender, .. }),
            Operation::SendItems(SendItems { room: in_room, queue: to, create: made, sender: by, .. }),
        ) = (self, next)
        else {
            return false;
        };
        self.mergeable_send_count() > 0
            && next.mergeable_send_count() == 1
            && (room, queue, create, sender) == (in_room, to, made, by)
    }
}

/// Identifies the receive call that leased some queue items, so that a retry of the call gets the same deliveries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Receiver {
    /// A unary call without a request id, which cannot be retried.
    Unnamed,
    /// A receive request sent as a frame on a session's stream.
    Session { session: SessionId, sequence: Sequence },
    /// A unary call with a request id.
    Request { participant: ParticipantName, request_id: Bytes },
    /// A receive call or stream that is identified only by its consumer name. All streams that the participant opens
    /// with that name count as the same consumer.
    Consumer { participant: ParticipantName },
}

impl Receiver {
    /// True if the leases that this receive call took belong to the participant `by` under the name `consumer`. The
    /// host delivers the items of such leases again on the next stream that this consumer opens.
    pub(crate) fn belongs_to(&self, by: &ParticipantName, consumer: &str) -> bool {
        match self {
            Receiver::Consumer { participant } => participant == by,
            // If a receive call gives no consumer name, its lease stores the participant's name in place of one. Return
            // false for such a lease, because it does not belong to a named consumer.
            Receiver::Request { participant, .. } => participant == by && consumer != by.as_str(),
            Receiver::Unnamed | Receiver::Session { .. } => false,
        }
    }
}

/// Delivery options of an item.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ItemOptions {
    /// Priority from 0 to 9. Higher priorities are delivered first.
    pub priority: u8,
    pub not_before: EarliestDelivery,
    /// Time to live, after which the item expires whether or not it was delivered.
    pub ttl_ms: Option<u64>,
    /// Items with the same group are delivered one at a time, in order.
    pub group: Option<Bytes>,
    /// Deduplication id: a second send with the same id is detected as a duplicate.
    pub message_id: Option<Bytes>,
    /// Gives the item a job's record, which outlasts it by this time.
    pub keep_result_ms: Option<u64>,
    /// Files that are deleted if the item is discarded. Since feature level 5.
    pub files: Vec<conclave_types::FilePath>,
}

/// Earliest time of an item's first delivery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum EarliestDelivery {
    #[default]
    Now,
    /// The given number of milliseconds after the send.
    After(u64),
    At(Timestamp),
}

/// Lifecycle event of a consumer's delivery stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumerStreamEvent {
    /// A client started a stream under the consumer's name. If an earlier client used the same name and has
    /// disconnected, the deliveries that the earlier client left unacknowledged now count as failed.
    Started,
    /// The same client resumed its stream on another connection.
    Resumed,
    /// The client disconnected, and may have crashed.
    Disconnected,
}

/// Selects between creating a queue and updating an existing queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Configure {
    Create,
    Update,
}

/// Retention limits of a room's message log. Messages over any limit are deleted incrementally, oldest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageRetention {
    pub max_messages: u64,
    pub max_bytes: u64,
    /// Maximum age of a message, or `None` for no age limit.
    pub max_age_ms: Option<u64>,
}

impl Default for MessageRetention {
    fn default() -> Self {
        MessageRetention { max_messages: DEFAULT_MAX_MESSAGES, max_bytes: DEFAULT_MAX_LOG_BYTES, max_age_ms: None }
    }
}
