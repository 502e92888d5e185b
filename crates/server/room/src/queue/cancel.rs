//! Cancels items that are not leased. Senders can reuse the message ids of cancelled items.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{QueueName, RoomUid};

use super::Queue;
use super::place::Left;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{CancelResult, Outcome, TableError, job};

/// Removes items that are not leased.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CancelItems {
    pub room: RoomUid,
    pub queue: QueueName,
    pub items: Vec<u64>,
}

impl Apply for CancelItems {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.items.len() * 8
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        Ok(Queue::find(state, self.room, &self.queue)?.cancel_items(state, &self.items)?)
    }
}

impl Queue {
    /// Removes those of the items that are not leased, and stores the queue.
    pub fn cancel_items(self, state: &mut State<'_>, items: &[u64]) -> Result<Outcome, TableError> {
        let room = self.room;
        let mut queue = self;
        let mut results = Vec::with_capacity(items.len());
        let (mut cancelled, mut by_time) = (0, BTreeMap::<_, BTreeSet<u64>>::new());
        for number in items {
            queue.move_undelivered_item_to_own_record(state, *number)?;
            let Some(item) = queue.find_item(state, *number)? else {
                let packed = state.packed(room, queue.number, *number)?;
                let is_leased = packed.is_some_and(|packed| packed.lease().is_some());
                results.push(if is_leased { CancelResult::InFlight } else { CancelResult::Gone });
                continue;
            };
            results.push(match queue.leave(state, *number, &item)? {
                Left::InFlight => CancelResult::InFlight,
                Left::Waiting(_) => {
                    if item.is_tracked {
                        job::conclude(state, room, &queue.job_id(*number), job::Ending::Cancelled)?;
                    }
                    queue.abandon(state, *number, &item)?;
                    cancelled += 1;
                    by_time.entry(item.send_time).or_default().insert(*number);
                    CancelResult::Cancelled
                }
            });
        }
        let revision = match cancelled {
            0 => state.revision(room)?,
            _ => {
                queue.delete_message_ids_of_items(state, &by_time)?;
                queue.header.totals.removed += cancelled;
                queue.store(state)?
            }
        };
        Ok(Outcome::ItemsCancelled { results, revision })
    }
}
