//! Reads a queue's size, settings, rates, items and consumers.

use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1;
use conclave_proto::v1::queue_settings::{Overflow as ToldOverflow, State as ToldState};
use conclave_room::read::{self, ConsumerView, ItemStatus, ItemView, QueueStats};
use conclave_room::{Overflow, QueueSettings, QueueState, QueueTotals, QueueView, Refusal};
use conclave_room_wire::items;
use conclave_room_wire::refusal::refused;
use conclave_types::{QueueName, RoomName, RoomUid};

use crate::faults::{self, Fault};
use crate::fields;
use crate::shard::leadership::LeaderState;
use crate::shard::{Shard, broken};

/// Total size of the listed items at which a `ListItems` page is full.
const PAGE_BYTES: usize = 512 << 10;
/// Maximum number of consumers listed in a queue's statistics.
const MAX_CONSUMERS: usize = 1_000;

pub async fn get_queue(
    shard: &Shard,
    room: RoomUid,
    room_name: &RoomName,
    name: &QueueName,
    request: v1::GetQueueRequest,
) -> Result<v1::GetQueueResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    let queue = current_queue_state(shard, room, room_name, name)?.ok_or_else(|| refused(Refusal::QueueNotFound))?;
    let revision = shard.room_revision(room)?.0;
    Ok(v1::GetQueueResponse { queue: Some(queue), revision })
}

pub async fn list_queues(
    shard: &Shard,
    rights: &conclave_auth::Rights,
    room: RoomUid,
    room_name: &RoomName,
    request: v1::ListQueuesRequest,
) -> Result<v1::ListQueuesResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    let after = match request.page_token.as_str() {
        "" => None,
        token => Some(
            token
                .parse::<QueueName>()
                .map_err(|_| Fault::field_invalid("page_token", "is not one that a list returned"))?,
        ),
    };
    let size = fields::page_size(request.page_size)?;
    // The token of the next page is a name, so it must come from the visible queues too.
    let limit = if rights.admin || rights.queues.list { size + 1 } else { usize::MAX };
    let mut views = read::list_queues(&shard.snapshot_tables(), shard.id(), room, after, limit).map_err(broken)?;
    views.retain(|view| rights.may_list_queue(&view.name));
    let more = views.len() > size;
    views.truncate(size);
    let next_page_token = match views.last() {
        Some(last) if more => last.name.to_string(),
        _ => String::new(),
    };
    let queues = views.iter().map(|view| queue(room_name, view)).collect();
    let revision = shard.room_revision(room)?.0;
    Ok(v1::ListQueuesResponse { queues, next_page_token, revision })
}

pub async fn get_queue_stats(
    shard: &Shard,
    leading: &LeaderState,
    room: RoomUid,
    room_name: &RoomName,
    name: &QueueName,
    request: v1::GetQueueStatsRequest,
) -> Result<v1::GetQueueStatsResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    let (tables, shard_id, now) = (shard.snapshot_tables(), shard.id(), leading.time.stamp());
    let view = current_queue_state(shard, room, room_name, name)?;
    let stats = read::queue_stats(&tables, shard_id, room, name, now).map_err(broken)?;
    let (Some(view), Some(stats)) = (view, stats) else { return Err(refused(Refusal::QueueNotFound)) };
    let consumers = read::consumers(&tables, shard_id, room, name, MAX_CONSUMERS).map_err(broken)?;
    let mut idle = leading.consumers.names(room, name);
    for busy in &consumers {
        idle.remove(&busy.name);
    }
    let QueueStats { oldest, sent_rate, delivered_rate, acked_rate, dead_letter_queue, dead_letters } = stats;
    let stats = v1::QueueStats {
        oldest_age: oldest.map(|oldest| duration_of_ms(now.since_ms(oldest))),
        sent_rate,
        delivered_rate,
        acked_rate,
        dead_letter_queue: dead_letter_queue.to_string(),
        dead_count: dead_letters,
        waiting_receivers: u32::try_from(leading.waiters.waiting(room, name)).unwrap_or(u32::MAX),
        consumers: consumers.into_iter().map(consumer).collect(),
        idle_consumers: idle.into_iter().take(MAX_CONSUMERS).collect(),
    };
    let revision = shard.room_revision(room)?.0;
    Ok(v1::GetQueueStatsResponse { queue: Some(view), stats: Some(stats), revision })
}

pub async fn list_items(
    shard: &Shard,
    room: RoomUid,
    name: &QueueName,
    request: v1::ListItemsRequest,
) -> Result<v1::ListItemsResponse, Fault> {
    let place = item_status(request.state)?;
    let size = fields::page_size(request.page_size)?;
    let after = parse_page_token(&request.page_token)?;
    shard.wait_for_read_consistency(request.consistency).await?;
    let (tables, shard_id) = (shard.snapshot_tables(), shard.id());
    let page = read::items(&tables, shard_id, room, name, place, after.as_deref(), (size, PAGE_BYTES));
    let Some((views, last)) = page.map_err(broken)? else { return Err(refused(Refusal::QueueNotFound)) };
    let is_full = views.len() >= size || views.iter().map(ItemView::page_bytes).sum::<usize>() >= PAGE_BYTES;
    let next_page_token = last.filter(|_| is_full).map(|last| token(&last)).unwrap_or_default();
    let items = views.into_iter().map(items::queue_item_to_wire).collect::<Result<_, _>>();
    let items = items.map_err(|reason| faults::unreadable(&reason))?;
    let revision = shard.room_revision(room)?.0;
    Ok(v1::ListItemsResponse { items, next_page_token, revision })
}

pub async fn get_item(
    shard: &Shard,
    room: RoomUid,
    name: &QueueName,
    request: v1::GetItemRequest,
) -> Result<v1::GetItemResponse, Fault> {
    shard.wait_for_read_consistency(request.consistency).await?;
    // Read from a snapshot. Finding an item takes several lookups, and in the live store the item could change state
    // between two lookups and be missed.
    let tables = shard.snapshot_tables();
    let number = request.item;
    let Some(view) = read::item(&tables, shard.id(), room, name, number).map_err(broken)? else {
        if read::queue(&tables, shard.id(), room, name).map_err(broken)?.is_none() {
            return Err(refused(Refusal::QueueNotFound));
        }
        let message = format!("queue {name} holds no item {number}");
        return Err(Fault::new(v1::ErrorReason::ItemNotFound, message).with("item", number));
    };
    let item = items::queue_item_to_wire(view).map_err(|reason| faults::unreadable(&reason))?;
    let revision = shard.room_revision(room)?.0;
    Ok(v1::GetItemResponse { item: Some(item), revision })
}

pub(super) fn item_status(state: i32) -> Result<ItemStatus, Fault> {
    Ok(match v1::ItemState::try_from(state) {
        Ok(v1::ItemState::Unspecified | v1::ItemState::Ready) => ItemStatus::Ready,
        Ok(v1::ItemState::Leased) => ItemStatus::InFlight,
        Ok(v1::ItemState::Delayed) => ItemStatus::Delayed,
        Ok(v1::ItemState::Grouped) => ItemStatus::Grouped,
        Err(_) => return Err(Fault::field_invalid("state", "is none that this version knows")),
    })
}

pub(super) fn parse_page_token(token: &str) -> Result<Option<Vec<u8>>, Fault> {
    let invalid = || Fault::field_invalid("page_token", "is not one that a list returned");
    (!token.is_empty()).then(|| position(token).ok_or_else(invalid)).transpose()
}

/// Encodes a position in a queue as a hexadecimal page token.
pub(super) fn token(position: &[u8]) -> String {
    position.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn position(token: &str) -> Option<Vec<u8>> {
    /// Maximum size of the queue position in a page token. The longest position is the escaped name of an item group,
    /// followed by an item number.
    const MAX_POSITION_BYTES: usize = 2 * 128 + 10;
    let digits: Vec<u8> =
        token.chars().map(|digit| digit.to_digit(16).map(|digit| digit as u8)).collect::<Option<_>>()?;
    if !digits.len().is_multiple_of(2) || digits.len() > 2 * MAX_POSITION_BYTES {
        return None;
    }
    Some(digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect())
}

/// Returns a queue's current state on this replica.
pub fn current_queue_state(
    shard: &Shard,
    room: RoomUid,
    room_name: &RoomName,
    name: &QueueName,
) -> Result<Option<v1::Queue>, Fault> {
    let view = read::queue(&shard.snapshot_tables(), shard.id(), room, name).map_err(broken)?;
    Ok(view.map(|view| queue(room_name, &view)))
}

/// Returns the delay for a nack that has a `default_delay`, or `None` if the queue has a backoff of its own.
pub fn delay_in_place_of_backoff(
    shard: &Shard,
    room: RoomUid,
    name: &QueueName,
    wanted_ms: u64,
) -> Result<Option<prost_types::Duration>, Fault> {
    let view = read::queue(&shard.snapshot_tables(), shard.id(), room, name).map_err(broken)?;
    let settings = view.map(|view| view.settings).filter(|settings| settings.backoff_ms == 0);
    Ok(settings.map(|settings| duration_of_ms(wanted_ms.min(settings.max_backoff_ms))))
}

fn queue(room: &RoomName, view: &QueueView) -> v1::Queue {
    v1::Queue {
        name: format!("rooms/{room}/queues/{}", view.name),
        create_time: Some(timestamp(view.create_time)),
        ready_count: view.ready,
        leased_count: view.leased,
        size: view.ready + view.leased + view.delayed + view.grouped,
        delayed_count: view.delayed,
        grouped_count: view.grouped,
        size_bytes: view.bytes,
        settings: Some(settings(&view.settings)),
        totals: Some(totals(&view.totals)),
        etag: view.settings.etag().to_string(),
    }
}

fn settings(settings: &QueueSettings) -> v1::QueueSettings {
    let state = match settings.state {
        QueueState::Active => ToldState::Active,
        QueueState::Paused => ToldState::Paused,
        QueueState::Closed => ToldState::Closed,
    };
    let overflow = match settings.overflow {
        Overflow::Reject => ToldOverflow::Reject,
        Overflow::DropOldest => ToldOverflow::DropOldest,
    };
    v1::QueueSettings {
        state: Some(state.into()),
        lease: Some(duration_of_ms(settings.lease_ms)),
        max_attempts: Some(settings.max_attempts),
        backoff: Some(duration_of_ms(settings.backoff_ms)),
        max_backoff: Some(duration_of_ms(settings.max_backoff_ms)),
        deduplication_window: Some(duration_of_ms(settings.deduplication_window_ms)),
        max_items: Some(settings.max_items),
        max_bytes: Some(settings.max_bytes),
        overflow: Some(overflow.into()),
        retention: Some(duration_of_ms(settings.retention_ms.unwrap_or_default())),
        max_in_flight: Some(settings.max_in_flight),
        max_in_flight_per_consumer: Some(settings.max_in_flight_per_consumer),
        dead_letter_queue: Some(settings.dead_letter_queue.as_ref().map(ToString::to_string).unwrap_or_default()),
    }
}

fn totals(totals: &QueueTotals) -> v1::QueueTotals {
    let QueueTotals { sent, duplicates, delivered, acked, failed, dead, expired, dropped, removed } = *totals;
    v1::QueueTotals { sent, duplicates, delivered, acked, failed, dead, expired, dropped, removed }
}

fn consumer(view: ConsumerView) -> v1::QueueConsumer {
    let last_lease_time = Some(timestamp(view.last_lease));
    v1::QueueConsumer { consumer: view.name, leased_count: view.leased, last_lease_time }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_position_round_trips_through_a_page_token() {
        for bytes in [&[][..], &[0, 255, 16]] {
            assert_eq!(position(&token(bytes)), Some(bytes.to_vec()));
        }
        for foreign in ["a", "xy", "ä0", &"00".repeat(300)] {
            assert_eq!(position(foreign), None, "{foreign}");
        }
    }
}
