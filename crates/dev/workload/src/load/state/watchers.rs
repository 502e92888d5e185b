//! Actors that watch a room's state, through a gRPC stream or through a session's subscription.
//!
//! Streams reconnect automatically. A watcher also disconnects on purpose at random times. It then starts again from a
//! snapshot, or resumes after the last revision that it saw. Sometimes it stays away so long that the room no longer
//! keeps the changes that it missed.

use std::time::Duration;

use conclave_client::{ClientError, Update, UpdateKind};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{self, ListEntryChangesRequest, Subscribe, WatchEntriesRequest};

use super::{FEW_CHANGES, SLOT_PREFIX, records, wait_until_state_is_served};
use crate::history::{Entry, SnapshotWithLaterChanges, Watch};
use crate::load::actor::Actor;
use crate::load::recorder::Watching;
use crate::load::reply::indicates_lost_revision;

/// Time for which a broken stream tries to reconnect automatically. After this time, the actor opens a new stream.
const RECONNECT_FOR: Duration = Duration::from_secs(10);
/// Chance in percent that the watcher with a dedicated gRPC stream disconnects after an update. The chance is lower
/// than for the watcher in a session, because this watcher should miss few changes. The checker takes from it the
/// changes that the room no longer retains.
const STREAM_LEAVE_PERCENT: usize = 3;
const SESSION_LEAVE_PERCENT: usize = 7;
const LAGGING_LEAVE_PERCENT: usize = 20;
/// Time for which a watcher stays disconnected during a long pause, in ticks of the timer that paces the watcher. A
/// room's entries change about once per tick.
const LONG_ABSENCE_TURNS: u64 = 2 * FEW_CHANGES;

/// Watches all entries through a dedicated gRPC stream.
pub async fn watch_entries_over_grpc_stream(actor: Actor) {
    let mut watcher = Watcher::start(actor, STREAM_LEAVE_PERCENT).await;
    while watcher.actor.turn().await {
        let Some(ended) = watcher.listen_to_stream().await else { return };
        watcher.choose_how_to_resume_watch(ended, "").await;
    }
}

/// Watches through a gRPC stream, and resumes only after the room has dropped changes that the watcher missed. The
/// other watchers stay away for a fixed time, in which a busy machine makes too few changes for a gap.
pub async fn watch_with_gaps(actor: Actor) {
    let mut watcher = Watcher::start(actor, LAGGING_LEAVE_PERCENT).await;
    while watcher.actor.turn().await {
        if watcher.needs_snapshot().await {
            let Some(ended) = watcher.listen_to_stream().await else { return };
            watcher.choose_how_to_resume_watch(ended, "").await;
        }
    }
}

/// Watches all entries, or those under a prefix, through a subscription in a dedicated session.
pub async fn watch_in_session(actor: Actor) {
    let mut watcher = Watcher::start(actor, SESSION_LEAVE_PERCENT).await;
    while let Some(attached) = watcher.actor.attach().await {
        let (prefix, after_revision) = watcher.record_open_time_and_position();
        let resource = format!("{}/state", watcher.actor.name);
        let request = Subscribe { resource, prefix, after_revision, ..Default::default() };
        let stopped = watcher.actor.stopped();
        let listening = async {
            let mut subscription = attached.session.subscribe(request).await?;
            while watcher.record(subscription.next().await.transpose()?) {}
            Ok::<(), ClientError>(())
        };
        let ended = tokio::select! { ended = listening => ended, () = stopped => Ok(()) };
        attached.close().await;
        let prefix = *watcher.actor.dice.pick(&["", SLOT_PREFIX]);
        watcher.choose_how_to_resume_watch(ended, prefix).await;
    }
}

struct Watcher {
    actor: Actor,
    watching: Watching,
    position: Position,
    leave_percent: usize,
}

impl Watcher {
    async fn start(mut actor: Actor, leave_percent: usize) -> Watcher {
        wait_until_state_is_served(&mut actor).await;
        let watching = actor.recorder.begin_watch(actor.number, actor.room);
        Watcher { actor, watching, position: Position::default(), leave_percent }
    }

    /// Records the updates of one gRPC stream until it ends. Returns `None` when the run is over.
    async fn listen_to_stream(&mut self) -> Option<Result<(), ClientError>> {
        let (prefix, after_revision) = self.record_open_time_and_position();
        let parent = self.actor.name.clone();
        let request = WatchEntriesRequest { parent, prefix, after_revision, ..Default::default() };
        let stopped = self.actor.stopped();
        let listening = async {
            let opened = self.actor.client.watch_entries(request).await;
            let mut stream = opened?.reconnecting(RECONNECT_FOR);
            while self.record(stream.next().await.transpose()?) {}
            Ok::<(), ClientError>(())
        };
        tokio::select! { ended = listening => Some(ended), () = stopped => None }
    }

    /// True if the watcher has no cursor, or if the room no longer keeps all changes after it.
    async fn needs_snapshot(&self) -> bool {
        let Some(cursor) = self.position.cursor else { return true };
        let request = ListEntryChangesRequest { parent: self.actor.name.clone(), page_size: 1, ..Default::default() };
        self.actor.client.list_entry_changes(request).await.is_ok_and(|page| page.kept_after_revision > cursor)
    }

    /// Records the time at which the next watch stream is opened. Returns the key prefix to watch and the revision to
    /// start after.
    fn record_open_time_and_position(&mut self) -> (String, u64) {
        self.position.opened = self.actor.recorder.now();
        (self.position.prefix.to_owned(), self.position.cursor.unwrap_or(0))
    }

    /// Records one update from the stream. Returns false if the stream has ended, or if the watcher randomly decides to
    /// close it.
    fn record(&mut self, update: Option<Update>) -> bool {
        let Some(update) = update else { return false };
        let now = self.actor.recorder.now();
        self.actor.recorder.update_watcher_record(&self.watching, |watch| self.position.record(watch, update, now));
        self.actor.dice.roll(100) >= self.leave_percent
    }

    /// Chooses how the watcher continues after its stream has ended. After an error, the watcher resumes at once. If
    /// the watcher closed the stream itself, it randomly resumes at once, resumes after a long pause, or discards its
    /// cursor and watches `next_prefix` from a snapshot.
    async fn choose_how_to_resume_watch(&mut self, ended: Result<(), ClientError>, next_prefix: &'static str) {
        match (ended, self.actor.dice.roll(4)) {
            (Err(error), _) if indicates_lost_revision(&error) => {
                let error = format!("after revision {:?}: {error}", self.position.cursor);
                self.actor.recorder.update_watcher_record(&self.watching, |watch| watch.protocol_errors.push(error));
            }
            (Ok(()), 0) => self.position = Position { prefix: next_prefix, ..Position::default() },
            (Ok(()), 1) => {
                for _ in 0..LONG_ABSENCE_TURNS {
                    self.actor.turn().await;
                }
            }
            _ => {}
        }
    }
}

/// A watcher's position in its sequence of snapshots and changes.
#[derive(Default)]
struct Position {
    prefix: &'static str,
    /// Revision up to which the watcher has received all changes. `None` until the first snapshot is complete.
    cursor: Option<u64>,
    /// Time at which the current stream was opened.
    opened: u64,
    /// The revision after which the stream skipped changes (a gap). Set until the snapshot that follows the gap has
    /// arrived.
    gap_after: Option<u64>,
    /// The entries received so far of a snapshot that arrives in several parts.
    parts: Vec<Entry>,
}

impl Position {
    fn record(&mut self, watch: &mut Watch, update: Update, now: u64) {
        match update.kind {
            UpdateKind::Events(batch) => match batch.events() {
                Ok(events) => events.iter().for_each(|event| self.record_event(watch, event, now)),
                Err(error) => watch.protocol_errors.push(format!("events that cannot be read: {error}")),
            },
            UpdateKind::Gap(gap) => self.gap_after = Some(gap.from_revision),
            UpdateKind::Live(_) => {}
        }
        if let (Some(cursor), Some(span)) = (&mut self.cursor, watch.spans.last_mut()) {
            *cursor = update.revision.max(*cursor);
            span.complete_to = *cursor;
        }
    }

    fn record_event(&mut self, watch: &mut Watch, event: &v1::Event, now: u64) {
        let Some(Kind::EntrySnapshot(part)) = &event.kind else {
            match (records::change(event), watch.spans.last_mut().filter(|_| self.cursor.is_some())) {
                (Some(change), Some(span)) => span.changes.push(change),
                _ => watch.protocol_errors.push(format!("after revision {:?}: unexpected {event:?}", self.cursor)),
            }
            return;
        };
        if part.part == 0 {
            self.parts.clear();
        }
        self.parts.extend(part.entries.iter().map(records::entry));
        if part.more {
            return;
        }
        if let (Some(cursor @ 1..), None) = (self.cursor, self.gap_after) {
            watch
                .protocol_errors
                .push(format!("a snapshot without a gap replaced the changes after revision {cursor}"));
        }
        self.cursor = Some(event.revision);
        watch.spans.push(SnapshotWithLaterChanges {
            prefix: self.prefix.to_owned(),
            gap_after: self.gap_after.take(),
            opened: self.opened,
            received: now,
            snapshot_revision: event.revision,
            snapshot: std::mem::take(&mut self.parts),
            changes: Vec::new(),
            complete_to: event.revision,
        });
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::events::EventBatch;

    use super::*;

    fn event(cursor: u64, revision: u64, kind: Kind) -> Update {
        let event = v1::Event { revision, time: Some(Default::default()), kind: Some(kind), ..Default::default() };
        Update { revision: cursor, kind: UpdateKind::Events(EventBatch::of(&[event])) }
    }

    /// Returns one part of a multi-part snapshot of the key-value state. The part holds one entry. Only the last part
    /// (`more` is false) carries a revision to resume from.
    fn snapshot_part(revision: u64, part: u32, more: bool) -> Update {
        let snapshot = v1::EntrySnapshot { entries: vec![v1::Entry::default()], part, more };
        event(if more { 0 } else { revision }, revision, Kind::EntrySnapshot(snapshot))
    }

    fn deletion(revision: u64) -> Update {
        let change = v1::EntryChange { kind: v1::entry_change::Kind::Deleted.into(), ..Default::default() };
        event(revision, revision, Kind::EntryChange(change))
    }

    fn recorded(updates: Vec<Update>) -> Watch {
        let (mut watch, mut position) = (Watch::default(), Position::default());
        updates.into_iter().for_each(|update| position.record(&mut watch, update, 0));
        watch
    }

    #[test]
    fn snapshot_after_missed_events_starts_a_new_segment_of_the_watchers_history() {
        let gap = v1::Gap { from_revision: 7, to_revision: 20, dropped_count: 0 };
        let gap = Update { revision: 7, kind: UpdateKind::Gap(gap) };
        let watch = recorded(vec![snapshot_part(5, 0, false), deletion(7), gap, snapshot_part(20, 0, false)]);
        let summary = |span: &SnapshotWithLaterChanges| {
            (span.gap_after, span.snapshot_revision, span.changes.len(), span.complete_to)
        };
        assert_eq!(watch.spans.iter().map(summary).collect::<Vec<_>>(), [(None, 5, 1, 7), (Some(7), 20, 0, 20)]);
        assert_eq!(watch.protocol_errors, Vec::<String>::new());
    }

    #[test]
    fn snapshot_part_number_zero_discards_the_parts_of_an_earlier_incomplete_snapshot() {
        let watch = recorded(vec![snapshot_part(5, 0, true), snapshot_part(6, 0, true), snapshot_part(6, 1, false)]);
        assert_eq!((watch.spans.len(), watch.spans[0].snapshot.len()), (1, 2));
    }

    #[test]
    fn watch_is_invalid_if_a_change_precedes_the_snapshot_or_no_gap_precedes_a_second_snapshot() {
        assert_eq!(recorded(vec![deletion(3)]).protocol_errors.len(), 1);
        assert_eq!(recorded(vec![snapshot_part(5, 0, false), snapshot_part(9, 0, false)]).protocol_errors.len(), 1);
    }
}
