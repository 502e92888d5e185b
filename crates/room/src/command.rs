//! Commands: what is proposed, replicated and applied.
//!
//! A log entry holds a leader's time stamp and a list of commands. Every command is a transaction of its own with one
//! operation: it either takes effect as a whole, or is refused and leaves no trace but the outcome.

use bytes::Bytes;
use conclave_types::limits::{DEFAULT_MAX_LOG_BYTES, DEFAULT_MAX_MESSAGES};
use conclave_types::{
    AttachmentNumber, FeatureLevel, ParticipantName, ProjectId, RoomUid, Sequence, SessionId, Timestamp,
};

use crate::Operation;
use crate::operation::{SendItems, SendRun};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub origin: Origin,
    pub operation: Operation,
}

impl Command {
    /// How many outcomes it has: one, or one for each frame of a run.
    pub fn outcomes(&self) -> usize {
        match &self.operation {
            Operation::SendRun(SendRun { items, .. }) => items.len(),
            _ => 1,
        }
    }

    /// Takes in the next frame of its session if both send one plain item to the same queue; else gives it back.
    pub fn join(&mut self, next: Command) -> Option<Command> {
        let (Origin::Session(frame), Origin::Session(next_frame)) = (&mut self.origin, &next.origin) else {
            return Some(next);
        };
        let follows = frame.sequence.0.checked_add(self.operation.plain_sends() as u64) == Some(next_frame.sequence.0)
            // All of a run are said to come with what the last acknowledges: no reply of the run itself.
            && (frame.acknowledged..frame.sequence).contains(&next_frame.acknowledged)
            && next_frame.session == frame.session
            && next_frame.room == frame.room
            && next_frame.attachment == frame.attachment
            && next_frame.owner == frame.owner;
        if !follows || !self.operation.sends_as(&next.operation) {
            return Some(next);
        }
        frame.acknowledged = next_frame.acknowledged;
        if let Operation::SendItems(SendItems { room, queue, create, sender, items, .. }) = &mut self.operation {
            let (room, queue, create, sender) = (*room, queue.clone(), *create, sender.clone());
            self.operation = Operation::SendRun(SendRun { room, queue, create, sender, items: std::mem::take(items) });
        }
        if let (Operation::SendRun(SendRun { items, .. }), Operation::SendItems(SendItems { items: sent, .. })) =
            (&mut self.operation, next.operation)
        {
            items.extend(sent);
        }
        None
    }

    /// The commands that it stands for, one for each outcome.
    pub fn into_frames(self) -> Vec<Command> {
        let Command { origin, operation: Operation::SendRun(SendRun { room, queue, create, sender, items }) } = self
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

/// What a leader says of an entry as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    pub time: Timestamp,
    /// The rules that the entry is applied by, on every replica and whenever it is: those that all hosts knew when it was
    /// proposed.
    pub level: FeatureLevel,
}

/// By the first rules.
impl From<Timestamp> for Stamp {
    fn from(time: Timestamp) -> Self {
        Stamp { time, level: FeatureLevel::FIRST }
    }
}

/// Who proposed a command, which decides how a repetition of it is recognised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// The host itself: timers and dispatch. Never repeated blindly.
    Host,
    /// A unary call without a request id: cannot be repeated safely.
    Call { participant: ParticipantName },
    /// A unary call with a request id: the first outcome is kept for 10 minutes per (project, participant, id).
    Request { project: ProjectId, participant: ParticipantName, request_id: Bytes },
    /// A durable frame of a session: applied once, in order, outcome kept until acknowledged.
    Session(SessionFrame),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionFrame {
    pub room: RoomUid,
    pub session: SessionId,
    pub attachment: AttachmentNumber,
    pub owner: ParticipantName,
    pub sequence: Sequence,
    /// The client holds every durable reply up to here.
    pub acknowledged: Sequence,
}

impl Operation {
    /// Frames that it stands for, if each sends one item that asks for nothing; else 0.
    fn plain_sends(&self) -> usize {
        match self {
            Operation::SendItems(SendItems { items, options, .. }) => {
                usize::from(items.len() == 1 && options.is_empty())
            }
            Operation::SendRun(SendRun { items, .. }) => items.len(),
            _ => 0,
        }
    }

    /// Whether `next` sends one plain item where this one sends plain items, and as the same.
    fn sends_as(&self, next: &Operation) -> bool {
        let (
            Operation::SendItems(SendItems { room, queue, create, sender, .. })
            | Operation::SendRun(SendRun { room, queue, create, sender, .. }),
            Operation::SendItems(SendItems { room: in_room, queue: to, create: made, sender: by, .. }),
        ) = (self, next)
        else {
            return false;
        };
        self.plain_sends() > 0 && next.plain_sends() == 1 && (room, queue, create, sender) == (in_room, to, made, by)
    }
}

/// The receive call that took a lease, so that the same call sent again gets the same deliveries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Receiver {
    /// A unary call without a request id: cannot be sent again.
    Unnamed,
    /// A receive frame of a session.
    Session { session: SessionId, sequence: Sequence },
    /// A unary call with a request id.
    Request { participant: ParticipantName, request_id: Bytes },
    /// A participant that consumes under the name of its consumer, whatever its stream.
    Consumer { participant: ParticipantName },
}

impl Receiver {
    /// Returns whether this consumer of the participant holds what the receiver leased, and gets it again on its next
    /// stream.
    pub(crate) fn belongs_to(&self, by: &ParticipantName, consumer: &str) -> bool {
        match self {
            Receiver::Consumer { participant } => participant == by,
            // Receives without a consumer name use the participant's name.
            Receiver::Request { participant, .. } => participant == by && consumer != by.as_str(),
            Receiver::Unnamed | Receiver::Session { .. } => false,
        }
    }
}

/// What an item asks for beside being delivered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ItemOptions {
    /// 0 to 9, the highest first.
    pub priority: u8,
    pub not_before: NotBefore,
    /// It lives so long, delivered or not.
    pub ttl_ms: Option<u64>,
    /// Items of a group are delivered one after the other.
    pub group: Option<Bytes>,
    /// Known by it, a second send of the same is recognised.
    pub message_id: Option<Bytes>,
}

/// The earliest moment of an item's first delivery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NotBefore {
    #[default]
    Now,
    /// So many milliseconds after the send.
    After(u64),
    At(Timestamp),
}

/// Event of a consumer's stream of deliveries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamEvent {
    /// A client started a stream under the consumer's name. Deliveries of a disconnected client have failed.
    Started,
    /// The same client resumed its stream on another connection.
    Resumed,
    /// The client disconnected, and may have crashed.
    Disconnected,
}

/// Whether a queue is made or changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Configure {
    Create,
    Update,
}

/// How much of a room's log is kept. What exceeds any of these goes, oldest first, in steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageRetention {
    pub max_messages: u64,
    pub max_bytes: u64,
    /// None: whatever their age.
    pub max_age_ms: Option<u64>,
}

impl Default for MessageRetention {
    fn default() -> Self {
        MessageRetention { max_messages: DEFAULT_MAX_MESSAGES, max_bytes: DEFAULT_MAX_LOG_BYTES, max_age_ms: None }
    }
}
