//! Moves ready items to another queue, or moves dead letters back to their original queues. The items' bodies are moved
//! in the same transaction as the rest of their data.
//!
//! If the command names a destination queue, the move is treated like a send: a closed or full destination refuses all
//! items. If the command names no destination, each dead letter returns to its original queue. If that queue is closed
//! or full, the dead letter is skipped. A returning dead letter never makes a full queue drop other items.
//!
//! From feature level 5 on, a dead letter that returns to its original queue is the same job again: it has its old
//! number, its record, and further attempt numbers, so that no delivery id is issued twice.

use std::ops::ControlFlow;

use conclave_types::{QueueName, Revision, RoomUid};

use super::packed::ItemReader;
use super::send::MAX_DROPS;
use super::{DeadLetter, DeliveryHistory, Item, Queue, QueueState};
use crate::advance::{Budget, MAX_TOUCHED_BYTES};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal, TableError, TableReads, job};

/// Maximum number of items that one command skips while returning dead letters to their original queues. The command
/// skips an item if it is not a dead letter, or if its original queue refuses it.
const MAX_SKIPPED_ITEMS: usize = 1_024;
/// Limit on the item bytes that one command moves.
const MAX_MOVED_BYTES: usize = 1 << 20;

/// Moves ready items from the front of one queue to the end of another queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveItems {
    pub room: RoomUid,
    pub queue: QueueName,
    /// Destination queue. `None` moves each dead letter back to its original queue.
    pub to: Option<QueueName>,
    pub max_items: u32,
}

impl Apply for MoveItems {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let MoveItems { room, queue: ref from, ref to, max_items } = self;
        if to.as_ref() == Some(from) {
            return Err(Refusal::SameQueue.into());
        }
        let mut source = Queue::find(state, room, from)?;
        let result = match to {
            Some(to) => move_to_queue(state, &mut source, to, max_items as usize)?,
            None => redrive_dead_letters(state, &mut source, max_items as usize)?,
        };
        result.finish(state, source)
    }
}

/// Moves the named dead letters back to their original queues. Skips items that are leased, gone, or no dead letters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedriveItems {
    pub room: RoomUid,
    pub queue: QueueName,
    pub items: Vec<u64>,
}

impl Apply for RedriveItems {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.items.len() * 8
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let mut source = Queue::find(state, self.room, &self.queue)?;
        let mut result = MoveResult::default();
        for number in self.items {
            if state.overlay.get(&state.keys.in_flight(self.room, source.number, number))?.is_none()
                && let Some(item) = source.find_item(state, number)?
                && result.redrive(state, &mut source, number, item)?.is_break()
            {
                break;
            }
        }
        result.finish(state, source)
    }
}

/// Result of a move. All moved items share one revision of the room.
#[derive(Default)]
struct MoveResult {
    moved: u64,
    redriven_bytes: usize,
    revision: Option<Revision>,
    /// Reason why no item could be moved, with which the command is then refused. `None` if any item was moved.
    refusal: Option<Refusal>,
}

impl MoveResult {
    fn finish(self, state: &mut State<'_>, mut source: Queue) -> Result<Outcome, ApplyError> {
        let MoveResult { moved, revision, refusal, .. } = self;
        let left = source.header.ready() + source.header.grouped;
        match (revision, refusal) {
            (_, Some(refusal)) => Err(refusal.into()),
            (None, None) => Ok(Outcome::ItemsMoved { moved, left, revision: state.revision(source.room)? }),
            (Some(revision), None) => {
                source.header.totals.removed += moved;
                source.store_at_revision(state, revision)?;
                Ok(Outcome::ItemsMoved { moved, left, revision })
            }
        }
    }

    /// Returns one dead letter to its original queue, if that queue takes it. Breaks at the command's byte limit.
    fn redrive(
        &mut self,
        state: &mut State<'_>,
        source: &mut Queue,
        number: u64,
        item: Item,
    ) -> Result<ControlFlow<()>, TableError> {
        let origin = item.dead.as_ref().map(|dead| dead.queue.clone());
        let Some(origin) = origin.filter(|origin| *origin != source.header.name) else {
            return Ok(ControlFlow::Continue(()));
        };
        let size = item.item.len();
        let target = match open_destination_queue(state, source.room, &origin) {
            Ok(target) if target.has_space_for(1, size as u64) => Ok(target),
            Ok(_) => Err(Refusal::QueueFull),
            Err(ApplyError::Refused(refusal) | ApplyError::PartRefused(_, refusal)) => Err(refusal),
            Err(ApplyError::Table(error)) => return Err(error),
        };
        match target {
            Ok(_) if self.moved > 0 && self.redriven_bytes + size > MAX_MOVED_BYTES => {
                return Ok(ControlFlow::Break(()));
            }
            Ok(target) => {
                self.redriven_bytes += size;
                self.move_item(state, source, number, item, target)?;
            }
            Err(refusal) if self.moved == 0 => self.refusal = self.refusal.or(Some(refusal)),
            Err(_) => {}
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Moves one item to `target`, which must have space for the item.
    fn move_item(
        &mut self,
        state: &mut State<'_>,
        source: &mut Queue,
        number: u64,
        item: Item,
        mut target: Queue,
    ) -> Result<(), TableError> {
        let revision = match self.revision {
            Some(revision) => revision,
            None => state.next_revision(source.room)?,
        };
        source.move_undelivered_item_to_own_record(state, number)?;
        source.leave(state, number, &item)?;
        source.remove(state, number, &item)?;
        target.append_moved_item(state, item, revision)?;
        target.store_at_revision(state, revision)?;
        *self = MoveResult { moved: self.moved + 1, revision: Some(revision), refusal: None, ..*self };
        Ok(())
    }
}

/// Moves up to `most` ready items from the front of `source` to the queue `to`.
fn move_to_queue(
    state: &mut State<'_>,
    source: &mut Queue,
    to: &QueueName,
    most: usize,
) -> Result<MoveResult, ApplyError> {
    let (mut result, mut bytes, mut reader) = (MoveResult::default(), 0, ItemReader::default());
    let mut drops = Budget::new(MAX_DROPS);
    for ready_item in source.ready_items(state, most, MAX_MOVED_BYTES)? {
        let item = reader.read_ready_item(state, source, &ready_item)?;
        bytes += item.item.len();
        if bytes > MAX_MOVED_BYTES && result.moved > 0 {
            break;
        }
        let mut target = open_destination_queue(state, source.room, to)?;
        if !target.drop_items_to_make_space(state, 1, item.item.len() as u64, &mut drops)? {
            return Err(Refusal::QueueFull.into());
        }
        result.move_item(state, source, ready_item.number, item, target)?;
    }
    Ok(result)
}

/// Moves the first dead letters back to their original queues. Skips items that are not dead letters.
fn redrive_dead_letters(state: &mut State<'_>, source: &mut Queue, most: usize) -> Result<MoveResult, TableError> {
    let (mut result, mut reader) = (MoveResult::default(), ItemReader::default());
    let mut looks = Budget::new(most + MAX_SKIPPED_ITEMS);
    for ready_item in source.ready_items(state, looks.left(), MAX_TOUCHED_BYTES)? {
        if result.moved >= most as u64 || looks.left() == 0 {
            break;
        }
        let item = reader.read_ready_item(state, source, &ready_item)?;
        looks.charge_item_to_budget(item.item.len());
        if result.redrive(state, source, ready_item.number, item)?.is_break() {
            break;
        }
    }
    Ok(result)
}

/// Opens the destination queue of a move. Creates the queue if it is missing: a dead letter's original queue may have
/// been deleted, for example.
fn open_destination_queue(state: &mut State<'_>, room: RoomUid, name: &QueueName) -> Result<Queue, ApplyError> {
    let target = Queue::find_or_prepare_new(state, room, name)?;
    match target.header.settings.state {
        QueueState::Closed => Err(Refusal::QueueClosed.into()),
        QueueState::Active | QueueState::Paused => Ok(target),
    }
}

impl Queue {
    /// Adds an item from another queue to this queue.
    fn append_moved_item(&mut self, state: &mut State<'_>, item: Item, revision: Revision) -> Result<(), TableError> {
        let kept_to = self.header.settings.retention_ms.map(|expiries| state.clock().plus_ms(expiries));
        // A moved item keeps its expiry time, unless this queue's retention period ends earlier. Dead letters are an
        // exception: their old expiry time is dropped, and only this queue's retention period applies.
        let (group, expires) = match &item.dead {
            Some(dead) => (dead.group.clone(), kept_to),
            None => (item.group.clone(), item.expires.into_iter().chain(kept_to).min()),
        };
        let dead = item.dead.clone();
        let item = Item { revision, expires, group, dead: None, is_tracked: false, keeps_job: false, ..item };
        self.header.totals.sent += 1;
        if let Some(dead) = dead
            && self.can_take_back(state, &dead)?
        {
            let is_tracked = job::conclude::revive(state, self.room, &self.job_id(dead.item))?;
            let history = DeliveryHistory { attempts: dead.attempts, released: dead.attempts, ..Default::default() };
            return self.place(state, dead.item, Item { is_tracked, ..item }, None, &history);
        }
        self.header.last_item += 1;
        self.place(state, self.header.last_item, Item { origin: None, ..item }, None, &DeliveryHistory::default())
    }

    /// True if a dead letter can have its old number in this queue. Only an archive can have given that to another item.
    fn can_take_back(&self, state: &mut State<'_>, dead: &DeadLetter) -> Result<bool, TableError> {
        if state.level < job::FLOW_LEVEL || dead.queue != self.header.name {
            return Ok(false);
        }
        if !(1..=self.header.last_item).contains(&dead.item) || dead.attempts >= u32::MAX / 2 {
            return Ok(false);
        }
        let packed = state.packed(self.room, self.number, dead.item)?;
        Ok(self.find_item(state, dead.item)?.is_none()
            && packed.is_none_or(|packed| !packed.is_undelivered() && packed.lease().is_none())
            && state.attempt_number_of_ack(self.room, self.number, dead.item)?.is_none())
    }
}
