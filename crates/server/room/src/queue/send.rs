//! Appends items to a queue atomically, in order and with consecutive numbers. Skips items with a duplicate message id.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use conclave_types::{ParticipantName, QueueName, Revision, RoomUid, Timestamp};

use super::{DeliveryHistory, Item, Overflow, Queue, QueueState};
use crate::advance::Budget;
use crate::command::{EarliestDelivery, ItemOptions};
use crate::file::attached::attach;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Job, Outcome, Refusal, TableError};

/// Maximum number of items that one command may drop to make space in a full queue.
pub(crate) const MAX_DROPS: usize = 1_024;

/// Appends items to a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendItems {
    pub room: RoomUid,
    pub queue: QueueName,
    pub create: bool,
    pub sender: ParticipantName,
    /// Encoded `NewItem` messages from the client. The state machine never parses them.
    pub items: Vec<Bytes>,
    /// Options that the leader parsed from the items, by item index. Items without options are omitted.
    pub options: Vec<(u32, ItemOptions)>,
}

impl Apply for SendItems {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        // Estimate 64 bytes for the options of an item, which are at most two short texts and a few numbers.
        self.items.iter().map(Bytes::len).sum::<usize>() + self.options.len() * 64
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        self.apply_with_drop_budget(state, &mut Budget::new(MAX_DROPS))
    }
}

impl SendItems {
    /// Applies the send. `drops` limits how many old items the send may drop to make space in a full queue.
    pub(crate) fn apply_with_drop_budget(
        self,
        state: &mut State<'_>,
        drops: &mut Budget,
    ) -> Result<Outcome, ApplyError> {
        state.attribute_command_to(&self.sender);
        let mut queue = Queue::find_or_optionally_create(state, self.room, &self.queue, self.create)?;
        if queue.header.settings.state == QueueState::Closed {
            return Err(Refusal::QueueClosed.into());
        }
        let SendItems { room, sender, items, options, .. } = self;
        let mut options: BTreeMap<u32, ItemOptions> = options.into_iter().collect();
        let (duplicates, first_of_before) = find_duplicates(state, &queue, &options)?;
        queue.header.totals.duplicates += duplicates.len() as u64;
        if !duplicates.is_empty() && duplicates.len() == items.len() {
            let revision = state.revision(room)?;
            queue.store_without_increasing_revision(state);
            return Ok(Outcome::Sent { first_item: first_of_before, revision, duplicates });
        }
        let is_new = |index: &u32| duplicates.binary_search(index).is_err();
        let (mut count, mut bytes) = (0, 0);
        for (_, item) in (0..).zip(&items).filter(|(index, _)| is_new(index)) {
            count += 1;
            bytes += item.len() as u64;
        }
        if !queue.drop_items_to_make_space(state, count, bytes, drops)? {
            return Err(Refusal::QueueFull.into());
        }

        let revision = state.next_revision(room)?;
        let first_item = queue.header.last_item + 1;
        for (index, item) in (0..).zip(items).filter(|(index, _)| is_new(index)) {
            let options = options.remove(&index).unwrap_or_default();
            if let Some(keep_ms) = options.keep_result_ms {
                Job::new(sender.clone(), keep_ms).begin(state, room, &queue.job_id(queue.header.last_item + 1))?;
            }
            queue.append(state, &sender, revision, item, options)?;
        }
        queue.store_at_revision(state, revision)?;
        Ok(Outcome::Sent { first_item, revision, duplicates })
    }
}

/// Several sends of one session, merged into one command.
///
/// Each send was a [`SendItems`] with a single item and no options. The sends arrived in consecutive frames. The
/// command carries the session id and the sequence number of the first frame. Merging pays off because even busy
/// senders mostly send one item at a time, and one merged command is much cheaper to apply than many small commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergedSends {
    pub room: RoomUid,
    pub queue: QueueName,
    pub create: bool,
    pub sender: ParticipantName,
    pub items: Vec<Bytes>,
}

impl Apply for MergedSends {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.items.iter().map(Bytes::len).sum()
    }

    fn apply(self, _: &mut State<'_>) -> Result<Outcome, ApplyError> {
        // Never reached: `crate::apply` handles a `MergedSends` itself. If none of the merged sends can be refused,
        // `crate::apply` applies all of them at once. If one might be refused, each send is applied separately.
        Err(TableError("a run of sends is more than one transaction".to_owned()).into())
    }
}

/// Finds the duplicates in a send. An item is a duplicate if an earlier item (its original), in this send or a previous
/// one, has the same message id. Returns the indices of the duplicates. Also returns the item number of the original of
/// the first duplicate, or 0 if that original is in this send.
fn find_duplicates(
    state: &State<'_>,
    queue: &Queue,
    options: &BTreeMap<u32, ItemOptions>,
) -> Result<(Vec<u32>, u64), TableError> {
    let (mut duplicates, mut first, mut seen) = (Vec::new(), 0, BTreeSet::new());
    if queue.header.settings.deduplication_window_ms == 0 {
        return Ok((duplicates, first));
    }
    for (index, options) in options {
        let Some(message) = &options.message_id else { continue };
        let before = queue.item_sent_with_message_id(state, message)?;
        if before.is_some() || !seen.insert(message) {
            if duplicates.is_empty() {
                first = before.unwrap_or_default();
            }
            duplicates.push(*index);
        }
    }
    Ok((duplicates, first))
}

impl Queue {
    /// True if `count` more items with `bytes` in total fit within the queue's limits.
    pub fn has_space_for(&self, count: u64, bytes: u64) -> bool {
        let settings = &self.header.settings;
        self.header.items().saturating_add(count) <= settings.max_items
            && (settings.max_bytes == 0 || self.header.bytes.saturating_add(bytes) <= settings.max_bytes)
    }

    /// Appends an item without options to the queue.
    pub fn append_item_with_default_options(
        &mut self,
        state: &mut State<'_>,
        sender: &ParticipantName,
        revision: Revision,
        item: &Bytes,
    ) -> Result<(), TableError> {
        if self.header.settings.retention_ms.is_some() {
            return self.append(state, sender, revision, item.clone(), ItemOptions::default());
        }
        self.allocate_item_number(state.clock());
        self.pack(state, sender, revision, item);
        Ok(())
    }

    fn allocate_item_number(&mut self, clock: Timestamp) -> u64 {
        self.header.totals.sent += 1;
        self.header.meter.at(clock).sent += 1;
        self.header.last_item += 1;
        self.header.last_item
    }

    /// Appends an item to the queue, after all other items of the same priority.
    pub fn append(
        &mut self,
        state: &mut State<'_>,
        sender: &ParticipantName,
        revision: Revision,
        item: Bytes,
        options: ItemOptions,
    ) -> Result<(), TableError> {
        let clock = state.clock();
        let number = self.allocate_item_number(clock);
        let lives_ms = [options.ttl_ms, self.header.settings.retention_ms].into_iter().flatten().min();
        if let Some(message) = options.message_id {
            self.remember(state, &message, number)?;
        }
        let asks_nothing =
            options.priority == 0 && options.group.is_none() && options.not_before == EarliestDelivery::Now;
        if asks_nothing && lives_ms.is_none() && options.keep_result_ms.is_none() && options.files.is_empty() {
            self.pack(state, sender, revision, &item);
            return Ok(());
        }
        let not_before = match options.not_before {
            EarliestDelivery::Now => None,
            EarliestDelivery::After(ms) => Some(clock.plus_ms(ms)),
            EarliestDelivery::At(time) => Some(time),
        };
        // The time to live starts when the item becomes deliverable. Otherwise an item whose delay is longer than its
        // time to live would expire before it could be delivered.
        let born = not_before.map_or(clock, |due| due.max(clock));
        let record = Item {
            sender: sender.clone(),
            send_time: clock,
            revision,
            priority: options.priority,
            expires: lives_ms.map(|expiries| born.plus_ms(expiries)),
            group: options.group,
            dead: None,
            is_tracked: options.keep_result_ms.is_some(),
            keeps_job: false,
            origin: None,
            files: attach(state, self.room, sender, options.files)?,
            item,
        };
        self.place(state, number, record, not_before, &DeliveryHistory::default())
    }

    /// Drops old items to make space, if the queue's overflow policy allows dropping. Returns true if the queue then
    /// accepts `count` new items with a total size of `bytes`.
    ///
    /// `budget` limits the number of items that this call drops. If the budget runs out while more items could be
    /// dropped, the queue accepts the new items and exceeds its limits. Later sends drop more items.
    ///
    /// Refusing a send when the budget runs out would not work, because the drops would be rolled back with the send. A
    /// queue far over its limits would then repeat the same drops for every send and never shrink.
    ///
    /// The queue can grow in this way to twice its byte limit. Beyond that size, the queue refuses a send that adds
    /// more bytes than it frees by dropping items.
    pub fn drop_items_to_make_space(
        &mut self,
        state: &mut State<'_>,
        count: u64,
        bytes: u64,
        budget: &mut Budget,
    ) -> Result<bool, TableError> {
        let settings = &self.header.settings;
        let fits_alone = count <= settings.max_items && (settings.max_bytes == 0 || bytes <= settings.max_bytes);
        if settings.overflow == Overflow::Reject || !fits_alone {
            return Ok(self.has_space_for(count, bytes));
        }
        let most_bytes = match settings.max_bytes {
            0 => u64::MAX,
            bytes => bytes.saturating_mul(2).max(self.header.bytes),
        };
        while !self.has_space_for(count, bytes) {
            if budget.left() == 0 {
                return Ok(self.header.ready() > 0 && self.header.bytes + bytes <= most_bytes);
            }
            match self.oldest_ready_item_of_lowest_priority(state)? {
                Some(ready_item) => {
                    self.discard(state, &[ready_item], budget)?;
                }
                None if self.discard_lowest_priority_crash_suspect(state, budget)? => {}
                None => return Ok(false),
            }
            self.header.totals.dropped += 1;
        }
        Ok(true)
    }
}
