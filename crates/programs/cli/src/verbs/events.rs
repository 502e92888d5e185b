//! Prints event streams, one table row or one JSON object per line.

use std::time::Duration;

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_client::{ClientError, Update, UpdateKind};
use conclave_proto::v1;
use conclave_proto::v1::event::Kind;
use serde_json::{Map, Value, json};

use super::{body, print, queue, state};
use crate::flags::{Output, StopConditionArgs};

/// Time for which a command keeps trying to resume a lost stream.
pub const RECONNECT_FOR: Duration = Duration::from_secs(60);

/// Prints events until the stream ends, or until a stop condition in `end` (`--limit` or `--until-live`) is met.
pub async fn print_event_stream(
    output: Output,
    end: &StopConditionArgs,
    mut next: impl AsyncFnMut() -> Option<Result<Update, ClientError>>,
) -> Result<()> {
    if output == Output::Table {
        print::line(&head())?;
    }
    let mut left = end.limit.unwrap_or(u64::MAX);
    while left > 0 {
        let Some(update) = next().await else { return Ok(()) };
        let update = update?;
        match update.kind {
            UpdateKind::Events(batch) => {
                let events = batch.events().context("the events cannot be read")?;
                for event in events.into_iter().take(usize::try_from(left).unwrap_or(usize::MAX)) {
                    print::text(&format_event_as_lines(output, event))?;
                    left -= 1;
                }
            }
            UpdateKind::Gap(gap) => print::line(&line(output, &Row::gap(&gap)))?,
            UpdateKind::Live(live) => {
                print::line(&line(output, &Row::live(update.revision.max(live.revision))))?;
                if end.until_live {
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

/// Formats a complete list of events. Table output looks like that of a streaming command. JSON output is a single
/// array, with one object per event.
pub fn rendered(output: Output, events: Vec<v1::Event>) -> Result<String> {
    match output {
        Output::Json => print::document(&events.into_iter().map(|event| Row::of(event).to_json()).collect()),
        Output::Table => Ok(events
            .into_iter()
            .fold(head() + "\n", |table, event| table + format_event_as_lines(output, event).as_str())),
    }
}

/// Formats an event as one line. For a snapshot of the room's key-value state, table output adds one line per entry.
fn format_event_as_lines(output: Output, event: v1::Event) -> String {
    let entries = match (output, &event.kind) {
        (Output::Table, Some(Kind::EntrySnapshot(snapshot))) => snapshot.entries.iter().map(Row::entry).collect(),
        _ => Vec::new(),
    };
    std::iter::once(Row::of(event)).chain(entries).map(|row| line(output, &row) + "\n").collect()
}

/// The data of one output line, which describes an event or a state entry.
struct Row {
    revision: u64,
    time: Option<String>,
    participant: String,
    kind: &'static str,
    /// Text for table output.
    summary: String,
    /// Fields for JSON output.
    fields: Map<String, Value>,
}

impl Row {
    fn of(event: v1::Event) -> Row {
        let (kind, summary, fields) = match event.kind {
            Some(kind) => contents(kind),
            None => ("unknown", "of a later version".to_owned(), json!({})),
        };
        let mut fields = object(fields);
        if event.commit_revision != 0 {
            fields.insert("commit_revision".to_owned(), json!(event.commit_revision));
        }
        Row {
            revision: event.revision,
            time: event.time.map(|time| time.to_string()),
            participant: event.participant,
            kind,
            summary,
            fields,
        }
    }

    /// Returns the table row for one key-value entry in a snapshot of the room's state. The row shows the revision,
    /// time and author of the entry's last write.
    fn entry(entry: &v1::Entry) -> Row {
        Row {
            time: entry.update_time.map(|time| time.to_string()),
            participant: entry.writer.clone(),
            ..Row::about("entry", entry.revision, state::format_entry_summary(entry), json!({}))
        }
    }

    fn gap(gap: &v1::Gap) -> Row {
        let v1::Gap { from_revision: from, to_revision: to, dropped_count: dropped } = *gap;
        let summary = match dropped {
            0 => format!("what was after {from} and up to {to} is not kept any more"),
            dropped => format!("{dropped} dropped: read too slowly"),
        };
        let fields = json!({"from_revision": from, "to_revision": to, "dropped_count": dropped});
        Row::about("gap", to, summary, fields)
    }

    fn live(revision: u64) -> Row {
        Row::about("live", revision, "what follows is new".to_owned(), json!({}))
    }

    fn about(kind: &'static str, revision: u64, summary: String, fields: Value) -> Row {
        Row { revision, time: None, participant: String::new(), kind, summary, fields: object(fields) }
    }

    fn to_json(&self) -> Value {
        let Row { revision, time, participant, kind, fields, .. } = self;
        let mut whole = object(json!({"revision": revision, "time": time, "participant": participant, "kind": kind}));
        whole.extend(fields.clone());
        Value::Object(whole)
    }
}

/// Returns an event's kind, its summary for table output, and its fields for JSON output.
fn contents(kind: Kind) -> (&'static str, String, Value) {
    match kind {
        Kind::Message(message) => {
            let (body, encoding) = body::text_or_base64(&message.body);
            let lane = lane(message.lane());
            let summary = format!("{lane}  {}  {}", message.r#type, body::excerpt(&message.body));
            let fields = json!({
                "lane": lane, "type": message.r#type, "content_type": message.content_type,
                "headers": message.headers, "to": message.to, "body": body, "encoding": encoding,
            });
            ("message", summary, fields)
        }
        Kind::DocumentUpdate(v1::DocumentUpdate { document, update, state, part, more }) => {
            let what = if state { "state" } else { "update" };
            let summary = match (part, more) {
                (0, false) => format!("{document}  {what} of {} bytes", update.len()),
                (part, _) => format!("{document}  part {part} of {what}, {} bytes", update.len()),
            };
            let fields = json!({
                "document": document, "state": state, "part": part, "more": more,
                "update": STANDARD.encode(&update), "encoding": "base64",
            });
            ("document_update", summary, fields)
        }
        Kind::DocumentChange(change) => {
            let word = document_change_label(change.kind());
            let v1::DocumentChange { document, new_document, .. } = change;
            let summary = match new_document.as_str() {
                "" => format!("{document}  {word}"),
                new => format!("{document}  {word} to {new}"),
            };
            let fields = json!({"change": word, "document": document, "new_document": new_document});
            ("document_change", summary, fields)
        }
        Kind::DocumentAwareness(v1::DocumentAwareness { document, source, payload }) => {
            let (text, encoding) = body::text_or_base64(&payload);
            let summary = format!("{document}  source {source}, {} bytes", payload.len());
            let fields = json!({"document": document, "source": source, "body": text, "encoding": encoding});
            ("document_awareness", summary, fields)
        }
        // These are no events of a room, and have commands of their own.
        Kind::StreamPiece(_) => ("stream_piece", String::new(), json!({})),
        Kind::Job(job) => ("job", job.id, json!({})),
        Kind::QueueChange(v1::QueueChange { queue, ready_count, leased_count, deleted }) => {
            let summary = match deleted {
                true => format!("{queue}  deleted"),
                false => format!("{queue}  {ready_count} ready, {leased_count} leased"),
            };
            let fields = json!({"queue": queue, "ready": ready_count, "leased": leased_count, "deleted": deleted});
            ("queue_change", summary, fields)
        }
        Kind::Delivery(delivery) => {
            let summary = format!("{}  {}", queue::delivery_id(&delivery), body::excerpt(&delivery.body));
            ("delivery", summary, queue::delivery_to_json(&delivery))
        }
        Kind::ParticipantSnapshot(v1::ParticipantSnapshot { participants }) => {
            let names: Vec<&str> = participants.iter().map(participant_name_without_room).collect();
            let summary = if names.is_empty() { "nobody".to_owned() } else { names.join(", ") };
            let fields = json!({"participants": participants.iter().map(participant).collect::<Vec<_>>()});
            ("participant_snapshot", summary, fields)
        }
        Kind::ParticipantChange(change) => {
            let word = participant_change_label(change.kind());
            let who = change.participant.unwrap_or_default();
            let summary = format!("{}  {word}", participant_name_without_room(&who));
            ("participant_change", summary, json!({"change": word, "participant": participant(&who)}))
        }
        Kind::EntryChange(change) => {
            ("entry_change", state::format_entry_change_summary(&change), state::entry_change_to_json(&change))
        }
        Kind::EntrySnapshot(snapshot) => describe_state_snapshot_event(&snapshot),
        Kind::FileChange(change) => super::files::describe_change(&change),
        Kind::Progress(_) => ("progress", "all changes up to this revision were sent".to_owned(), json!({})),
    }
}

fn describe_state_snapshot_event(snapshot: &v1::EntrySnapshot) -> (&'static str, String, Value) {
    let v1::EntrySnapshot { entries, part, more } = snapshot;
    let count = if entries.len() == 1 { "1 entry".to_owned() } else { format!("{} entries", entries.len()) };
    let summary = match (part, more) {
        (0, false) => count,
        (_, false) => format!("{count} in part {part}, the last"),
        (_, true) => format!("{count} in part {part}"),
    };
    let entries: Vec<Value> = entries.iter().map(state::state_entry_to_json).collect();
    ("entry_snapshot", summary, json!({"entries": entries, "part": part, "more": more}))
}

fn document_change_label(kind: v1::document_change::Kind) -> &'static str {
    use v1::document_change::Kind;
    match kind {
        Kind::Unspecified => "changed",
        Kind::Created => "created",
        Kind::Renamed => "renamed",
        Kind::Deleted => "deleted",
    }
}

fn participant_change_label(kind: v1::participant_change::Kind) -> &'static str {
    use v1::participant_change::Kind;
    match kind {
        Kind::Unspecified => "changed",
        Kind::Attached => "attached",
        Kind::Updated => "updated",
        Kind::Detached => "detached",
        Kind::LeaseEnded => "lease ended",
    }
}

pub fn lane(lane: v1::Lane) -> &'static str {
    match lane {
        v1::Lane::Unspecified => "unknown",
        v1::Lane::Durable => "durable",
        v1::Lane::Ephemeral => "ephemeral",
    }
}

pub fn participant(participant: &v1::Participant) -> Value {
    json!({
        "name": participant_name_without_room(participant), "uid": participant.uid, "identity": participant.identity,
        "role": participant.role, "attributes": participant.attributes,
    })
}

/// Returns the participant's name without the room prefix.
pub fn participant_name_without_room(participant: &v1::Participant) -> &str {
    participant.name.rsplit('/').next().unwrap_or_default()
}

fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(fields) => fields,
        _ => Map::new(),
    }
}

fn head() -> String {
    columns("REVISION", "TIME", "PARTICIPANT", "KIND", "WHAT")
}

fn line(output: Output, row: &Row) -> String {
    let Row { revision, time, participant, kind, summary, .. } = row;
    match output {
        Output::Json => print::json_line(&row.to_json()),
        Output::Table => {
            let revision = if *revision == 0 { "-".to_owned() } else { revision.to_string() };
            columns(&revision, time.as_deref().unwrap_or("-"), dash(participant), kind, summary)
        }
    }
}

/// Formats a table row with fixed column widths that fit typical values. Rows are printed as events arrive, so the
/// widths cannot be computed from all rows.
fn columns(revision: &str, time: &str, participant: &str, kind: &str, what: &str) -> String {
    format!("{revision:<8}  {time:<24}  {participant:<12}  {kind:<20}  {what}").trim_end().to_owned()
}

fn dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

#[cfg(test)]
mod tests;
