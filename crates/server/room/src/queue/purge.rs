//! Discards the items of a queue that are not leased, up to a limit per command. Also deletes the message ids that were
//! stored to detect duplicates of the discarded items.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{FeatureLevel, QueueName, RoomUid, Timestamp};

use super::Queue;
use super::packed::ItemReader;
use super::place::{Left, ReadyItem};
use crate::advance::{Budget, MAX_TOUCHED_BYTES};
use crate::keys::{Keys, QueueTimer};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, TableError, TableReads};

/// Command that discards up to `max_items` items that are waiting for delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PurgeItems {
    pub room: RoomUid,
    pub queue: QueueName,
    pub max_items: u32,
}

impl Apply for PurgeItems {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let PurgeItems { room, queue: ref name, max_items } = self;
        let mut queue = Queue::find(state, room, name)?;
        let (mut purged, mut budget) = (0, Budget::new(max_items as usize));
        let mut by_time = BTreeMap::<_, BTreeSet<u64>>::new();
        for number in grouped_or_delayed_items(state, &queue, max_items as usize)? {
            if budget.left() == 0 {
                break;
            }
            let item = queue.item(state, number)?;
            budget.charge_item_to_budget(item.item.len());
            if let Left::Waiting(_) = queue.leave(state, number, &item)? {
                queue.abandon(state, number, &item)?;
                purged += 1;
                by_time.entry(item.send_time).or_default().insert(number);
            }
        }
        if purged == 0 {
            let ready = queue.ready_items(state, budget.left(), MAX_TOUCHED_BYTES)?;
            let sent = send_times_of_items_to_purge(state, &queue, &ready)?;
            let discarded = queue.discard(state, &ready, &mut budget)?;
            purged = discarded as u64;
            for (send_time, number) in sent.into_iter().take(discarded) {
                by_time.entry(send_time).or_default().insert(number);
            }
        }
        let left = queue.header.items() - queue.header.leased;
        let revision = match purged {
            0 => state.revision(room)?,
            _ => {
                // Delete the purged items' message ids, which serve for deduplication. While the cluster is below
                // feature level 2, a purge keeps those ids.
                if state.level >= FeatureLevel(2) {
                    queue.delete_message_ids_of_items(state, &by_time)?;
                }
                queue.header.totals.removed += purged;
                queue.store(state)?
            }
        };
        Ok(Outcome::ItemsPurged { purged, left, revision })
    }
}

/// Returns the send time and number of each item in `ready`, up to the byte limit at which [`Queue::discard`] stops
/// deleting. The caller needs the send times to delete the items' message ids from the deduplication records. Returns
/// an empty list if the queue stores no message ids.
fn send_times_of_items_to_purge(
    state: &State<'_>,
    queue: &Queue,
    ready: &[ReadyItem],
) -> Result<Vec<(Timestamp, u64)>, TableError> {
    if state.level < FeatureLevel(2) || queue.header.timers[QueueTimer::Deduplication as usize].is_none() {
        return Ok(Vec::new());
    }
    let (mut sent, mut reader, mut bytes) = (Vec::with_capacity(ready.len()), ItemReader::default(), 0);
    for ready_item in ready {
        if bytes >= MAX_TOUCHED_BYTES {
            break;
        }
        let item = reader.read_ready_item(state, queue, ready_item)?;
        // Count bytes in the same way as `discard`. An item that shares a record (a pack) with other items counts as 0
        // bytes, because `ready_items` has already limited the total size of such items.
        bytes += if ready_item.pack.is_none() { item.item.len() } else { 0 };
        sent.push((item.send_time, ready_item.number));
    }
    Ok(sent)
}

/// Returns items that wait for an earlier item of their group or, if there are none, delayed items. A purge must delete
/// the items that wait in groups first. Otherwise deleting a group's first item would make the group's next item ready
/// for delivery.
fn grouped_or_delayed_items(state: &State<'_>, queue: &Queue, most: usize) -> Result<Vec<u64>, TableError> {
    let range = match (queue.header.grouped, queue.header.delayed) {
        (0, 0) => return Ok(Vec::new()),
        (0, _) => state.keys.delayed_items_key_range(queue.room, queue.number),
        _ => state.keys.grouped_items_key_range(queue.room, queue.number),
    };
    state.overlay.scan(&range.start, &range.end).take(most).map(|pair| Keys::parse_trailing_number(&pair?.0)).collect()
}
