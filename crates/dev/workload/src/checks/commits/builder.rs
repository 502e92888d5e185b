//! Builds small valid histories of commits. The tests of each check then alter such a history to make it invalid.

use super::timeline::Timeline;
use crate::history::{
    Commit, CommitEvent, CommitEventKind, CommitHistory, CommitReply, CommitWatcherRecord, CommitWrite, Delivery,
    Entry, FinalCommitRoomState, Listing, ReceivedEventBatch, WatchMethod, WorkerDelivery, result_key,
};

/// This constant and the next four are the indexes of the commits in [`valid_history`].
pub const FIRST_ITEM: usize = 0;
pub const FIRST_TRANSFER: usize = 1;
pub const SECOND_TRANSFER: usize = 2;
pub const WORK: usize = 3;
pub const REFUSED_WORK: usize = 4;
pub const LEASE_MS: u64 = 1_000;

/// Returns a history that passes all checks. It has one `WatchRoom` watcher, one `WatchEntries` watcher, one listing of
/// the entries at revision 5, and these revisions:
///
/// | revisions | change |
/// |---|---|
/// | 1 to 2 | a commit sends item 1 |
/// | 3 to 5 | a commit transfers 5 from `a` to `b` |
/// | 6, 7 | item 1 is leased, and leased again |
/// | 8 to 10 | a commit transfers 2 from `a` to `b` |
/// | 11 to 14 | a commit completes the second delivery; a commit for the first delivery is refused |
pub fn valid_history() -> CommitHistory {
    let first_item = Commit { writes: vec![CommitWrite::SendItem, CommitWrite::PostMessage], ..Commit::default() };
    let commits = vec![
        acknowledged(first_item, 1),
        acknowledged(transfer(5, 0, 0), 3),
        acknowledged(transfer(7, 3, 5), 8),
        acknowledged(work(2), 11),
        Commit { replies: vec![CommitReply::LeaseLost], ..work(1) },
    ];
    let batches = vec![
        batch(2, vec![(2, posted(FIRST_ITEM))]),
        batch(5, vec![(3, written("a", -5)), (4, posted(FIRST_TRANSFER)), (5, written("b", 5))]),
        batch(10, vec![(8, written("a", -7)), (9, posted(SECOND_TRANSFER)), (10, written("b", 7))]),
        batch(14, vec![(11, written(&result_key(1), 1)), (13, posted(WORK))]),
    ];
    let entry_batches = vec![
        batch(10, vec![(8, written("a", -7)), (10, written("b", 7))]),
        batch(14, vec![(11, written(&result_key(1), 1))]),
    ];
    let all_events = CommitWatcherRecord { batches, complete_to: 14, ..CommitWatcherRecord::default() };
    let method = WatchMethod::WatchEntries;
    let entry_events = CommitWatcherRecord { method, after_revision: 5, batches: entry_batches, ..all_events.clone() };
    let entries = vec![entry("a", -5, 3), entry("b", 5, 5)];
    CommitHistory {
        commits,
        deliveries: vec![delivery(1, 6), delivery(2, 7)],
        listings: vec![Listing { prefix: String::new(), acknowledged_before: 5, revision: 5, entries }],
        watches: vec![all_events.clone(), entry_events],
        ending: Some(FinalCommitRoomState { queue_revision: 14, items_sent: 2, items_acked: 1, all_events }),
    }
}

/// Applies `change` to the valid history, and returns the violations that `check` finds, one per line.
pub fn violations_after(check: fn(&Timeline<'_>) -> Vec<String>, change: impl FnOnce(&mut CommitHistory)) -> String {
    let mut history = valid_history();
    change(&mut history);
    check(&Timeline::of(&history).unwrap()).join("\n")
}

pub fn ending(history: &mut CommitHistory) -> &mut FinalCommitRoomState {
    history.ending.as_mut().unwrap()
}

pub fn committed(first_revision: u64, revision: u64) -> CommitReply {
    CommitReply::Committed { first_revision, revision, write_revisions: (first_revision..=revision).collect() }
}

pub fn unknown() -> CommitReply {
    CommitReply::Unknown { why: String::new() }
}

pub fn overloaded() -> CommitReply {
    CommitReply::Refused { reason: "OVERLOADED".to_owned() }
}

pub fn entry(key: &str, value: i64, revision: u64) -> Entry {
    Entry { key: key.to_owned(), value: Some(value), revision, create_revision: 0, version: 0, expire_time_ms: None }
}

/// Builds the batch in which a watcher receives `events`, all from one commit that ends at revision `last`.
pub fn batch(last: u64, events: Vec<(u64, CommitEventKind)>) -> ReceivedEventBatch {
    let event = |(revision, kind)| CommitEvent { revision, commit_revision: last, kind };
    ReceivedEventBatch {
        cursor: last,
        times_ms: vec![0; events.len()],
        events: events.into_iter().map(event).collect(),
    }
}

pub fn written(key: &str, value: i64) -> CommitEventKind {
    CommitEventKind::Written { key: key.to_owned(), value: Some(value) }
}

pub fn posted(number: usize) -> CommitEventKind {
    CommitEventKind::Posted { commit: Some(number) }
}

fn acknowledged(commit: Commit, first: u64) -> Commit {
    Commit { replies: vec![committed(first, first + commit.writes.len() as u64 - 1)], ..commit }
}

/// Returns a commit that sets `a` to `-balance` and `b` to `balance`, if these entries have the given revisions.
fn transfer(balance: i64, a_revision: u64, b_revision: u64) -> Commit {
    let put = |key: &str, value, if_revision| CommitWrite::Put { key: key.to_owned(), value, if_revision };
    let writes = vec![put("a", -balance, None), CommitWrite::PostMessage, put("b", balance, Some(b_revision))];
    Commit { conditions: vec![("a".to_owned(), a_revision)], writes, ..Commit::default() }
}

fn work(attempt: u32) -> Commit {
    let (result, ack) = (CommitWrite::AddOne { key: result_key(1) }, CommitWrite::Ack(Delivery { item: 1, attempt }));
    Commit { writes: vec![result, CommitWrite::SendItem, CommitWrite::PostMessage, ack], ..Commit::default() }
}

fn delivery(attempt: u32, lease_revision: u64) -> WorkerDelivery {
    let delivery = Delivery { item: 1, attempt };
    WorkerDelivery { delivery, sent_by: Some(FIRST_ITEM), sent_revision: 1, lease_revision, lease_ms: LEASE_MS }
}
