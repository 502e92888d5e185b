//! Actors that watch the room to which all commits go, and record which events arrive in which batch.
//!
//! Streams reconnect automatically. A watcher also closes its stream at random, and resumes from its last revision a
//! little later. This makes the server read the missed commits from storage.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{ClientError, EventStream, Resumable, Update, UpdateKind};
use conclave_proto::time::timestamp_from_protobuf;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{self, Topic, WatchEntriesRequest, WatchRoomRequest};
use tokio::time::timeout;

use super::{ROOM_NAME, parse_commit_number};
use crate::history::{
    CommitEvent, CommitEventKind, CommitWatcherRecord, Entry, Listing, ReceivedEventBatch, WatchMethod,
};
use crate::load::actor::{ANSWER_WITHIN, Actor};
use crate::load::reply::indicates_lost_revision;
use crate::load::state::{records, wait_until_state_is_served};

/// Time for which a broken stream tries to reconnect automatically. After this time, the actor opens a new stream.
const RECONNECT_FOR: Duration = Duration::from_secs(10);
/// Chance in percent that a watcher closes its stream after receiving an update.
const LEAVE_PERCENT: usize = 8;

/// Watches the room until the run stops.
pub async fn watch(mut actor: Actor, method: WatchMethod) {
    wait_until_state_is_served(&mut actor).await;
    let index = actor.recorder.with_commit_history(|history| {
        history.watches.push(CommitWatcherRecord { watcher: actor.number, method, ..CommitWatcherRecord::default() });
        history.watches.len() - 1
    });
    while actor.turn().await {
        let cursor = actor.recorder.with_commit_history(|history| history.watches[index].complete_to);
        let stopped = actor.stopped();
        let listening = async {
            match method {
                WatchMethod::WatchRoom => listen(&mut actor, index, watch_room_request(cursor)).await,
                WatchMethod::WatchEntries => listen(&mut actor, index, watch_entries_request(cursor)).await,
            }
        };
        let ended = tokio::select! { ended = listening => ended, () = stopped => return };
        if let Some(error) = ended.err().filter(|error| cursor > 0 && indicates_lost_revision(error)) {
            let error = format!("a stream that was opened after revision {cursor} failed: {error}");
            actor.recorder.with_commit_history(|history| history.watches[index].protocol_errors.push(error));
        }
        // Stay disconnected for one more tick of the actor's timer, so that the watcher misses several commits.
        actor.turn().await;
    }
}

/// Reads a snapshot of all entries.
pub async fn read_all_entries(actor: &Actor) -> Result<Listing> {
    let mut stream = timeout(ANSWER_WITHIN, actor.client.watch_entries(watch_entries_request(0))).await??;
    let (mut watch, mut parts) = (CommitWatcherRecord::default(), Vec::new());
    loop {
        let update = timeout(ANSWER_WITHIN, stream.next()).await?.context("the stream ended")??;
        if let Some(snapshot) = record_stream_element(&mut watch, &mut parts, update) {
            return Ok(snapshot);
        }
    }
}

/// Reads all stored events of the room. Fails if they end before `revision`.
pub async fn read_all_events(actor: &Actor, revision: u64) -> Result<CommitWatcherRecord> {
    let mut stream = timeout(ANSWER_WITHIN, actor.client.watch_room(watch_room_request(0))).await??;
    let mut watch = CommitWatcherRecord { watcher: actor.number, ..CommitWatcherRecord::default() };
    loop {
        let update = timeout(ANSWER_WITHIN, stream.next()).await?.context("the stream ended")??;
        let is_live = matches!(update.kind, UpdateKind::Live(_));
        record_stream_element(&mut watch, &mut Vec::new(), update);
        if is_live {
            ensure!(watch.complete_to >= revision, "the events end at {}, before {revision}", watch.complete_to);
            return Ok(watch);
        }
    }
}

fn watch_room_request(after_revision: u64) -> WatchRoomRequest {
    let topics = [Topic::Messages, Topic::Queues, Topic::State].map(i32::from).to_vec();
    WatchRoomRequest { name: ROOM_NAME.to_owned(), after_revision, topics }
}

fn watch_entries_request(after_revision: u64) -> WatchEntriesRequest {
    WatchEntriesRequest { parent: ROOM_NAME.to_owned(), after_revision, ..Default::default() }
}

/// Opens a stream and records its updates in `watches[index]` of the run's history. Returns when the stream ends, or
/// when the watcher closes it at random.
async fn listen(actor: &mut Actor, index: usize, request: impl Resumable) -> Result<(), ClientError> {
    let mut stream = EventStream::open(&actor.client, request).await?.reconnecting(RECONNECT_FOR);
    actor.recorder.with_commit_history(|history| {
        let watch = &mut history.watches[index];
        watch.resumes += u32::from(watch.complete_to > 0);
    });
    let mut parts = Vec::new();
    while let Some(update) = stream.next().await.transpose()? {
        actor.recorder.with_commit_history(|history| {
            let snapshot = record_stream_element(&mut history.watches[index], &mut parts, update);
            history.listings.extend(snapshot);
        });
        if actor.dice.roll(100) < LEAVE_PERCENT {
            break;
        }
    }
    Ok(())
}

/// Records one response of a watch stream. `parts` collects the entries of a snapshot that arrives in several parts.
/// Returns the snapshot once it is complete.
fn record_stream_element(watch: &mut CommitWatcherRecord, parts: &mut Vec<Entry>, update: Update) -> Option<Listing> {
    let events = match update.kind {
        UpdateKind::Events(batch) => batch.events().map_err(|error| format!("events that cannot be read: {error}")),
        UpdateKind::Gap(gap) => Err(format!("{gap:?}, although the room keeps all its events")),
        UpdateKind::Live(_) => Ok(Vec::new()),
    };
    let events = events.map_err(|error| watch.protocol_errors.push(error)).unwrap_or_default();
    let mut batch = ReceivedEventBatch { cursor: update.revision, times_ms: Vec::new(), events: Vec::new() };
    let mut snapshot = None;
    for event in &events {
        match (&event.kind, event_to_history_record(event)) {
            // Ignore queue events. They carry only a queue's latest item counts, so they need not arrive in the same
            // batch as the commit that changed the counts.
            (Some(Kind::QueueChange(_)), _) => {}
            (Some(Kind::EntrySnapshot(part)), _) if watch.complete_to == 0 => {
                watch.after_revision = event.revision;
                snapshot = add_snapshot_part(parts, part, event.revision);
            }
            (_, Some((time_ms, event))) => {
                batch.times_ms.push(time_ms);
                batch.events.push(event);
            }
            _ => watch.protocol_errors.push(format!("after revision {}: unexpected {event:?}", watch.complete_to)),
        }
    }
    if !batch.events.is_empty() {
        watch.batches.push(batch);
    }
    watch.complete_to = watch.complete_to.max(update.revision);
    snapshot
}

/// Adds the entries of `part` to `parts`. Returns the complete snapshot if `part` is the last part.
fn add_snapshot_part(parts: &mut Vec<Entry>, part: &v1::EntrySnapshot, revision: u64) -> Option<Listing> {
    if part.part == 0 {
        parts.clear();
    }
    parts.extend(part.entries.iter().map(records::entry));
    (!part.more).then(|| Listing { revision, entries: std::mem::take(parts), ..Listing::default() })
}

/// Converts an event to the record that the test's history stores, and returns the record with the event's time.
/// Returns `None` unless the event is a posted message or a write of a state entry.
fn event_to_history_record(event: &v1::Event) -> Option<(u64, CommitEvent)> {
    let kind = match event.kind.as_ref()? {
        Kind::Message(message) => CommitEventKind::Posted { commit: parse_commit_number(&message.body) },
        Kind::EntryChange(change) => {
            CommitEventKind::Written { key: change.key.clone(), value: records::entry(change.entry.as_ref()?).value }
        }
        _ => return None,
    };
    let time_ms = timestamp_from_protobuf(event.time.as_ref()?)?.0;
    Some((time_ms, CommitEvent { revision: event.revision, commit_revision: event.commit_revision, kind }))
}

#[cfg(test)]
mod tests {
    use conclave_proto::events::EventBatch;

    use super::*;

    fn update(cursor: u64, kinds: Vec<Kind>) -> Update {
        let time = Some(Default::default());
        let event = |kind| v1::Event { revision: 5, time, kind: Some(kind), ..Default::default() };
        let events: Vec<v1::Event> = kinds.into_iter().map(event).collect();
        Update { revision: cursor, kind: UpdateKind::Events(EventBatch::of(&events)) }
    }

    fn snapshot_part(part: u32, more: bool) -> Update {
        let snapshot = v1::EntrySnapshot { entries: vec![v1::Entry::default()], part, more };
        update(if more { 0 } else { 5 }, vec![Kind::EntrySnapshot(snapshot)])
    }

    #[test]
    fn event_batch_is_recorded_with_its_cursor_but_without_queue_change_events() {
        let message = Kind::Message(v1::Message { body: "3".into(), ..Default::default() });
        let mut watch = CommitWatcherRecord::default();
        record_stream_element(
            &mut watch,
            &mut Vec::new(),
            update(6, vec![message, Kind::QueueChange(Default::default())]),
        );
        let kinds: Vec<_> = watch.events().map(|event| event.kind.clone()).collect();
        assert_eq!(kinds, [CommitEventKind::Posted { commit: Some(3) }]);
        assert_eq!((watch.batches[0].cursor, watch.complete_to, watch.protocol_errors.len()), (6, 6, 0));
    }

    #[test]
    fn first_snapshot_is_assembled_from_its_parts_and_a_second_one_is_a_protocol_error() {
        let (mut watch, mut parts) = (CommitWatcherRecord::default(), Vec::new());
        let updates =
            [snapshot_part(0, true), snapshot_part(0, true), snapshot_part(1, false), snapshot_part(0, false)];
        let sizes = updates.map(|update| Some(record_stream_element(&mut watch, &mut parts, update)?.entries.len()));
        assert_eq!(sizes, [None, None, Some(2), None]);
        assert_eq!((watch.after_revision, watch.protocol_errors.len()), (5, 1));
    }
}
