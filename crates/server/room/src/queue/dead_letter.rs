//! Moves an item to the dead-letter queue, in the same transaction that records the item's final failure.
//!
//! A dead-letter queue is an ordinary queue of the room, so dead letters can be browsed, received and moved back. The
//! dead-letter queue is created on demand, and accepts dead letters even when it is full. A dead letter is never
//! dead-lettered again: if its delivery fails, it stays in the dead-letter queue.

use conclave_types::{QueueName, Revision};

use super::{DeadLetter, DeadLetterReason, DeliveryHistory, Item, Queue, QueueHeader, QueueStatus};
use crate::codec::damaged;
use crate::outbox::{self, OutboxChange};
use crate::state::State;
use crate::{TableError, job};

/// Suffix of the default name of a dead-letter queue.
const SUFFIX: &str = ".dead";
/// Maximum length of a queue name in bytes.
const MAX_NAME_BYTES: usize = 128;

impl Queue {
    #[expect(clippy::too_many_arguments, reason = "they are the fields of a dead letter")]
    pub fn dead_letter(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        item: Item,
        history: DeliveryHistory,
        reason: DeadLetterReason,
        mut dead_letters: Queue,
        revision: Revision,
    ) -> Result<(), TableError> {
        if item.is_tracked {
            let cause =
                history.failures.last().map(|failure| failure.reason.as_str()).filter(|cause| !cause.is_empty());
            let ending = job::Ending::DeadLetter {
                letter: dead_letters.job_id(dead_letters.header.last_item + 1),
                error: cause.unwrap_or("the item became a dead letter").into(),
                is_error_public: cause.is_none() || reason == DeadLetterReason::Rejected,
            };
            job::conclude(state, self.room, &self.job_id(number), ending)?;
        }
        self.remove(state, number, &item)?;
        self.header.totals.dead += 1;
        state.endings.dead_lettered += 1;
        let retention = dead_letters.header.settings.retention_ms;
        let dead = DeadLetter {
            queue: self.header.name.clone(),
            item: number,
            time: state.clock(),
            reason,
            attempts: history.attempts,
            group: item.group,
            failures: history.failures,
        };
        let letter = Item {
            revision,
            expires: retention.map(|expiries| state.clock().plus_ms(expiries)),
            group: None,
            dead: Some(dead),
            is_tracked: false,
            keeps_job: item.is_tracked && state.level >= job::FLOW_LEVEL,
            ..item
        };
        dead_letters.header.last_item += 1;
        dead_letters.header.totals.sent += 1;
        let change = OutboxChange::DeadLettered {
            queue: self.header.name.clone(),
            item: number,
            reason,
            to_queue: dead_letters.header.name.clone(),
            to_item: dead_letters.header.last_item,
        };
        outbox::record(state, self.room, change)?;
        dead_letters.place(state, dead_letters.header.last_item, letter, None, &DeliveryHistory::default())?;
        dead_letters.store_at_revision(state, revision)
    }

    /// Returns the dead-letter queue for this item, and creates that queue if needed. Returns `None` if the item is
    /// already a dead letter, or if this queue is its own dead-letter queue.
    pub fn find_or_create_dead_letter_queue(
        &self,
        state: &mut State<'_>,
        item: &Item,
    ) -> Result<Option<Queue>, TableError> {
        let name = dead_letter_queue_name(&self.header)?;
        if item.dead.is_some() || name == self.header.name {
            return Ok(None);
        }
        if let Some(number) = state.queue_number(self.room, &name)? {
            return Queue::open(state, self.room, number).map(Some);
        }
        let room = state.room(self.room)?.ok_or_else(|| damaged("room header", "missing"))?;
        let mut made = Queue::begin(state, self.room, &room, &name);
        made.header.settings.max_attempts = 0;
        if self.header.settings.dead_letter_queue.is_none() {
            made.header.standing = QueueStatus::DeadLetterQueue;
        }
        Ok(Some(made))
    }
}

/// Returns the name of a queue's dead-letter queue.
pub(crate) fn dead_letter_queue_name(header: &QueueHeader) -> Result<QueueName, TableError> {
    match &header.settings.dead_letter_queue {
        Some(name) => Ok(name.clone()),
        None => default_dead_letter_name(&header.name),
    }
}

/// Returns the name of the dead-letter queue for a queue that does not configure one.
pub(crate) fn default_dead_letter_name(of: &QueueName) -> Result<QueueName, TableError> {
    let name = of.as_str();
    let mut end = name.len().min(MAX_NAME_BYTES - SUFFIX.len());
    while !name.is_char_boundary(end) {
        end -= 1;
    }
    format!("{}{SUFFIX}", &name[..end]).parse().map_err(|_| damaged("queue header", "its name"))
}
