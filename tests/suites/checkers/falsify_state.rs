//! Mutations of the key-value state in a valid history, each simulating a bug in the cluster.
//!
//! The mutations change only the first room. That room never drops old changes from its history, so the checker has the
//! data for all of its checks.

use conclave_workload::history::{Answer, Call, ChangeKind, EntryChange, History, Operation, Outcome};

use crate::checkers::falsify::Falsify;

const WRITES: &str = "each change of an entry comes from one write";
const READS: &str = "reads of entries return the latest change";
const CONDITIONS: &str = "a condition fails only if it does not hold";
const WATCHERS: &str = "watchers get each change of an entry once";
const EXPIRY: &str = "an expired entry is gone for all readers at once";

/// Each mutation with its description and the invariant that must catch it.
pub const ALL: [(&str, &str, Falsify); 8] = [
    ("an acknowledged write of an entry is lost", WRITES, remove_write_from_change_history),
    ("a refused write changed an entry", WRITES, mark_applied_write_as_refused),
    ("a read returns a wrong value", READS, corrupt_read_value),
    ("a condition fails against a revision that the entry never had", CONDITIONS, report_nonexistent_entry_revision),
    ("a watcher missed a change", WATCHERS, drop_watched_change),
    ("a watcher got a change twice", WATCHERS, repeat_watched_change),
    ("an entry expires too early", EXPIRY, make_entry_expire_too_early),
    ("an entry is removed without an expiry", EXPIRY, report_expiry_as_deletion),
];

fn remove_write_from_change_history(history: &mut History) -> Option<()> {
    let revision = first_operation(history, is_applied_entry_write)?.revision()?;
    history.endings[0].entry_changes.changes.retain(|change| change.revision != revision);
    Some(())
}

fn mark_applied_write_as_refused(history: &mut History) -> Option<()> {
    first_operation(history, is_applied_entry_write)?.outcome = Outcome::Refused { reason: "OVERLOADED".to_owned() };
    Some(())
}

fn corrupt_read_value(history: &mut History) -> Option<()> {
    let mut operations = history.operations.iter_mut().filter(|operation| operation.room == 0);
    let entry = operations.find_map(|operation| match &mut operation.outcome {
        Outcome::Ok { answer: Answer::Entries { entries }, .. } => entries.first_mut(),
        _ => None,
    })?;
    entry.value = Some(-1);
    Some(())
}

fn report_nonexistent_entry_revision(history: &mut History) -> Option<()> {
    let failed = first_operation(history, |operation| matches!(operation.outcome, Outcome::ConditionFailed { .. }))?;
    failed.outcome = Outcome::ConditionFailed { entry_revision: u64::from(u32::MAX) };
    Some(())
}

fn drop_watched_change(history: &mut History) -> Option<()> {
    first_nonempty_watched_changes(history)?.remove(0);
    Some(())
}

fn repeat_watched_change(history: &mut History) -> Option<()> {
    first_nonempty_watched_changes(history)?.extend_from_within(..1);
    Some(())
}

fn make_entry_expire_too_early(history: &mut History) -> Option<()> {
    first_expiry(history)?.time_ms = 0;
    Some(())
}

fn report_expiry_as_deletion(history: &mut History) -> Option<()> {
    first_expiry(history)?.kind = ChangeKind::Deleted;
    Some(())
}

fn is_applied_entry_write(operation: &Operation) -> bool {
    matches!(operation.call, Call::WriteEntry(_)) && operation.has_certainly_created_a_revision()
}

fn first_operation(history: &mut History, is_wanted: impl Fn(&Operation) -> bool) -> Option<&mut Operation> {
    history.operations.iter_mut().find(|operation| operation.room == 0 && is_wanted(operation))
}

/// Returns the first non-empty list of changes that a watcher received after a snapshot.
fn first_nonempty_watched_changes(history: &mut History) -> Option<&mut Vec<EntryChange>> {
    let spans = history.watches.iter_mut().filter(|watch| watch.room == 0).flat_map(|watch| &mut watch.spans);
    spans.map(|span| &mut span.changes).find(|changes| !changes.is_empty())
}

fn first_expiry(history: &mut History) -> Option<&mut EntryChange> {
    history.endings[0].entry_changes.changes.iter_mut().find(|change| change.kind == ChangeKind::Expired)
}
