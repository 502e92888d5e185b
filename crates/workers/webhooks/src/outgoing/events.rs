//! Chooses the events that a webhook gets, and writes them as JSON.

use conclave_auth::Rights;
use conclave_proto::v1::{OutboxEvent, Webhook, WebhookSettings};
use conclave_records::Result;
use conclave_records::fields::{invalid, ms_of, time_of};
use conclave_worker::Event;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_128;

use super::meshagent;

pub const TYPES: [&str; 12] = [
    "room.created",
    "room.updated",
    "room.deleted",
    "room.restored",
    "room.purged",
    "run.started",
    "run.ended",
    "participant.joined",
    "participant.left",
    "file.written",
    "file.deleted",
    "item.dead_lettered",
];
const MAX_PATTERNS: usize = 32;
/// Age of the waiting events that a new webhook still gets, because a gateway's clock may be ahead of a host's.
const CLOCK_TOLERANCE_MS: u64 = 60_000;
/// The largest time that fits the 12 hexadecimal digits of a delivery's id.
const LAST_MS: u64 = (1 << 48) - 1;

pub fn check_patterns(settings: &WebhookSettings) -> Result<()> {
    let known: Vec<&str> = TYPES.iter().filter_map(|kind| name_in_format(settings, kind)).collect();
    let is_known = |pattern: &String| known.iter().any(|name| matches(pattern, name));
    if (1..=MAX_PATTERNS).contains(&settings.events.len()) && settings.events.iter().all(is_known) {
        return Ok(());
    }
    Err(invalid("settings.events", &format!("must list 1 to {MAX_PATTERNS} of *, {}", known.join(", "))))
}

pub fn is_wanted(webhook: &Webhook, event: &Event) -> bool {
    let Some(settings) = webhook.settings.as_ref() else { return false };
    let Some(name) = name_in_format(settings, &event.kind) else { return false };
    (webhook.room_uid.is_empty() || webhook.room_uid == event.room_uid)
        && ms_of(webhook.create_time) <= Some(event.time_ms + CLOCK_TOLERANCE_MS)
        && settings.events.iter().any(|pattern| matches(pattern, name))
        && is_within_scopes(webhook, event)
}

/// True unless the event tells the webhook's maker something that the maker could not read.
pub fn is_within_scopes(webhook: &Webhook, event: &Event) -> bool {
    webhook.scopes.is_empty() || is_readable(&Rights::from_scopes(&webhook.scopes).unwrap_or_default(), event)
}

pub fn is_readable(rights: &Rights, event: &Event) -> bool {
    let data = |key: &str| event.data.get(key).map_or("", String::as_str);
    rights.admin
        || match event.kind.split('.').next() {
            Some("room" | "run") => true,
            Some("file") => rights.may_read_file(data("path")),
            Some("item") => data("queue").parse().is_ok_and(|queue| rights.may_read_queue(&queue)),
            Some("participant") => rights.messaging.list,
            _ => false,
        }
}

/// Returns the id of the event's deliveries. Later events have smaller ids.
pub fn delivery_id(event: &Event) -> String {
    format!("msg_{:012x}{:020x}", LAST_MS.saturating_sub(event.time_ms), xxh3_128(event.id.as_bytes()) >> 48)
}

/// Returns a text above the ids of all deliveries since a time, and below those of earlier ones.
pub fn delivery_bound(time_ms: u64) -> String {
    format!("msg_{:012x}g", LAST_MS.saturating_sub(time_ms))
}

pub fn body(event: &Event) -> String {
    let mut data = json!(event.data);
    data["project"] = json!(event.project);
    data["room"] = json!(event.room);
    data["room_uid"] = json!(event.room_uid);
    if !event.participant.is_empty() {
        data["participant"] = json!(event.participant);
    }
    envelope(&event.kind, event.time_ms, &data)
}

/// Returns a body in the form that Standard Webhooks recommends.
pub fn envelope(kind: &str, time_ms: u64, data: &Value) -> String {
    json!({"type": kind, "timestamp": time_of(time_ms).to_string(), "data": data}).to_string()
}

pub fn to_message(event: Event) -> OutboxEvent {
    let Event { id, kind, time_ms, project, room, room_uid, participant, data } = event;
    OutboxEvent { id, r#type: kind, time: Some(time_of(time_ms)), project, room, room_uid, participant, data }
}

pub fn from_message(event: OutboxEvent) -> Event {
    let OutboxEvent { id, r#type: kind, time, project, room, room_uid, participant, data } = event;
    Event { id, kind, time_ms: ms_of(time).unwrap_or(0), project, room, room_uid, participant, data }
}

fn name_in_format<'a>(settings: &WebhookSettings, kind: &'a str) -> Option<&'a str> {
    if settings.meshagent.is_some() { meshagent::event_name(kind) } else { Some(kind) }
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn webhook_of_a_room_gets_its_chosen_events_and_none_of_a_later_room() {
        let settings = WebhookSettings { events: vec!["file.*".into()], ..Default::default() };
        let webhook = Webhook { room_uid: "old".into(), settings: Some(settings), ..Default::default() };
        let wanted = [("file.written", "old"), ("run.ended", "old"), ("file.written", "new")].map(|(kind, uid)| {
            is_wanted(&webhook, &Event { kind: kind.into(), room_uid: uid.into(), ..Event::default() })
        });
        assert_eq!(wanted, [true, false, false]);
    }
}
