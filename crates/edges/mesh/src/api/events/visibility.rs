//! Converts a room's events to those of the stream, and withholds what the reader may not see.

use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{Entry, Event};
use serde_json::{Value, json};

use crate::caller::Membership;
use crate::records::BOARD;
use crate::room::format_time;
use crate::tools::fields;

/// An event's name and data.
pub(super) type NamedEvent = (&'static str, Value);

pub(super) fn convert(event: &Event, reader: &Membership) -> Vec<NamedEvent> {
    let (revision, time) = (event.revision, event.time.map(format_time));
    match &event.kind {
        Some(Kind::EntryChange(changed)) => Vec::from_iter(match &changed.entry {
            Some(entry) => record(&changed.key, entry, reader).map(|data| ("change", data)),
            None => visible_key(&changed.key, reader)
                .map(|key| ("change", json!({"revision": revision, "time": time, "key": key}))),
        }),
        Some(Kind::EntrySnapshot(part)) => records("change", &part.entries, reader),
        Some(Kind::Message(message)) => {
            let body: Value = serde_json::from_slice(&message.body).unwrap_or_default();
            let [from, to] = [&body["from"], &body["to"][0]].map(|end| end.as_str().unwrap_or_default());
            let is_visible = match message.r#type.as_str() {
                "mesh.report" => true,
                "mesh.message" => reader.sees_message(from, to),
                _ => reader.is_person(),
            };
            let data = || json!({"revision": revision, "time": time, "type": message.r#type, "body": body});
            Vec::from_iter(is_visible.then(|| ("log", data())))
        }
        _ => Vec::new(),
    }
}

pub(super) fn records(name: &'static str, entries: &[Entry], reader: &Membership) -> Vec<NamedEvent> {
    entries.iter().filter_map(|entry| Some((name, record(&entry.key, entry, reader)?))).collect()
}

fn record(key: &str, entry: &Entry, reader: &Membership) -> Option<Value> {
    let key = visible_key(key, reader)?;
    let mut value = match key.starts_with("pad/") {
        true => json!({"text": String::from_utf8_lossy(&entry.value), "by": entry.headers.get("by")}),
        false => serde_json::from_slice(&entry.value).unwrap_or_default(),
    };
    // A `live` record names the guest that runs the agent.
    if let (Membership::Spectator, Value::Object(value)) = (reader, &mut value) {
        value.remove("member");
    }
    Some(Value::Object(fields(json!({
        "revision": entry.revision,
        "created": entry.create_revision,
        "time": entry.update_time.map(format_time),
        "key": key,
        "value": value,
        "version": entry.version,
    }))))
}

/// Returns a record's key as events show it, or `None` if the reader may not see the record.
fn visible_key<'a>(key: &'a str, reader: &Membership) -> Option<&'a str> {
    let key = key.strip_prefix(BOARD).unwrap_or(key);
    let is_visible = match key.split_once('/')?.0 {
        "agents" | "people" | "live" | "activity" | "waits" | "reports" | "tasks" => true,
        "hold" => key == "hold/start",
        "pad" => !matches!(reader, Membership::Spectator),
        "claims" | "inboxes" | "memory" | "prompts" | "members" | "invites" | "links" => reader.is_person(),
        _ => false,
    };
    is_visible.then_some(key)
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::{EntryChange, Message};

    use super::*;

    fn count_owner_and_guest_events(kind: Kind) -> [usize; 2] {
        let event = Event { kind: Some(kind), ..Event::default() };
        [Membership::Owner, Membership::Guest { agent: "guest".into() }].map(|reader| convert(&event, &reader).len())
    }

    #[test]
    fn guests_see_no_notes_prompts_members_or_links() {
        let change = |key: &str| Kind::EntryChange(EntryChange { key: key.into(), ..EntryChange::default() });
        for key in ["memory/ann/k", "prompts/ann", "board/members/1", "invites/1", "board/links/other"] {
            assert_eq!(count_owner_and_guest_events(change(key)), [1, 0], "{key}");
        }
        assert_eq!(count_owner_and_guest_events(change("board/agents/ann")), [1, 1]);
        assert_eq!(count_owner_and_guest_events(change("receipts/ann/last")), [0, 0]);
    }

    #[test]
    fn guest_sees_a_message_between_two_teams_only_if_the_guest_is_its_recipient() {
        for (from, to, seen) in
            [("ann", "bob", 1), ("ann", "other/cy", 0), ("other/cy", "ann", 0), ("other/cy", "guest", 1)]
        {
            let body = json!({"from": from, "to": [to]}).to_string().into();
            let message = Message { r#type: "mesh.message".into(), body, ..Message::default() };
            assert_eq!(count_owner_and_guest_events(Kind::Message(message)), [1, seen], "{from} to {to}");
        }
    }
}
