//! Stores archived queues and items. An item keeps its number and its count of attempts, and has no lease.

use bytes::Bytes;
use conclave_types::limits::MAX_QUEUES_PER_ROOM;
use conclave_types::{QueueName, RoomUid};

use super::delivery_history::MAX_FAILURES;
use super::item::MessageIdRecord;
use super::{DeliveryHistory, Item, Queue, QueueStatus};
use crate::archive::import::{is_plausible, require};
use crate::archive::{ArchivedMessageId, ArchivedQueue};
use crate::codec::Record;
use crate::keys::{QueueNumber, QueueTimer};
use crate::read::ItemView;
use crate::room::RoomHeader;
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{FLOW_LEVEL, Job, Refusal, TableError, TableReads};

pub(crate) fn queue(
    state: &mut State<'_>,
    room: RoomUid,
    name: &QueueName,
    archived: ArchivedQueue,
) -> Result<(), ApplyError> {
    let header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
    require(state.queue_number(room, name)?.is_none())?;
    // Each queue may have a dead-letter queue beyond the limit.
    if header.queues >= 2 * MAX_QUEUES_PER_ROOM {
        return Err(Refusal::QueueLimit.into());
    }
    let mut queue = Queue::begin(state, room, &header, name);
    queue.header.last_item = 0;
    queue.header.settings = archived.settings;
    queue.header.create_time = archived.create_time;
    if archived.automatic {
        queue.header.standing = QueueStatus::DeadLetterQueue;
    }
    queue.store(state)?;
    Ok(())
}

pub(crate) fn item(state: &mut State<'_>, room: RoomUid, name: &QueueName, view: ItemView) -> Result<(), ApplyError> {
    let history = DeliveryHistory { attempts: view.attempts, released: view.uncounted, ..DeliveryHistory::default() };
    let ItemView { number, item, sender, send_time, revision, priority, group, expires, origin, due, dead, .. } = view;
    let mut queue = Queue::find(state, room, name)?;
    // A group finds its next item by looking at higher numbers.
    require(number > queue.header.last_item && is_plausible(number, state.clock()))?;
    require(Job::find(state, room, &queue.job_id(number))?.is_none())?;
    require(usize::from(priority) < queue.header.levels.len() && history.attempts < u32::MAX / 2)?;
    require(history.released <= history.attempts)?;
    require(dead.as_ref().is_none_or(|dead| group.is_none() && dead.failures.len() <= MAX_FAILURES))?;
    let item = Item {
        sender,
        send_time,
        revision,
        priority,
        expires,
        group,
        dead,
        is_tracked: false,
        keeps_job: false,
        origin,
        files: Vec::new(),
        item,
    };
    if item.is_over(state.clock()) {
        return Ok(());
    }
    queue.header.last_item = number;
    queue.header.totals.sent += 1;
    let is_behind = match &item.group {
        Some(group) => state.overlay.get(&state.keys.item_group_key(room, queue.number, group))?.is_some(),
        None => false,
    };
    // Below this level, an item that waits in its group has no history.
    let history = if is_behind && state.level < FLOW_LEVEL { DeliveryHistory::default() } else { history };
    queue.place(state, number, item, due, &history)?;
    queue.store_without_increasing_revision(state);
    Ok(())
}

pub(crate) fn message_id(
    state: &mut State<'_>,
    room: RoomUid,
    name: &QueueName,
    archived: &ArchivedMessageId,
) -> Result<(), ApplyError> {
    let ArchivedMessageId { ref id, item, forget_at } = *archived;
    let mut queue = Queue::find(state, room, name)?;
    let key = state.keys.message_id_key(room, queue.number, id.as_bytes());
    require(state.overlay.get(&key)?.is_none())?;
    if forget_at > state.clock() {
        state.overlay.put(key, MessageIdRecord { item, forget_at }.encode());
        state.overlay.put(state.keys.message_id_expiry_key(room, queue.number, forget_at, id.as_bytes()), Bytes::new());
        queue.watch(state, QueueTimer::Deduplication, forget_at);
        queue.store_without_increasing_revision(state);
    }
    Ok(())
}

/// Makes all queues continue after `header.last_item`. No queue is deleted during an import, so each number has one.
pub(crate) fn skip_item_numbers(state: &mut State<'_>, room: RoomUid, header: &RoomHeader) -> Result<(), TableError> {
    for number in 1..=header.queues {
        let mut queue = Queue::open(state, room, QueueNumber(number))?;
        queue.header.last_item = header.last_item;
        // Pools have ignored the room while it had no public name.
        queue.wake();
        queue.store_without_increasing_revision(state);
    }
    Ok(())
}
