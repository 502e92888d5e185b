//! Implements durable queues with at-least-once delivery, ordered by priority and then first in, first out.
//!
//! ```text
//!          ┌─── delay ends ──── delayed ◄─────────────── nacked with a delay ─┐
//!          ▼                                                                  │
//! send ─► ready ─► lease (attempt + 1) ─► in flight ─► ack ─► acked (remembered for a while) ─► forgotten
//!   │      ▲  ▲                               │
//!   │      │  └──── lease expired, nacked ────┤
//!   │      └─ isolated ◄─ consumer lost ──────┤
//!   │                                         └─► too many attempts, rejected ─► dead letter, in another queue
//!   └─ waiting for earlier items of its group
//! ```
//!
//! An item's body is written once, when the item is sent. The item's state and attempt count are in small separate
//! records, so a delivery never rewrites a body. Items that have no priority, delay, expiry time or group are stored
//! together in shared records, called [packs](pack). An item leaves its pack when one of its deliveries fails. Every
//! other item has its own record and keys. Invariant: an existing item is in exactly one state: ready, in flight,
//! delayed, or waiting for an earlier item of its group. Only the first item of a group is not in that waiting state.
//!
//! Participants can read a queue's item counts, so every change to the counts increases the room's revision. For
//! example, a send, a delivery, a valid ack and the expiry of a lease each change the counts. A retried receive, a
//! lease extension and a receive that gets no items leave the revision unchanged.
//!
//! A queue has at most one timer of each kind ([`QueueTimer`]). Each timer is set for the earliest known deadline. When
//! a timer fires, the queue handles all due items and sets the timer for the next deadline. A separate timer for each
//! item would cost a put and a delete per item. It would also leave a tombstone in the shard's timer index for every
//! lease that is acknowledged in time.

pub(crate) mod ack;
pub(crate) mod acked;
pub(crate) mod backlog;
pub(crate) mod cancel;
pub(crate) mod configure;
pub(crate) mod consumer;
pub(crate) mod dead_letter;
pub(crate) mod deduplication;
pub(crate) mod delete;
pub(crate) mod delivery_history;
pub(crate) mod expire;
pub(crate) mod extend;
pub(crate) mod header;
pub(crate) mod import;
pub(crate) mod inherit;
pub(crate) mod item;
pub(crate) mod item_ranges;
pub(crate) mod lease;
pub(crate) mod lost_lease;
pub(crate) mod move_items;
pub(crate) mod nack;
pub(crate) mod pack;
pub(crate) mod packed;
pub(crate) mod place;
pub(crate) mod purge;
pub(crate) mod record_stream_event;
pub(crate) mod send;
pub(crate) mod settings;
pub(crate) mod suspects;

use conclave_types::limits::MAX_QUEUES_PER_ROOM;
use conclave_types::{QueueName, Revision, RoomUid, Timestamp};

use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::{Due, QueueNumber, QueueTimer};
use crate::room::RoomHeader;
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{Effect, Refusal, TableError};

pub(crate) use acked::{AckedBlock, ack_block_number_of_item};
pub use backlog::Backlog;
pub(crate) use delivery_history::DeliveryHistory;
pub use delivery_history::{DeadLetter, DeadLetterReason, Failure, FailureKind};
pub(crate) use header::QueueHeader;
pub(crate) use header::QueueStatus;
pub use header::QueueTotals;
pub(crate) use item::{DisconnectMark, InFlightRecord, Item};
pub(crate) use pack::{Pack, PackBuilder};
pub(crate) use packed::Packed;
pub use settings::{Overflow, QueueSettings, QueueState, SettingsPatch};

/// Maximum number of deleted queues per room whose header records are still stored. A header record stays for at least
/// ten minutes after the deletion, so that a watcher that reconnects learns of the deletion.
pub(crate) const MAX_DELETED_QUEUES: u32 = 30_000;
/// Maximum number of queues created in a room's lifetime. The limit is needed because queue numbers are 32-bit and
/// never reused. A room at the limit can still create dead-letter queues automatically.
const MAX_QUEUES_EVER: u32 = u32::MAX / 2;

/// Stored as the value of the key that maps a queue's name to its number.
impl Record for QueueNumber {
    const NAME: &'static str = "queue directory";

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.0.into());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        reader.u32().map(QueueNumber)
    }
}

/// A queue loaded for modification by a command. Changes take effect when [`Queue::store`] is called.
pub(crate) struct Queue {
    pub room: RoomUid,
    pub number: QueueNumber,
    pub header: QueueHeader,
    /// True if the current command creates the queue.
    pub is_new: bool,
    /// True if an item became receivable, so waiting consumers must be woken.
    wakes: bool,
    /// Newly added items that will be stored together in one record (a pack), but are not written yet.
    open: Option<PackBuilder>,
}

impl Queue {
    /// Loads a queue of an active room. Refuses the command if the room or the queue does not exist.
    pub fn find(state: &mut State<'_>, room: RoomUid, name: &QueueName) -> Result<Queue, ApplyError> {
        if state.active_room(room)?.is_none() {
            return Err(Refusal::RoomNotFound.into());
        }
        let number = state.queue_number(room, name)?.ok_or(Refusal::QueueNotFound)?;
        Ok(Queue::open(state, room, number)?)
    }

    /// Loads a queue by its number.
    pub fn open(state: &mut State<'_>, room: RoomUid, number: QueueNumber) -> Result<Queue, TableError> {
        Ok(Queue { room, number, header: state.queue(room, number)?, is_new: false, wakes: false, open: None })
    }

    /// Loads the queue with this name, or prepares a new queue if none exists.
    pub fn find_or_prepare_new(state: &mut State<'_>, room: RoomUid, name: &QueueName) -> Result<Queue, ApplyError> {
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

    /// Loads a queue by name. If the queue is missing and `create` is true, prepares a new queue.
    pub fn find_or_optionally_create(
        state: &mut State<'_>,
        room: RoomUid,
        name: &QueueName,
        create: bool,
    ) -> Result<Queue, ApplyError> {
        if create { Queue::find_or_prepare_new(state, room, name) } else { Queue::find(state, room, name) }
    }

    /// Prepares a new queue in memory. The room must not have a queue with this name yet.
    pub fn begin(state: &State<'_>, room: RoomUid, of: &RoomHeader, name: &QueueName) -> Queue {
        let header = QueueHeader { last_item: of.last_item, ..QueueHeader::new(name.clone(), state.clock()) };
        Queue { room, number: QueueNumber(of.queues + 1), header, is_new: true, wakes: false, open: None }
    }

    /// True if the queue is active and has an item to deliver.
    pub fn can_deliver(&self) -> bool {
        let has_some = self.header.ready() > 0 || !self.header.suspects.is_empty();
        self.header.settings.state == QueueState::Active && has_some
    }

    /// Requests a wake-up of the consumers that wait for items or are blocked by the queue's limits.
    pub fn wake(&mut self) {
        self.wakes = true;
    }

    /// Stores the changes made to this queue, and gives them one new revision of the room.
    pub fn store(self, state: &mut State<'_>) -> Result<Revision, TableError> {
        let revision = state.next_revision(self.room)?;
        self.store_at_revision(state, revision)?;
        Ok(revision)
    }

    /// Stores the queue's changes under `revision`, which the caller has already allocated.
    pub fn store_at_revision(mut self, state: &mut State<'_>, revision: Revision) -> Result<(), TableError> {
        self.header.changed = revision;
        if self.is_new {
            self.header.revision = revision;
            state.set_queue_number(self.room, self.header.name.clone(), Some(self.number));
            if let Some(mut room) = state.room(self.room)? {
                room.queues = self.number.0;
                room.live_queues += u32::from(self.header.standing == QueueStatus::Counted);
                state.set_room(self.room, Some(room));
            }
        }
        state.queue_changed(self.room, self.number);
        self.store_without_increasing_revision(state);
        Ok(())
    }

    /// Stores changes to the queue that clients cannot see, such as a lease extension. Does not increase the room's
    /// revision.
    pub fn store_without_increasing_revision(mut self, state: &mut State<'_>) {
        self.write_pending_pack(state);
        if self.wakes && self.can_deliver() {
            state.emit(Effect::QueueReady { room: self.room, queue: self.header.name.clone() });
        }
        let is_gone = self.is_deleted_and_timers_done();
        state.set_queue(self.room, self.number, (!is_gone).then_some(self.header));
    }

    /// True if the queue is deleted and has no pending timers, so its header can be removed.
    pub fn is_deleted_and_timers_done(&self) -> bool {
        self.header.standing == QueueStatus::Deleted && self.header.timers.iter().all(Option::is_none)
    }

    /// Schedules the timer to fire at `at`, unless it is already set to fire earlier.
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

    /// Cancels one of the queue's timers.
    pub fn cancel_timer(&mut self, state: &mut State<'_>, timer: QueueTimer) {
        if let Some(scheduled) = self.header.timer(timer).take() {
            state.unschedule(scheduled, &Due::Queue(timer, self.room, self.number));
        }
    }

    /// Removes a timer that has fired. The caller schedules the timer again if work remains.
    pub fn fired(&mut self, state: &mut State<'_>, timer: QueueTimer, deadline: Timestamp) -> Result<(), TableError> {
        if self.header.timer(timer).take() != Some(deadline) {
            return Err(damaged("due index", "a queue is due at another time"));
        }
        state.unschedule(deadline, &Due::Queue(timer, self.room, self.number));
        Ok(())
    }
}
