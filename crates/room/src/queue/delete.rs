//! Deletes an empty queue. The name is free immediately.
//!
//! The queue's records of acknowledgements and message ids expire as usual. The queue's header record is removed when
//! the last of those records has expired. Until then, watchers that reconnect to the room are notified of the deletion.
//! Invariants: a queue's number is never reused, and a delivery id of a deleted queue never matches an item of a later
//! queue.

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
        let is_heir_counted = count_dead_letter_queue_towards_limit(state, room, name)?;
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
        // Keep the deleted queue's header at least until this timer fires.
        queue.watch(state, QueueTimer::Expiry, state.clock().plus_ms(ACK_RETENTION_MS));
        state.emit(Effect::QueueDeleted { room, queue: name.clone() });
        Ok(Outcome::QueueDeleted { revision: queue.store(state)? })
    }
}

/// Makes the automatic dead-letter queue of a deleted queue count towards the room's queue limit. Otherwise a client
/// could leave any number of uncounted dead-letter queues behind by creating and deleting queues. Returns true if there
/// was such a queue.
fn count_dead_letter_queue_towards_limit(
    state: &mut State<'_>,
    room: RoomUid,
    name: &QueueName,
) -> Result<bool, TableError> {
    let heir = default_dead_letter_name(name)?;
    // The dead-letter name is the queue's name, truncated to fit, plus `.dead`. For a name of maximum length that ends
    // in `.dead`, that gives the same name again.
    if heir == *name {
        return Ok(false);
    }
    let Some(number) = state.queue_number(room, &heir)? else { return Ok(false) };
    let mut letters = Queue::open(state, room, number)?;
    let begins_to_count = letters.header.standing == QueueStatus::DeadLetterQueue;
    if begins_to_count {
        letters.header.standing = QueueStatus::Counted;
        letters.store_without_revision(state);
    }
    Ok(begins_to_count)
}
