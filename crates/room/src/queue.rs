//! Queues: durable, by priority and first in first out, at least once.
//!
//! ```text
//!          ┌─ its time comes ── delayed ◄──────────── given back with a wait ─┐
//!          ▼                                                                  │
//! send ─► ready ─► lease (attempt + 1) ─► in flight ─► ack ─► acked (remembered for a while) ─► forgotten
//!   │      ▲  ▲                               │
//!   │      │  └──── lease ended, given back ──┤
//!   │      └─ isolated ◄─ consumer lost ──────┤
//!   │                                         └─► too many attempts, rejected ─► dead letter, in another queue
//!   └─ waiting behind its group's head
//! ```
//!
//! What an item holds is written once, by its send; all else are small records beside it. So the attempt stands in the
//! ready, delayed and in-flight values rather than in the item: a delivery never rewrites a body. Items that ask for
//! nothing lie in [packs](pack) until a delivery of them fails; all others have a record and keys of their own.
//! Invariant: an item that exists is ready, in flight, delayed or behind its group's head, and only one of them. The head
//! of a group is whichever of its items is none of the last.
//!
//! Every step that changes the sizes participants can read is a revision: send, a lease that delivers, an ack that
//! counts, leases that ended. Receiving again what one holds, extending a lease, or nothing, is none.
//!
//! Waiting for time: a queue has at most one due entry of each kind ([`QueueTimer`]), not one for each item. The entry
//! stands at the earliest moment known when it was made; when it fires, what is due is done and it is set anew. That
//! saves a put and a delete an item, and it keeps the due index free of the deletion marks of all the leases that were
//! acknowledged in time.

pub(crate) mod ack;
pub(crate) mod acked;
pub(crate) mod backlog;
pub(crate) mod bury;
pub(crate) mod cancel;
pub(crate) mod carry;
pub(crate) mod configure;
pub(crate) mod consumer;
pub(crate) mod deduplication;
pub(crate) mod delete;
pub(crate) mod expire;
pub(crate) mod extend;
pub(crate) mod give_back;
pub(crate) mod header;
pub(crate) mod item;
pub(crate) mod item_ranges;
pub(crate) mod lease;
pub(crate) mod lost_lease;
pub(crate) mod pack;
pub(crate) mod packed;
pub(crate) mod place;
pub(crate) mod purge;
pub(crate) mod record_stream_event;
pub(crate) mod send;
pub(crate) mod settings;
pub(crate) mod story;
pub(crate) mod suspects;

use conclave_types::limits::MAX_QUEUES_PER_ROOM;
use conclave_types::{QueueName, Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::{Due, QueueNumber, QueueTimer};
use crate::room::RoomHeader;
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{Effect, Refusal, TableError};

pub(crate) use acked::{AckedBlock, block_of};
pub use backlog::Backlog;
pub(crate) use header::QueueHeader;
pub use header::QueueTotals;
pub(crate) use header::Standing;
pub(crate) use item::{InFlight, Item, LossMark};
pub(crate) use pack::{OpenPack, Pack};
pub(crate) use packed::Packed;
pub use settings::{Overflow, QueueSettings, QueueState, SettingsPatch};
pub(crate) use story::Past;
pub use story::{DeadLetter, DeadReason, Failure, FailureKind};

/// Most deleted queues of which a room remembers something, which is for ten minutes or longer: each still costs a header,
/// and who comes back to watch the room is told of each.
pub(crate) const MAX_DELETED_QUEUES: u32 = 30_000;
/// No number is used again, so a room that made so many queues makes no more, but for dead letters.
const MAX_QUEUES_EVER: u32 = u32::MAX / 2;

/// The value of a queue's directory entry.
impl Record for QueueNumber {
    const NAME: &'static str = "queue directory";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0.into());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.u32().map(QueueNumber)
    }
}

/// A queue that a command works on. Changes count once [`Queue::store`] is called.
pub(crate) struct Queue {
    pub room: RoomUid,
    pub number: QueueNumber,
    pub header: QueueHeader,
    /// This command makes the queue.
    pub is_new: bool,
    /// Something can be received that could not before.
    wakes: bool,
    /// Items that were added and are not stored yet.
    open: Option<OpenPack>,
}

impl Queue {
    /// Finds a queue of an active room, or refuses.
    pub fn find(state: &mut State<'_>, room: RoomUid, name: &QueueName) -> Result<Queue, ApplyError> {
        if state.active_room(room)?.is_none() {
            return Err(Refusal::RoomNotFound.into());
        }
        let number = state.queue_number(room, name)?.ok_or(Refusal::QueueNotFound)?;
        Ok(Queue::open(state, room, number)?)
    }

    /// A queue whose number is known.
    pub fn open(state: &mut State<'_>, room: RoomUid, number: QueueNumber) -> Result<Queue, TableError> {
        Ok(Queue { room, number, header: state.queue(room, number)?, is_new: false, wakes: false, open: None })
    }

    /// Finds a queue, or begins a new one of that name.
    pub fn find_or_begin(state: &mut State<'_>, room: RoomUid, name: &QueueName) -> Result<Queue, ApplyError> {
        match Queue::find(state, room, name) {
            Err(ApplyError::Refused(Refusal::QueueNotFound)) => {}
            found => return found,
        }
        match state.active_room(room)? {
            Some(header)
                if header.live_queues < MAX_QUEUES_PER_ROOM
                    && header.deleted_queues < MAX_DELETED_QUEUES
                    && header.queues < MAX_QUEUES_EVER =>
            {
                Ok(Queue::begin(state, room, &header, name))
            }
            _ => Err(Refusal::QueueLimit.into()),
        }
    }

    /// As the one or the other, for a command that says whether a missing queue is made.
    pub fn find_for(state: &mut State<'_>, room: RoomUid, name: &QueueName, create: bool) -> Result<Queue, ApplyError> {
        if create { Queue::find_or_begin(state, room, name) } else { Queue::find(state, room, name) }
    }

    /// Begins a queue that is not there.
    pub fn begin(state: &State<'_>, room: RoomUid, of: &RoomHeader, name: &QueueName) -> Queue {
        let header = QueueHeader { last_item: of.last_item, ..QueueHeader::new(name.clone(), state.clock()) };
        Queue { room, number: QueueNumber(of.queues + 1), header, is_new: true, wakes: false, open: None }
    }

    /// Whether a receive may take something.
    pub fn hands_out(&self) -> bool {
        let has_some = self.header.ready() > 0 || !self.header.suspects.is_empty();
        self.header.settings.state == QueueState::Active && has_some
    }

    /// Whoever waits for items of this queue, or at its limits, has to look again.
    pub fn wake(&mut self) {
        self.wakes = true;
    }

    /// Records the changes as one revision of the room.
    pub fn store(self, state: &mut State<'_>) -> Result<Revision, TableError> {
        let revision = state.next_revision(self.room)?;
        self.store_at(state, revision)?;
        Ok(revision)
    }

    /// Records the changes as part of a revision.
    pub fn store_at(mut self, state: &mut State<'_>, revision: Revision) -> Result<(), TableError> {
        self.header.changed = revision;
        if self.is_new {
            self.header.revision = revision;
            state.set_queue_number(self.room, self.header.name.clone(), Some(self.number));
            if let Some(mut room) = state.room(self.room)? {
                room.queues = self.number.0;
                room.live_queues += u32::from(self.header.standing == Standing::Counted);
                state.set_room(self.room, Some(room));
            }
        }
        state.queue_changed(self.room, self.number);
        self.store_unseen(state);
        Ok(())
    }

    /// Records changes that participants cannot see.
    pub fn store_unseen(mut self, state: &mut State<'_>) {
        self.close_pack(state);
        if self.wakes && self.hands_out() {
            state.emit(Effect::QueueReady { room: self.room, queue: self.header.name.clone() });
        }
        let is_gone = self.is_forgotten();
        state.set_queue(self.room, self.number, (!is_gone).then_some(self.header));
    }

    /// Whether it is deleted and nothing more is remembered of it.
    pub fn is_forgotten(&self) -> bool {
        self.header.standing == Standing::Deleted && self.header.timers.iter().all(Option::is_none)
    }

    /// Sees to it that the queue is looked at then, or before.
    pub fn watch(&mut self, state: &mut State<'_>, timer: QueueTimer, at: Timestamp) {
        let due = Due::Queue(timer, self.room, self.number);
        let scheduled = self.header.timer(timer);
        if scheduled.is_none_or(|scheduled| at < scheduled) {
            if let Some(scheduled) = scheduled.replace(at) {
                state.unschedule(scheduled, &due);
            }
            state.schedule(at, &due);
        }
    }

    /// Nobody looks at it for this reason any more.
    pub fn forget_timer(&mut self, state: &mut State<'_>, timer: QueueTimer) {
        if let Some(scheduled) = self.header.timer(timer).take() {
            state.unschedule(scheduled, &Due::Queue(timer, self.room, self.number));
        }
    }

    /// A due entry of this queue is being handled: it is gone, and is set anew by whoever finds a reason.
    pub fn fired(&mut self, state: &mut State<'_>, timer: QueueTimer, deadline: Timestamp) -> Result<(), TableError> {
        if self.header.timer(timer).take() != Some(deadline) {
            return Err(damaged("due index", "a queue is due at another time"));
        }
        state.unschedule(deadline, &Due::Queue(timer, self.room, self.number));
        Ok(())
    }
}
