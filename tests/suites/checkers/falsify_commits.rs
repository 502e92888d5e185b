//! Mutations of the commits in a valid history, each simulating a bug in the cluster.

use conclave_workload::history::{
    Commit, CommitEventKind, CommitReply, History, ReceivedEventBatch, WorkerDelivery, result_key,
};

use crate::checkers::falsify::Falsify;

const EFFECTS: &str = "a commit takes effect completely or leaves no trace";
const RANGES: &str = "each commit has its own consecutive revisions";
const REPEATS: &str = "a repeated commit returns the same revisions";
const READERS: &str = "readers see all or nothing of a commit";
const WATCHERS: &str = "watchers get each commit once, in one batch";
const LEASES: &str = "a worker that lost its lease cannot commit";
const RESULTS: &str = "each acknowledged item has one result";

/// All ways to falsify a history. Each has a description, the invariant that must catch it, and the function that
/// alters the history.
pub const ALL: [(&str, &str, Falsify); 10] = [
    ("a refused commit took effect", EFFECTS, mark_applied_commit_as_refused),
    ("a refused commit left its item in the queue", EFFECTS, inflate_final_sent_item_count),
    ("two commits have the same revisions", RANGES, copy_acknowledged_commit),
    ("a repeated commit gets new revisions", REPEATS, make_retry_report_wrong_revision),
    ("a listing lacks one write of a commit", READERS, drop_listed_entry),
    ("a watcher gets a commit in two batches", WATCHERS, split_commit_across_two_batches),
    ("a watcher gets a commit twice", WATCHERS, duplicate_watched_commit_batch),
    ("an event does not name its commit", WATCHERS, clear_commit_revision),
    ("a worker commits after its item was delivered again", LEASES, deliver_completed_item_again),
    ("an item is processed twice", RESULTS, double_a_stored_result_counter),
];

fn mark_applied_commit_as_refused(history: &mut History) -> Option<()> {
    first_acknowledged_worker_commit(history)?.replies = vec![CommitReply::LeaseLost];
    Some(())
}

fn inflate_final_sent_item_count(history: &mut History) -> Option<()> {
    history.commits.ending.as_mut()?.items_sent += 1;
    Some(())
}

fn copy_acknowledged_commit(history: &mut History) -> Option<()> {
    let copy = first_acknowledged_worker_commit(history)?.clone();
    history.commits.commits.push(copy);
    Some(())
}

fn make_retry_report_wrong_revision(history: &mut History) -> Option<()> {
    let mut commits = history.commits.commits.iter_mut();
    commits.find_map(|commit| match &mut commit.replies[..] {
        [CommitReply::Committed { .. }, CommitReply::Committed { revision, .. }] => {
            *revision += 1;
            Some(())
        }
        _ => None,
    })
}

fn drop_listed_entry(history: &mut History) -> Option<()> {
    history.commits.listings.iter_mut().find_map(|listing| listing.entries.pop()).map(drop)
}

fn split_commit_across_two_batches(history: &mut History) -> Option<()> {
    let (batches, index) = batch_with_several_events_of_one_commit(history)?;
    let mut rest = batches[index].clone();
    rest.events = batches[index].events.split_off(1);
    batches.insert(index + 1, rest);
    Some(())
}

fn duplicate_watched_commit_batch(history: &mut History) -> Option<()> {
    let (batches, index) = batch_with_several_events_of_one_commit(history)?;
    batches.insert(index, batches[index].clone());
    Some(())
}

fn clear_commit_revision(history: &mut History) -> Option<()> {
    let (batches, index) = batch_with_several_events_of_one_commit(history)?;
    batches[index].events[0].commit_revision = 0;
    Some(())
}

fn deliver_completed_item_again(history: &mut History) -> Option<()> {
    let completed = first_acknowledged_worker_commit(history)?.delivery()?;
    let deliveries = &mut history.commits.deliveries;
    let mut again: WorkerDelivery = deliveries.iter().find(|received| received.delivery == completed)?.clone();
    again.delivery.attempt += 1;
    deliveries.push(again);
    Some(())
}

fn double_a_stored_result_counter(history: &mut History) -> Option<()> {
    let result = result_key(first_acknowledged_worker_commit(history)?.delivery()?.item);
    let batches = &mut history.commits.ending.as_mut()?.all_events.batches;
    batches.iter_mut().flat_map(|batch| &mut batch.events).find_map(|event| match &mut event.kind {
        CommitEventKind::Written { key, value } if *key == result => value.replace(2).map(drop),
        _ => None,
    })
}

/// Returns the first acknowledged commit with which a worker completed a queue delivery.
fn first_acknowledged_worker_commit(history: &mut History) -> Option<&mut Commit> {
    let mut commits = history.commits.commits.iter_mut();
    commits.find(|commit| commit.delivery().is_some() && commit.acknowledged_revisions().is_some())
}

/// Returns a watcher's batches, and the index of a batch whose first two events belong to one commit.
fn batch_with_several_events_of_one_commit(history: &mut History) -> Option<(&mut Vec<ReceivedEventBatch>, usize)> {
    let is_wanted = |batch: &ReceivedEventBatch| match &batch.events[..] {
        [first, second, ..] => first.commit_revision == second.commit_revision,
        _ => false,
    };
    history.commits.watches.iter_mut().find_map(|watch| {
        let index = watch.batches.iter().position(is_wanted)?;
        Some((&mut watch.batches, index))
    })
}
