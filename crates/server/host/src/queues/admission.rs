//! Validates the fields of queue requests, and converts the requests into operations for the state machine.

use std::ops::RangeInclusive;
use std::time::Duration;

use conclave_proto::items::{encode_items, is_json};
use conclave_proto::v1;
use conclave_proto::v1::queue_settings::{Overflow as AskedOverflow, State as AskedState};
use conclave_room::operation::{
    AckDeliveries, CancelItems, ConfigureQueue, ExtendLeases, MoveItems, NackDeliveries, PurgeItems, SendItems,
};
use conclave_room::{Configure, Operation, Overflow, QueueState, Receiver, SettingsPatch};
use conclave_room_wire::items::item_options;
use conclave_types::limits::{
    DEFAULT_WINDOW, LEASE_RANGE_MS, MAX_BACKOFF_MS, MAX_BATCH_ITEMS, MAX_DEDUPLICATION_WINDOW_MS, MAX_IN_FLIGHT_RANGE,
    MAX_ITEM_TIME_MS, MAX_MAX_ATTEMPTS, MAX_MAX_ITEMS, MAX_PURGE_ITEMS, MAX_QUEUE_BYTES, MAX_REASON_BYTES,
    MAX_RECEIVE_WAIT_MS,
};
use conclave_types::{DeliveryId, NameError, ParticipantName, QueueName, RoomUid, Timestamp};
use prost_types::Duration as AskedDuration;

use crate::faults::Fault;
use crate::fields::{check_batch_size, milliseconds};
use crate::queues::consume::{ClientStreamIdentity, Consume, MAX_WINDOW};
use crate::queues::receive::Receive;

/// Maximum nesting depth of an item's JSON body. Many JSON parsers recurse once per level, so a deeper body could
/// overflow a consumer's stack.
const MAX_JSON_DEPTH: usize = 128;

/// Validates a send request and builds its operation. The closure `now` returns the room's current time.
pub fn send_items(
    room: RoomUid,
    queue: QueueName,
    sender: ParticipantName,
    request: v1::SendItemsRequest,
    now: impl Fn() -> Timestamp,
) -> Result<Operation, Fault> {
    let items = encode_items(&request.items)?;
    let mut options = Vec::new();
    for (index, item) in request.items.iter().enumerate() {
        json(item, index)?;
        if let Some(asked) = item_options(item, index, &now)? {
            options.push((index as u32, asked));
        }
    }
    Ok(Operation::SendItems(SendItems { room, queue, create: request.create.unwrap_or(true), sender, items, options }))
}

/// Checks that a body with a JSON content type is exactly one JSON value within the depth limit. The parsed value is
/// discarded.
fn json(item: &v1::NewItem, index: usize) -> Result<(), Fault> {
    if !is_json(&item.content_type) {
        return Ok(());
    }
    let refused = |why: String| {
        let rule = format!("is not the JSON that its content_type says: {why}");
        Fault::field_invalid(&format!("items[{index}].body"), &rule)
    };
    let text = std::str::from_utf8(&item.body).map_err(|error| refused(error.to_string()))?;
    let value: Result<serde::de::IgnoredAny, _> = serde_json::from_str(text);
    value.map_err(|error| refused(error.to_string()))?;
    match json_depth(text) {
        0..=MAX_JSON_DEPTH => Ok(()),
        depth => Err(refused(format!("it is nested {depth} deep, and {MAX_JSON_DEPTH} is the limit"))),
    }
}

/// Returns the nesting depth of a JSON value; 0 for a scalar.
fn json_depth(value: &str) -> usize {
    let (mut depth, mut deepest) = (0_usize, 0);
    let mut bytes = value.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => skip_json_string(&mut bytes),
            b'[' | b'{' => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    deepest
}

/// Advances past the closing quote of the current JSON string.
fn skip_json_string(bytes: &mut std::str::Bytes<'_>) {
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => {
                bytes.next();
            }
            b'"' => return,
            _ => {}
        }
    }
}

pub fn ack_deliveries(room: RoomUid, queue: QueueName, request: v1::AckDeliveriesRequest) -> Result<Operation, Fault> {
    Ok(Operation::AckDeliveries(AckDeliveries { room, queue, deliveries: deliveries(&request.deliveries)? }))
}

pub fn nack_deliveries(
    room: RoomUid,
    queue: QueueName,
    request: v1::NackDeliveriesRequest,
) -> Result<Operation, Fault> {
    let delay_ms = request.delay.map(|delay| bounded("delay", delay, 0..=MAX_ITEM_TIME_MS, "0 to 366 days"));
    if request.reject && delay_ms.is_some() {
        return Err(Fault::field_invalid("delay", "must not be set with reject: a dead letter does not wait"));
    }
    if request.reject && request.release {
        return Err(Fault::field_invalid("release", "must not be set with reject: an untried item cannot be rejected"));
    }
    if request.spare && (request.reject || request.release) {
        return Err(Fault::field_invalid(
            "spare",
            "must not be set with reject or release, which use no further attempt",
        ));
    }
    if request.reason.len() > MAX_REASON_BYTES {
        return Err(Fault::too_large("reason", MAX_REASON_BYTES, request.reason.len()));
    }
    Ok(Operation::NackDeliveries(NackDeliveries {
        room,
        queue,
        deliveries: deliveries(&request.deliveries)?,
        delay_ms: delay_ms.transpose()?,
        reject: request.reject,
        release: request.release,
        spare: request.spare,
        reason: request.reason,
    }))
}

/// Returns a nack's `default_delay`, unless another field overrides it.
pub fn default_delay_ms(request: &v1::NackDeliveriesRequest) -> Result<Option<u64>, Fault> {
    let delay = request.default_delay.filter(|_| request.delay.is_none() && !request.reject && !request.release);
    delay.map(|delay| bounded("default_delay", delay, 0..=MAX_ITEM_TIME_MS, "0 to 366 days")).transpose()
}

pub fn extend_leases(room: RoomUid, queue: QueueName, request: v1::ExtendLeasesRequest) -> Result<Operation, Fault> {
    let deliveries = deliveries(&request.deliveries)?;
    Ok(Operation::ExtendLeases(ExtendLeases { room, queue, deliveries, lease_ms: lease(request.lease)? }))
}

pub fn cancel_items(room: RoomUid, queue: QueueName, request: v1::CancelItemsRequest) -> Result<Operation, Fault> {
    check_batch_size("items", request.items.len())?;
    Ok(Operation::CancelItems(CancelItems { room, queue, items: request.items }))
}

pub fn move_items(
    room: RoomUid,
    queue: QueueName,
    to: Option<QueueName>,
    request: &v1::MoveItemsRequest,
) -> Result<Operation, Fault> {
    let max_items = if request.max_items == 0 { MAX_BATCH_ITEMS as u32 } else { request.max_items };
    check_batch_size("max_items", max_items as usize)?;
    if to.as_ref() == Some(&queue) {
        return Err(Fault::field_invalid("destination", "must be another queue"));
    }
    Ok(Operation::MoveItems(MoveItems { room, queue, to, max_items }))
}

pub fn purge_items(room: RoomUid, queue: QueueName, request: &v1::PurgeItemsRequest) -> Result<Operation, Fault> {
    match request.max_items {
        0 => Ok(Operation::PurgeItems(PurgeItems { room, queue, max_items: MAX_PURGE_ITEMS })),
        max_items @ 1..=MAX_PURGE_ITEMS => Ok(Operation::PurgeItems(PurgeItems { room, queue, max_items })),
        _ => Err(Fault::field_invalid("max_items", "must be 1 to 1,000")),
    }
}

/// Validates a `ReceiveItems` request. `receiver` identifies the call and is stored with its leases, so that a retry of
/// the call gets the same deliveries.
pub fn receive_items(
    room: RoomUid,
    queue: QueueName,
    participant: ParticipantName,
    receiver: Receiver,
    again: bool,
    request: v1::ReceiveItemsRequest,
) -> Result<Receive, Fault> {
    let max_items = request.max_items.max(1);
    check_batch_size("max_items", max_items as usize)?;
    if request.take && request.lease.is_some() {
        return Err(Fault::field_invalid("lease", "must not be set with take: nothing is leased"));
    }
    if request.restarted && request.consumer.is_empty() {
        return Err(Fault::field_invalid(
            "restarted",
            "must not be set without consumer: all unnamed consumers share one name",
        ));
    }
    if request.restarted && !request.request_id.is_empty() {
        return Err(Fault::field_invalid("restarted", "must not be set with request_id: a retry is no restart"));
    }
    let lease_ms = lease(request.lease)?;
    let wait_ms = request.wait.map_or(Ok(0), |wait| milliseconds("wait", wait))?;
    if wait_ms > MAX_RECEIVE_WAIT_MS {
        return Err(Fault::field_invalid("wait", "must be 0 to 60 seconds"));
    }
    Ok(Receive {
        room,
        queue,
        create: request.create.unwrap_or(true),
        max_items,
        lease_ms,
        wait: Duration::from_millis(wait_ms),
        consumer: consumer(&request.consumer, || participant.to_string())?,
        participant,
        receiver,
        again,
        take: request.take,
        restarted: request.restarted,
    })
}

/// Validates a request for a stream of deliveries. If the client gave no consumer `name`, the callback `unnamed`
/// supplies a name that is unique to the stream.
pub fn consume(
    queue: QueueName,
    create: bool,
    name: &str,
    window: u32,
    asked_lease: Option<AskedDuration>,
    unnamed: impl FnOnce() -> String,
    stream: ClientStreamIdentity,
) -> Result<Consume, Fault> {
    let window = if window == 0 { DEFAULT_WINDOW } else { window };
    if window > MAX_WINDOW {
        return Err(Fault::field_invalid("window", "must be 1 to 1,000"));
    }
    Ok(Consume { queue, create, consumer: consumer(name, unnamed)?, window, lease_ms: lease(asked_lease)?, stream })
}

/// Converts a name error into an API error that points to the request field `field`, for example `consumer`.
fn invalid_name_in_field(field: &'static str, error: NameError) -> Fault {
    Fault::name_invalid(&NameError { field, ..error })
}

/// Validates a consumer name. If the name is empty, returns the default name that `unnamed` supplies.
pub fn consumer(name: &str, unnamed: impl FnOnce() -> String) -> Result<String, Fault> {
    if name.is_empty() {
        return Ok(unnamed());
    }
    let name = name.parse::<ParticipantName>().map_err(|error| invalid_name_in_field("consumer", error))?;
    Ok(name.as_str().to_owned())
}

/// Validates a lease duration and returns it in milliseconds; 0 means the queue's default.
fn lease(asked: Option<AskedDuration>) -> Result<u64, Fault> {
    asked.map_or(Ok(0), |lease| bounded("lease", lease, LEASE_RANGE_MS, "1 second to 12 hours"))
}

fn deliveries(ids: &[v1::DeliveryId]) -> Result<Vec<DeliveryId>, Fault> {
    check_batch_size("deliveries", ids.len())?;
    Ok(ids.iter().map(|id| DeliveryId { item: id.item, attempt: id.attempt }).collect())
}

pub fn configure(
    room: RoomUid,
    queue: QueueName,
    how: Configure,
    settings: Option<v1::QueueSettings>,
) -> Result<ConfigureQueue, Fault> {
    let settings = patch(settings.unwrap_or_default())?;
    if settings.dead_letter_queue == Some(Some(queue.clone())) {
        return Err(Fault::field_invalid("settings.dead_letter_queue", "must be another queue"));
    }
    Ok(ConfigureQueue { room, queue, how, settings })
}

fn patch(asked: v1::QueueSettings) -> Result<SettingsPatch, Fault> {
    let duration = |field: &'static str, asked: Option<AskedDuration>, range: RangeInclusive<u64>, rule: &str| {
        asked.map(|asked| bounded(field, asked, range, rule)).transpose()
    };
    let number = |field: &'static str, asked: Option<u64>, range: RangeInclusive<u64>, rule: &str| match asked {
        Some(number) if !range.contains(&number) => Err(Fault::field_invalid(field, &format!("must be {rule}"))),
        asked => Ok(asked),
    };
    let small = |field: &'static str, asked: Option<u32>, range: RangeInclusive<u32>, rule: &str| match asked {
        Some(number) if !range.contains(&number) => Err(Fault::field_invalid(field, &format!("must be {rule}"))),
        asked => Ok(asked),
    };
    let retention = duration("settings.retention", asked.retention, 0..=MAX_ITEM_TIME_MS, "0 to 366 days")?;
    let dead_letter_queue = match asked.dead_letter_queue.as_deref() {
        None => None,
        Some("") => Some(None),
        Some(name) => {
            Some(Some(name.parse().map_err(|error| invalid_name_in_field("settings.dead_letter_queue", error))?))
        }
    };
    Ok(SettingsPatch {
        state: asked.state.map(state).transpose()?,
        lease_ms: duration("settings.lease", asked.lease, LEASE_RANGE_MS, "1 second to 12 hours")?,
        max_attempts: small("settings.max_attempts", asked.max_attempts, 0..=MAX_MAX_ATTEMPTS, "0 to 1,000")?,
        backoff_ms: duration("settings.backoff", asked.backoff, 0..=MAX_BACKOFF_MS, "0 to 12 hours")?,
        max_backoff_ms: duration("settings.max_backoff", asked.max_backoff, 0..=MAX_BACKOFF_MS, "0 to 12 hours")?,
        deduplication_window_ms: duration(
            "settings.deduplication_window",
            asked.deduplication_window,
            0..=MAX_DEDUPLICATION_WINDOW_MS,
            "0 to 7 days",
        )?,
        max_items: number("settings.max_items", asked.max_items, 1..=MAX_MAX_ITEMS, "1 to 100,000,000")?,
        max_bytes: number("settings.max_bytes", asked.max_bytes, 0..=MAX_QUEUE_BYTES, "0 to 1 TiB")?,
        overflow: asked.overflow.map(overflow).transpose()?,
        retention_ms: retention.map(|ms| Some(ms).filter(|ms| *ms > 0)),
        max_in_flight: small("settings.max_in_flight", asked.max_in_flight, MAX_IN_FLIGHT_RANGE, "1 to 10,000")?,
        max_in_flight_per_consumer: small(
            "settings.max_in_flight_per_consumer",
            asked.max_in_flight_per_consumer,
            0..=*MAX_IN_FLIGHT_RANGE.end(),
            "0 to 10,000",
        )?,
        dead_letter_queue,
    })
}

fn state(asked: i32) -> Result<QueueState, Fault> {
    match AskedState::try_from(asked) {
        Ok(AskedState::Active) => Ok(QueueState::Active),
        Ok(AskedState::Paused) => Ok(QueueState::Paused),
        Ok(AskedState::Closed) => Ok(QueueState::Closed),
        Ok(AskedState::Unspecified) | Err(_) => {
            Err(Fault::field_invalid("settings.state", "must be STATE_ACTIVE, STATE_PAUSED or STATE_CLOSED"))
        }
    }
}

fn overflow(asked: i32) -> Result<Overflow, Fault> {
    match AskedOverflow::try_from(asked) {
        Ok(AskedOverflow::Reject) => Ok(Overflow::Reject),
        Ok(AskedOverflow::DropOldest) => Ok(Overflow::DropOldest),
        Ok(AskedOverflow::Unspecified) | Err(_) => {
            Err(Fault::field_invalid("settings.overflow", "must be OVERFLOW_REJECT or OVERFLOW_DROP_OLDEST"))
        }
    }
}

fn bounded(field: &'static str, asked: AskedDuration, range: RangeInclusive<u64>, rule: &str) -> Result<u64, Fault> {
    let ms = milliseconds(field, asked)?;
    if range.contains(&ms) { Ok(ms) } else { Err(Fault::field_invalid(field, &format!("must be {rule}"))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body_passes_json_validation(content_type: &str, body: impl AsRef<[u8]>) -> bool {
        let body = body.as_ref().to_vec().into();
        json(&v1::NewItem { body, content_type: content_type.into(), ..Default::default() }, 0).is_ok()
    }

    #[test]
    fn body_with_json_content_type_must_be_one_valid_json_value() {
        let nested = |depth: usize| ["[".repeat(depth), "]".repeat(depth)].concat();
        let values = ["null", " {\"a\": [1, \"\\\"]\"]} ", "1e999", "\"[[[\"", &nested(128)].map(str::to_owned);
        let wide = format!("[{}[]]", "[\"]\"],{},".repeat(1_000));
        for value in values.into_iter().chain([wide]) {
            assert!(body_passes_json_validation("application/json", &value), "{value}");
        }
        for other in ["", "{", "{} {}", "[1,]", "nul", &nested(129), &"[".repeat(100_000), &nested(100_000)] {
            for kind in ["application/json", "application/foo+json", "Application/JSON; charset=utf-8"] {
                assert!(!body_passes_json_validation(kind, other), "{kind}: {}", &other[..other.len().min(20)]);
            }
            assert!(body_passes_json_validation("text/plain", other) && body_passes_json_validation("", other));
        }
        assert!(!body_passes_json_validation("application/json", b"\"\xff\""));
    }
}
