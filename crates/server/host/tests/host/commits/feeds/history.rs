//! Makes commits whose events do not fit into a stream's usual batches, and checks the batches in which a subscriber
//! receives these events.

use conclave_proto::v1;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::event::Kind;

use super::reader::{Batch, Feed};
use crate::calls::Caller;
use crate::commits::NOTES;
use crate::commits::requests::{binary_update, commit, post, push, put, send};

/// Key prefix of the entries that the test's filtered streams and subscriptions receive.
pub const SHOWN: &str = "shown/";
/// Size of a large value, message or update. Three such payloads together exceed 64 KiB, the usual size of a batch of
/// events.
pub const LARGE_BYTES: usize = 24 << 10;
/// Size above which the host splits a document update into several events.
const PART_BYTES: usize = 256 << 10;

/// The subject of an event, in just enough detail to decide which subscriptions should receive the event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    ShownEntry,
    HiddenEntry,
    Message,
    Document,
    Queue,
}

/// The properties of an event that the tests compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct EventSummary {
    revision: u64,
    commit_revision: u64,
    subject: Subject,
}

/// The events that the commits of a test must cause.
pub struct History {
    /// The room's revision before the first commit.
    pub start: u64,
    events: Vec<EventSummary>,
}

impl History {
    pub fn starting_at(start: u64) -> History {
        History { start, events: Vec::new() }
    }

    /// Creates the document [`NOTES`], and returns a history that starts at the revision of that creation.
    ///
    /// The test needs the document's individual updates, which a host keeps only until its second compaction of the
    /// document. The first update is therefore more than twice as large as all later updates together. The later
    /// updates then stay too small to trigger a second compaction.
    pub async fn start_after_creating_document(ada: &Caller) -> History {
        History::starting_at(ada.push(NOTES, binary_update(1, 1_100 << 10)).await.unwrap())
    }

    /// Commits `writes`, and records the events that subscribers should receive. Each write must change the room, so
    /// that it gets its own revision.
    pub async fn commit(&mut self, ada: &Caller, writes: Vec<Write>) {
        let response = ada.commit(commit(writes.clone())).await.unwrap();
        assert_eq!(response.revision + 1 - response.first_revision, writes.len() as u64);
        let commit_revision = if writes.len() > 1 { response.revision } else { 0 };
        for (revision, write) in (response.first_revision..).zip(writes) {
            let (subject, count) = match write {
                Write::PutEntry(put) => (subject_of_entry(&put.name), 1),
                Write::PostMessage(_) => (Subject::Message, 1),
                Write::PushUpdate(push) => (Subject::Document, push.update.len().div_ceil(PART_BYTES)),
                Write::SendItems(_) => (Subject::Queue, 1),
                other => panic!("the tests of feeds do not use {other:?}"),
            };
            self.events.extend(vec![EventSummary { revision, commit_revision, subject }; count]);
        }
    }

    /// Makes commits whose events exceed the limits of one batch for a subscriber. Some commits exceed the limit on the
    /// number of events, and others the limit on their size.
    pub async fn make_oversized_commits(&mut self, ada: &Caller) {
        // A subscription reads 256 events from storage at once. Each commit has 120 events, of which 100 match the key
        // filter that some subscriptions use. With or without that filter, the first read thus ends inside the third
        // commit.
        for _ in 0..3 {
            let write = |number| {
                if number % 6 == 5 {
                    put_entry_hidden_from_watchers()
                } else {
                    put_entry_matching_feed_filter(number, 1)
                }
            };
            self.commit(ada, (0..120).map(write).collect()).await;
        }
        for _ in 0..3 {
            self.commit(ada, vec![post("", "short"); 100]).await;
        }
        // In each of these commits, the document updates, the entries and the messages each exceed 64 KiB. Each commit
        // sends to its own queue, because a subscriber that catches up from storage gets only the latest item counts of
        // each queue.
        for round in 1..=2 {
            let mut writes = Vec::new();
            for number in 0..4 {
                let update = push(NOTES, binary_update(10 * round + number, LARGE_BYTES));
                writes.extend([
                    put_entry_matching_feed_filter(number, LARGE_BYTES),
                    post("", vec![b'm'; LARGE_BYTES]),
                    update,
                    put_entry_hidden_from_watchers(),
                ]);
            }
            writes.push(send(&format!("queues/round-{round}"), &["job"]));
            self.commit(ada, writes).await;
        }
        let [split, small] = [(30, PART_BYTES + 1_024), (31, 1)].map(|(client, bytes)| binary_update(client, bytes));
        let writes = vec![
            put_entry_matching_feed_filter(0, 1),
            push(NOTES, split),
            post("", "short"),
            push(NOTES, small),
            put_entry_matching_feed_filter(1, 1),
        ];
        self.commit(ada, writes).await;
        for single in [put_entry_matching_feed_filter(0, 1), post("", "short"), push(NOTES, binary_update(32, 1))] {
            self.commit(ada, vec![single]).await;
        }
    }

    /// Returns the revision of the last recorded event that a subscriber of `feed` receives.
    pub fn last_revision(&self, feed: Feed) -> u64 {
        self.events.iter().rfind(|event| feed.shows(event.subject)).expect("the feed shows an event").revision
    }

    /// Asserts that the batches hold exactly the events that the subscription `feed` must deliver after the revision
    /// `after`. Also asserts that no commit is split across batches, and that each batch's cursor is at or after the
    /// end of the batch's last commit.
    pub fn check(&self, feed: Feed, after: u64, batches: &[Batch]) {
        let mut expected: &[EventSummary] = &self.events_after(feed, after);
        for Batch { cursor, events } in batches {
            let found: Vec<_> = events.iter().map(summary).collect();
            let place = format!("{feed:?} after revision {after}, in the batch with cursor {cursor}");
            let (due, rest) = expected.split_at(found.len().min(expected.len()));
            assert_eq!(found, due, "{place}");
            expected = rest;
            if let Some(last) = found.last() {
                let end = last.revision.max(last.commit_revision);
                assert!(rest.first().is_none_or(|next| next.revision > end), "{place}: commit {end} is split");
                assert!(*cursor >= end, "{place}: the cursor is before revision {end}, which the batch completes");
            }
            assert!(rest.first().is_none_or(|next| next.revision > *cursor), "{place}: the cursor skips events");
        }
        assert!(expected.is_empty(), "{feed:?} after revision {after} lacks {expected:?}");
    }

    fn events_after(&self, feed: Feed, after: u64) -> Vec<EventSummary> {
        self.events.iter().filter(|event| event.revision > after && feed.shows(event.subject)).copied().collect()
    }
}

pub fn put_entry_matching_feed_filter(number: u64, value_bytes: usize) -> Write {
    put(&format!("state/{SHOWN}{number:03}"), vec![b'v'; value_bytes])
}

pub fn put_entry_hidden_from_watchers() -> Write {
    put("state/hidden", "value")
}

fn subject_of_entry(name: &str) -> Subject {
    if name.contains(SHOWN) { Subject::ShownEntry } else { Subject::HiddenEntry }
}

fn summary(event: &v1::Event) -> EventSummary {
    let subject = match &event.kind {
        Some(Kind::EntryChange(change)) => subject_of_entry(&change.key),
        Some(Kind::Message(_)) => Subject::Message,
        Some(Kind::DocumentUpdate(update)) if !update.state => Subject::Document,
        Some(Kind::QueueChange(_)) => Subject::Queue,
        _ => panic!("the event at revision {} is of a kind that no commit of the test causes", event.revision),
    };
    EventSummary { revision: event.revision, commit_revision: event.commit_revision, subject }
}
