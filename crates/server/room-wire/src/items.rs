//! Validates the delivery options of a queue item that a client sends, and converts stored items into public API
//! messages.

use bytes::Bytes;
use conclave_proto::items::check;
use conclave_proto::status::ApiError;
use conclave_proto::wire::Malformed;
use conclave_proto::{time, v1};
use conclave_room::read::{ItemStatus, ItemView};
use conclave_room::{DeadLetter, DeadLetterReason, DeliveredItem, EarliestDelivery, Failure, FailureKind, ItemOptions};
use conclave_types::Timestamp;
use conclave_types::limits::{MAX_GROUP_BYTES, MAX_ITEM_TIME_MS, MAX_MESSAGE_ID_BYTES, MAX_PRIORITY};
use prost::Message;

/// A commit can write no more.
const MAX_ITEM_FILES: usize = 128;

/// Validates the delivery options of an item, and returns `None` if the item has none. `index` identifies the item in
/// errors. `now` returns the room's current time. It is called only if the item has a delivery time, to check that this
/// time is not too far in the future.
pub fn item_options(
    item: &v1::NewItem,
    index: usize,
    now: impl FnOnce() -> Timestamp,
) -> Result<Option<ItemOptions>, ApiError> {
    let name = |field: &str| format!("items[{index}].{field}");
    let invalid = |field: &str, rule: &str| ApiError::field_invalid(&name(field), rule);
    let ms = |field: &str, duration: Option<&prost_types::Duration>| match duration.map(time::ms_of_duration) {
        None => Ok(None),
        Some(Some(ms)) if ms <= MAX_ITEM_TIME_MS => Ok(Some(ms)),
        Some(_) => Err(invalid(field, "must be 0 to 366 days")),
    };
    let priority = u8::try_from(item.priority).ok().filter(|priority| u32::from(*priority) <= MAX_PRIORITY);
    let priority = priority.ok_or_else(|| invalid("priority", "must be 0 to 9"))?;
    check(item.group.len(), MAX_GROUP_BYTES, || name("group"))?;
    check(item.message_id.len(), MAX_MESSAGE_ID_BYTES, || name("message_id"))?;

    let delay = ms("delay", item.delay.as_ref())?;
    let not_before = match (delay, &item.deliver_time) {
        (Some(_), Some(_)) => return Err(invalid("deliver_time", "must not be set beside delay")),
        (None | Some(0), None) => EarliestDelivery::Now,
        (Some(ms), None) => EarliestDelivery::After(ms),
        (None, Some(at)) => {
            let at = time::timestamp_from_protobuf(at).filter(|at| at.since_ms(now()) <= MAX_ITEM_TIME_MS);
            EarliestDelivery::At(
                at.ok_or_else(|| invalid("deliver_time", "must be a moment of the next 366 days, or a past one"))?,
            )
        }
    };
    if !item.group.is_empty() && not_before != EarliestDelivery::Now {
        let field = if delay.is_some() { "delay" } else { "deliver_time" };
        return Err(invalid(
            field,
            "must not be set on an item of a group: its turn is when the one before is settled",
        ));
    }
    let ttl_ms = ms("time_to_live", item.time_to_live.as_ref())?;
    if ttl_ms == Some(0) {
        return Err(invalid("time_to_live", "must be 1 millisecond to 366 days"));
    }
    let keep_result_ms = item.keep_result.map(|time| crate::output::keep_ms(&name("keep_result"), time)).transpose()?;
    let given = |text: &str| (!text.is_empty()).then(|| Bytes::copy_from_slice(text.as_bytes()));
    let (group, message_id) = (given(&item.group), given(&item.message_id));
    if item.files.len() > MAX_ITEM_FILES {
        return Err(invalid("files", &format!("must have at most {MAX_ITEM_FILES} paths")));
    }
    let files = item.files.iter().map(|path| path.parse().map_err(|_| invalid("files", "must be paths of files")));
    let files = files.collect::<Result<_, _>>()?;
    let options = ItemOptions { priority, not_before, ttl_ms, group, message_id, keep_result_ms, files };
    Ok((options != ItemOptions::default()).then_some(options))
}

/// Converts a delivered item to its public API message, without copying the body. `clock` is the shard's current time,
/// from which the remaining lease is computed.
pub fn delivery(item: DeliveredItem, clock: Timestamp) -> Result<v1::Delivery, Malformed> {
    let sent = v1::NewItem::decode(item.item).map_err(|_| Malformed("a stored item is not readable"))?;
    Ok(v1::Delivery {
        id: Some(v1::DeliveryId { item: item.delivery.item, attempt: item.delivery.attempt }),
        body: sent.body,
        content_type: sent.content_type,
        headers: sent.headers,
        send_time: Some(time::timestamp(item.send_time)),
        sender: item.sender.to_string(),
        revision: item.revision.0,
        lease_remaining: Some(time::duration_of_ms(item.deadline.since_ms(clock))),
        priority: item.priority.into(),
        group: text(item.group)?,
        message_id: sent.message_id,
        keeps_result: sent.keep_result.is_some(),
        dead_letter: item.dead.map(dead_letter).transpose()?,
        uncounted_attempts: item.uncounted,
        origin_room_uid: item.origin.map(|room| room.to_string()).unwrap_or_default(),
    })
}

/// Converts a stored item and its state to the public API message for browsing a queue.
pub fn queue_item_to_wire(view: ItemView) -> Result<v1::QueueItem, Malformed> {
    let state = match view.place {
        ItemStatus::Ready => v1::ItemState::Ready,
        ItemStatus::InFlight => v1::ItemState::Leased,
        ItemStatus::Delayed => v1::ItemState::Delayed,
        ItemStatus::Grouped => v1::ItemState::Grouped,
    };
    let content = v1::NewItem::decode(view.item).map_err(|_| Malformed("a stored item is not readable"))?;
    let (consumer, lease_end) = view.held.unzip();
    Ok(v1::QueueItem {
        item: view.number,
        state: state.into(),
        content: Some(content),
        send_time: Some(time::timestamp(view.send_time)),
        sender: view.sender.to_string(),
        revision: view.revision.0,
        attempts: view.attempts,
        ready_time: view.due.map(time::timestamp),
        expire_time: view.expires.map(time::timestamp),
        consumer: consumer.unwrap_or_default(),
        lease_end_time: lease_end.map(time::timestamp),
        dead_letter: view.dead.map(dead_letter).transpose()?,
        uncounted_attempts: view.uncounted,
        origin_room_uid: view.origin.map(|room| room.to_string()).unwrap_or_default(),
    })
}

fn dead_letter(dead: DeadLetter) -> Result<v1::DeadLetter, Malformed> {
    let reason = match dead.reason {
        DeadLetterReason::TooManyAttempts => v1::dead_letter::Reason::TooManyAttempts,
        DeadLetterReason::Rejected => v1::dead_letter::Reason::Rejected,
    };
    let failure = |failure: Failure| {
        let kind = match failure.kind {
            FailureKind::LeaseEnded | FailureKind::ConsumerLost | FailureKind::SharedLoss => {
                v1::failed_delivery::Kind::LeaseEnded
            }
            FailureKind::Nacked => v1::failed_delivery::Kind::Nacked,
            FailureKind::Rejected => v1::failed_delivery::Kind::Rejected,
        };
        v1::FailedDelivery {
            attempt: failure.attempt,
            consumer: failure.consumer,
            time: Some(time::timestamp(failure.time)),
            kind: kind.into(),
            reason: failure.reason,
        }
    };
    Ok(v1::DeadLetter {
        queue: dead.queue.to_string(),
        item: dead.item,
        time: Some(time::timestamp(dead.time)),
        reason: reason.into(),
        attempts: dead.attempts,
        group: text(dead.group)?,
        failures: dead.failures.into_iter().map(failure).collect(),
    })
}

/// Converts a stored group name back to text. The name was valid UTF-8 when the item was sent.
fn text(group: Option<Bytes>) -> Result<String, Malformed> {
    String::from_utf8(group.unwrap_or_default().into()).map_err(|_| Malformed("a stored group is not readable"))
}

#[cfg(test)]
mod tests {
    use conclave_types::{DeliveryId, Revision};

    use super::*;

    #[test]
    fn api_delivery_contains_the_item_and_the_remaining_lease_time() {
        let sent = v1::NewItem { body: "hello".into(), content_type: "text/plain".into(), ..Default::default() };
        let delivered = DeliveredItem {
            delivery: DeliveryId { item: 3, attempt: 2 },
            item: sent.encode_to_vec().into(),
            sender: "ada".parse().expect("a valid name"),
            send_time: Timestamp(1_500),
            revision: Revision(9),
            deadline: Timestamp(31_500),
            priority: 7,
            group: Some(Bytes::from_static(b"g")),
            dead: None,
            uncounted: 0,
            origin: None,
            isolation_ms: 0,
        };
        let delivery = delivery(delivered, Timestamp(30_000)).expect("a readable item");
        assert_eq!((delivery.body, delivery.content_type.as_str()), (sent.body, "text/plain"));
        assert_eq!(delivery.lease_remaining, Some(prost_types::Duration { seconds: 1, nanos: 500_000_000 }));
        assert_eq!(delivery.send_time, Some(prost_types::Timestamp { seconds: 1, nanos: 500_000_000 }));
    }
}
