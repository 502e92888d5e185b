//! Deletes an empty queue. A new queue can use the name immediately.
//!
//! The deleted queue's records of acknowledgements and message ids expire as usual. The queue's header record stays
//! until the last of those records has expired. Until then, a watcher that reconnects to the room is still told of the
//! deletion.
//!
//! Invariants:
//!
//! - A queue's number is never reused.
//! - A delivery id of a deleted queue never matches an item of a later queue.

use conclave_types::limits::ACK_RETENTION_MS;
use conclave_types::{QueueName, RoomUid};

use super::dead_letter::default_dead_letter_name;
use super::{Queue, QueueStatus};
use crate::codec::damaged;
use crate::keys::QueueTimer;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, Refusal, TableError};

/// Deletes a queue that holds no item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteQueue {
    pub room: RoomUid,
    pub queue: QueueName,
}

impl Apply for DeleteQueue {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteQueue { room, queue: ref name } = self;
        let mut queue = Queue::find(state, room, name)?;
        if queue.header.items() > 0 {
            return Err(Refusal::QueueNotEmpty.into());
        }
        let is_heir_counted = count_orphaned_dead_letter_queue(state, room, name)?;
        let mut header = state.room(room)?.ok_or_else(|| damaged("room header", "missing"))?;
        let was_counted = queue.header.standing == QueueStatus::Counted;
        let live_queues = (header.live_queues + u32::from(is_heir_counted)).checked_sub(was_counted.into());
        header.live_queues =
            live_queues.ok_or_else(|| damaged("room header", "it counts fewer queues than there are"))?;
        header.deleted_queues += 1;
        header.last_item = header.last_item.max(queue.header.last_item);
        state.set_room(room, Some(header));
        state.set_queue_number(room, name.clone(), None);

        queue.header.standing = QueueStatus::Deleted;
        for timer in [QueueTimer::Leases, QueueTimer::Delayed, QueueTimer::Expiry] {
            queue.cancel_timer(state, timer);
        }
        // A deleted queue's header record is removed when the queue has no timers left. Set a timer to keep the record
        // for at least `ACK_RETENTION_MS`, so that watchers that reconnect still learn of the deletion.
        queue.watch(state, QueueTimer::Expiry, state.clock().plus_ms(ACK_RETENTION_MS));
        state.emit(Effect::QueueDeleted { room, queue: name.clone() });
        Ok(Outcome::QueueDeleted { revision: queue.store(state)? })
    }
}

/// Called when the queue `name` is deleted. Its automatically created dead-letter queue stays, and from now on counts
/// towards the room's limit on the number of queues. Otherwise a client could bypass the limit by creating and deleting
/// queues, each leaving a dead-letter queue behind. Returns true if such a dead-letter queue exists and did not count
/// before.
fn count_orphaned_dead_letter_queue(
    state: &mut State<'_>,
    room: RoomUid,
    name: &QueueName,
) -> Result<bool, TableError> {
    let heir = default_dead_letter_name(name)?;
    // A queue can be its own default dead-letter queue. That queue's name is built by truncating the original name as
    // far as needed and appending `.dead`. For a name of maximum length that already ends in `.dead`, the result is the
    // same name.
    if heir == *name {
        return Ok(false);
    }
    let Some(number) = state.queue_number(room, &heir)? else { return Ok(false) };
    let mut letters = Queue::open(state, room, number)?;
    let begins_to_count = letters.header.standing == QueueStatus::DeadLetterQueue;
    if begins_to_count {
        letters.header.standing = QueueStatus::Counted;
        letters.store_without_increasing_revision(state);
    }
    Ok(begins_to_count)
}
