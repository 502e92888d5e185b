//! Streams the log and the changes of a meshwork to consoles, as server-sent events.
//!
//! The last event of each batch has a room revision as its `id`. To resume after that revision, a reconnecting client
//! passes it in the query parameter `after` or in the header `Last-Event-ID`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::{EventStream, Update, UpdateKind};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{Entry, ErrorReason, Event, Topic, WatchRoomRequest};
use http::Response;
use http::request::Parts;
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use super::number_in_query;
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::limits::MAX_EVENT_STREAMS;
use crate::meshwork::Meshwork;
use crate::records::BOARD;
use crate::room::format_time;
use crate::tools::fields;
use crate::web::{self, Body};

/// Time between two checks of the caller's key. A revocation must end streams within two seconds.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Idle time after which the gateway sends a comment line on the event stream, so that proxies do not close the stream.
const COMMENT_INTERVAL: Duration = Duration::from_secs(15);
/// Kinds of a meshwork's records whose changes are sent to guests.
const FOR_GUESTS: [&str; 8] = ["agents", "people", "live", "activity", "waits", "reports", "tasks", "pad"];
/// Kinds of records that the people of a meshwork see in addition to the kinds in `FOR_GUESTS`.
const FOR_PEOPLE: [&str; 7] = ["claims", "inboxes", "memory", "prompts", "members", "invites", "links"];

struct Feed {
    caller: Arc<Caller>,
    meshwork: Meshwork,
    stream: EventStream<WatchRoomRequest>,
    checks: Interval,
    last_sent: Instant,
    _permits: [OwnedSemaphorePermit; 2],
}

pub(super) async fn open(caller: Arc<Caller>, name: &str, request: &Parts) -> Result<Response<Body>> {
    let resumed = request.headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok());
    let after_revision = resumed.or(number_in_query(&request.uri, "after")?).unwrap_or(0);
    let (meshwork, _) = caller.open_as_member(name).await?;
    let too_many = format!("a meshwork has at most {MAX_EVENT_STREAMS} event streams at one gateway; close one");
    let feed =
        meshwork.mirror.feeds.clone().try_acquire_owned().map_err(|_| Error::new(Code::LimitReached, too_many))?;
    let _permits = [feed, caller.begin_waiting()?];
    let topics = vec![Topic::Messages.into(), Topic::State.into()];
    let watch = WatchRoomRequest { name: meshwork.room.path(), after_revision, topics };
    let stream = match caller.access.client()?.watch_room(watch).await {
        Err(error) if error.reason == Some(ErrorReason::CursorAhead) => {
            return Err(Error::invalid("after", "is not a revision of this meshwork; start again with 0"));
        }
        stream => stream?,
    };
    let mut checks = interval(CHECK_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let feed = Box::new(Feed { caller, meshwork, stream, checks, last_sent: Instant::now(), _permits });
    Ok(web::event_stream(futures::stream::unfold(feed, |mut feed| async {
        let text = Box::pin(feed.next()).await?;
        feed.last_sent = Instant::now();
        Some((Bytes::from(text), feed))
    })))
}

impl Feed {
    /// Returns the next chunk of the server-sent event stream: events, or a keep-alive comment. Returns `None` to end
    /// the stream.
    async fn next(&mut self) -> Option<String> {
        loop {
            tokio::select! {
                biased;
                () = self.caller.shared.edge.closing().cancelled() => return None,
                _ = self.checks.tick() => {
                    self.caller.check_key().await.ok()?;
                    self.caller.membership(&self.meshwork).ok()?;
                    if self.last_sent.elapsed() >= COMMENT_INTERVAL {
                        return Some(":\n\n".into());
                    }
                }
                update = self.stream.next() => {
                    let agent = self.caller.agent_assigned_to_guest(&self.meshwork).ok()?;
                    let text = format(update?.ok()?, agent.as_deref())?;
                    if !text.is_empty() {
                        return Some(text);
                    }
                }
            }
        }
    }
}

/// Formats a stream response as server-sent events, and omits the events that the client may not see. If the client is
/// a guest, who joined by an invite, `guest` is the name of its agent.
fn format(update: Update, guest: Option<&str>) -> Option<String> {
    let events: Vec<(&str, Value)> = match update.kind {
        UpdateKind::Live(_) => vec![("live", json!({"revision": update.revision}))],
        UpdateKind::Gap(gap) => vec![("gap", json!({"from": gap.from_revision, "to": gap.to_revision}))],
        UpdateKind::Events(batch) => batch.events().ok()?.iter().flat_map(|event| convert(event, guest)).collect(),
    };
    let last = events.len().saturating_sub(1);
    let lines = events.iter().enumerate().map(|(index, (name, data))| {
        let id =
            if index == last && update.revision > 0 { format!("id: {}\n", update.revision) } else { String::new() };
        format!("event: {name}\n{id}data: {data}\n\n")
    });
    Some(lines.collect())
}

fn convert(event: &Event, guest: Option<&str>) -> Vec<(&'static str, Value)> {
    let change = |key: &str, entry: Option<&Entry>| {
        let key = key.strip_prefix(BOARD).unwrap_or(key);
        let (kind, _) = key.split_once('/')?;
        let is_visible = FOR_GUESTS.contains(&kind) || (guest.is_none() && FOR_PEOPLE.contains(&kind));
        let value = |entry: &Entry| match kind {
            "pad" => json!({"text": String::from_utf8_lossy(&entry.value), "by": entry.headers.get("by")}),
            _ => serde_json::from_slice(&entry.value).unwrap_or_default(),
        };
        let data = || {
            json!({
                "revision": entry.map_or(event.revision, |entry| entry.revision),
                "time": entry.map_or(event.time, |entry| entry.update_time).map(format_time),
                "key": key,
                "value": entry.map(value),
                "version": entry.map(|entry| entry.version),
            })
        };
        is_visible.then(|| ("change", Value::Object(fields(data()))))
    };
    match &event.kind {
        Some(Kind::EntryChange(changed)) => Vec::from_iter(change(&changed.key, changed.entry.as_ref())),
        Some(Kind::EntrySnapshot(part)) => {
            part.entries.iter().filter_map(|entry| change(&entry.key, Some(entry))).collect()
        }
        Some(Kind::Message(message)) => {
            let body: Value = serde_json::from_slice(&message.body).unwrap_or_default();
            let is_visible = guest.is_none_or(|agent| is_visible_to_guest(&message.r#type, &body, agent));
            let data = json!({"revision": event.revision, "time": event.time.map(format_time), "type": message.r#type, "body": body});
            Vec::from_iter(is_visible.then_some(("log", data)))
        }
        _ => Vec::new(),
    }
}

/// True if a guest that runs `agent` may see the event. Guests see the reports and messages of their meshwork. A
/// message between this meshwork and another meshwork is visible only if `agent` is its recipient.
fn is_visible_to_guest(kind: &str, body: &Value, agent: &str) -> bool {
    let ends = [&body["from"], &body["to"][0]].map(|end| end.as_str().unwrap_or_default());
    kind == "mesh.report" || (kind == "mesh.message" && guest_sees_message(ends[0], ends[1], agent))
}

pub(super) fn guest_sees_message(from: &str, to: &str, agent: &str) -> bool {
    to == agent || !(from.contains('/') || to.contains('/'))
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::{EntryChange, Message};

    use super::*;

    fn count_owner_and_guest_events(kind: Kind) -> [usize; 2] {
        let event = Event { kind: Some(kind), ..Event::default() };
        [None, Some("guest")].map(|reader| convert(&event, reader).len())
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
