use std::collections::VecDeque;

use conclave_proto::events::EventBatch;

use super::*;

fn message(body: &'static [u8], lane: v1::Lane) -> v1::Event {
    let message = v1::Message { r#type: "chat".into(), body: body.into(), lane: lane.into(), ..Default::default() };
    let time = Some(prost_types::Timestamp { seconds: 1_700_000_000, nanos: 5_000_000 });
    v1::Event { revision: 7, commit_revision: 0, time, participant: "ann".into(), kind: Some(Kind::Message(message)) }
}

fn json_of(event: v1::Event) -> Value {
    serde_json::from_str(&line(Output::Json, &Row::of(event))).expect("one JSON object")
}

#[test]
fn message_is_printed_with_its_durability_and_text_body() {
    let printed = json_of(message(b"hi\nthere", v1::Lane::Durable));
    assert_eq!(
        printed,
        json!({
            "revision": 7, "time": "2023-11-14T22:13:20.005Z", "participant": "ann", "kind": "message",
            "lane": "durable", "type": "chat", "content_type": "", "headers": {}, "to": [],
            "body": "hi\nthere", "encoding": "text",
        })
    );
    assert_eq!(
        line(Output::Table, &Row::of(message(b"hi\nthere", v1::Lane::Ephemeral))),
        "7         2023-11-14T22:13:20.005Z  ann           message               ephemeral  chat  hi there"
    );
}

#[test]
fn json_has_the_commit_revision_only_for_an_event_of_a_commit() {
    let event = message(b"hi", v1::Lane::Durable);
    assert_eq!(json_of(event.clone()).get("commit_revision"), None);
    assert_eq!(json_of(v1::Event { commit_revision: 9, ..event })["commit_revision"], 9);
}

#[test]
fn binary_message_body_is_printed_as_base64() {
    let printed = json_of(message(&[0xff, 0], v1::Lane::Durable));
    assert_eq!((&printed["body"], &printed["encoding"]), (&json!("/wA="), &json!("base64")));
    assert!(line(Output::Table, &Row::of(message(&[0xff, 0], v1::Lane::Durable))).ends_with("chat  2 bytes"));
}

#[test]
fn every_event_kind_prints_as_one_line() {
    let participant = v1::Participant { name: "rooms/lab/participants/ann#1".into(), ..Default::default() };
    let kinds = [
        Kind::DocumentUpdate(v1::DocumentUpdate { document: "a\u{2028}b".into(), ..Default::default() }),
        Kind::DocumentChange(v1::DocumentChange { kind: 2, document: "a".into(), new_document: "b".into() }),
        Kind::DocumentAwareness(v1::DocumentAwareness::default()),
        Kind::QueueChange(v1::QueueChange {
            queue: "jobs".into(),
            ready_count: 1,
            leased_count: 2,
            ..Default::default()
        }),
        Kind::QueueChange(v1::QueueChange { queue: "jobs".into(), deleted: true, ..Default::default() }),
        Kind::Delivery(v1::Delivery {
            id: Some(v1::DeliveryId { item: 4, attempt: 2 }),
            body: "a\nb".into(),
            ..Default::default()
        }),
        Kind::ParticipantSnapshot(v1::ParticipantSnapshot { participants: vec![participant.clone()] }),
        Kind::ParticipantChange(v1::ParticipantChange { kind: 4, participant: Some(participant) }),
    ];
    let mut lines = Vec::new();
    for kind in kinds {
        let event = v1::Event { kind: Some(kind), ..Default::default() };
        assert!(json_of(event.clone()).is_object());
        lines.push(line(Output::Table, &Row::of(event)));
    }
    assert!(lines.iter().all(|line| !line.contains('\n') && line.starts_with("-         -  ")), "{lines:#?}");
    let ends = [
        "update of 0 bytes",
        "renamed to b",
        "0 bytes",
        "1 ready, 2 leased",
        "jobs  deleted",
        "4.2  a b",
        "ann#1",
        "ann#1  lease ended",
    ];
    for (line, end) in lines.iter().zip(ends) {
        assert!(line.ends_with(end), "{line}");
    }
}

fn state_entry(key: &str, value: &'static [u8]) -> v1::Entry {
    v1::Entry { key: key.into(), value: value.into(), revision: 5, writer: "ann".into(), ..Default::default() }
}

fn state_event(kind: Kind) -> v1::Event {
    v1::Event { revision: 7, kind: Some(kind), ..Default::default() }
}

#[test]
fn state_snapshot_prints_as_one_json_object_or_as_one_table_row_per_entry() {
    let entries = vec![state_entry("a", b"one\n\x1btwo"), state_entry("b", &[0xff])];
    let event = state_event(Kind::EntrySnapshot(v1::EntrySnapshot { entries, part: 1, more: true }));
    let expected = [
        columns("7", "-", "-", "entry_snapshot", "2 entries in part 1"),
        columns("5", "-", "ann", "entry", "a  one  two"),
        columns("5", "-", "ann", "entry", "b  1 bytes"),
    ];
    assert_eq!(format_event_as_lines(Output::Table, event.clone()).lines().collect::<Vec<_>>(), expected);
    let printed: Value = serde_json::from_str(&format_event_as_lines(Output::Json, event)).expect("one JSON object");
    assert_eq!((&printed["part"], &printed["more"]), (&json!(1), &json!(true)));
    assert_eq!(printed["entries"][1]["value"], "/w==");
}

#[test]
fn history_output_shows_the_kind_of_each_change_and_the_written_values() {
    use v1::entry_change::Kind::{Deleted, Expired, Written};
    let changes = [(Written, Some(state_entry("a", b"one"))), (Deleted, None), (Expired, None)].map(|(kind, entry)| {
        state_event(Kind::EntryChange(v1::EntryChange { kind: kind.into(), key: "a".into(), entry }))
    });
    let table = rendered(Output::Table, changes.to_vec()).expect("a table");
    let expected =
        ["a  written  one", "a  deleted", "a  expired"].map(|what| columns("7", "-", "-", "entry_change", what));
    assert_eq!(table.lines().skip(1).collect::<Vec<_>>(), expected);
    let printed: Value =
        serde_json::from_str(&rendered(Output::Json, changes.to_vec()).expect("JSON")).expect("an array");
    assert_eq!((&printed[0]["key"], &printed[0]["entry"]["value"]), (&json!("a"), &json!("one")));
    assert_eq!((&printed[2]["change"], &printed[2]["entry"]), (&json!("expired"), &Value::Null));
}

/// Runs `print_event_stream` with the stop conditions `end`, and returns how many stream elements the function reads.
/// The test stream has four elements: a batch, the `Live` (caught up) marker, and two more batches. Each batch holds
/// two events.
async fn taken(end: StopConditionArgs) -> usize {
    let batch = || UpdateKind::Events(EventBatch::of(&[message(b"a", v1::Lane::Durable), v1::Event::default()]));
    let live = || UpdateKind::Live(v1::Live::default());
    let kinds = [batch(), live(), batch(), batch()];
    let mut updates: VecDeque<_> = kinds.into_iter().map(|kind| Update { revision: 0, kind }).collect();
    print_event_stream(Output::Json, &end, async || updates.pop_front().map(Ok)).await.expect("printed");
    4 - updates.len()
}

#[tokio::test]
async fn printing_a_stream_stops_at_the_event_limit_or_once_caught_up() {
    assert_eq!(taken(StopConditionArgs { limit: None, until_live: false }).await, 4);
    assert_eq!(taken(StopConditionArgs { limit: None, until_live: true }).await, 2);
    assert_eq!(taken(StopConditionArgs { limit: Some(2), until_live: false }).await, 1);
    assert_eq!(taken(StopConditionArgs { limit: Some(3), until_live: false }).await, 3);
}
