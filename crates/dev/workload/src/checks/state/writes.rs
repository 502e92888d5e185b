//! Checks the invariant *each change of an entry comes from one write*.
//!
//! Each acknowledged write must match the change at the write's revision. The write's condition, the resulting version
//! and expiry time, and the sum that an add returns must be consistent with the previous change of the entry. Every
//! remaining change must be an expiry, or must match a write whose outcome is unknown. No two changes may match the
//! same write. So no acknowledged write is lost, no refused write has an effect, and no write is applied twice.

use std::collections::BTreeSet;

use super::bounds::RevisionBounds;
use super::format_optional_value;
use super::timeline::Timeline;
use crate::checks::order::told;
use crate::history::{Answer, Call, ChangeKind, Entry, EntryAction, EntryChange, EntryWrite, History, Operation};

type Write<'a> = (&'a Operation, &'a EntryWrite);

pub fn check(history: &History, room: usize) -> Vec<String> {
    let (timeline, bounds) = (Timeline::of(history, room), RevisionBounds::of(history, room));
    let writes: Vec<Write<'_>> = history
        .of_room(room)
        .filter_map(|operation| match &operation.call {
            Call::WriteEntry(write) => Some((operation, write)),
            _ => None,
        })
        .collect();
    let (mut found, mut acknowledged) = (Vec::new(), BTreeSet::new());
    for (operation, write) in &writes {
        found.extend(check_acknowledged_write(&timeline, operation, write));
        acknowledged.extend(operation.revision().filter(|_| operation.has_certainly_created_a_revision()));
    }
    let mut unknown: Vec<Write<'_>> = writes.iter().copied().filter(|(operation, _)| operation.is_unknown()).collect();
    // The loop below looks for the write that caused each change, and uses each write only once. Try conditional writes
    // first, because a conditional delete matches only one specific change. An unconditional delete then remains
    // available to match any later deletion.
    unknown.sort_by_key(|(_, write)| write.if_revision.is_none());
    for change in timeline.changes.values() {
        if change.kind == ChangeKind::Expired || acknowledged.contains(&change.revision) {
            continue;
        }
        let Ok(previous) = timeline.entry_before_change(change) else { continue };
        let cause = unknown.iter().position(|(operation, write)| {
            explains(write, previous, change) && bounds.lowest_revision_at(operation.invoked) < change.revision
        });
        match cause {
            Some(index) => {
                unknown.remove(index);
            }
            None => found.push(describe_unexplained_change(&writes, previous, change)),
        }
    }
    found
}

/// Compares an acknowledged write with the change recorded at its revision, and describes any mismatch. Returns `None`
/// if they match, or if the write was not acknowledged.
fn check_acknowledged_write(timeline: &Timeline<'_>, operation: &Operation, write: &EntryWrite) -> Option<String> {
    let revision = operation.revision()?;
    if !operation.has_certainly_created_a_revision() {
        // The write is a delete that found no entry. If an expired entry was still in storage, the delete has removed
        // it. Either way, the key must have no stored entry afterwards.
        let stored = timeline.stored_at(&write.key, revision).ok().flatten();
        let is_valid = stored.is_none() && write.if_revision.unwrap_or(0) == 0;
        return (!is_valid)
            .then(|| format!("{}, where the room has {}", told(operation), format_optional_value(stored)));
    }
    let Some(change) = timeline.changes.get(&revision) else {
        let is_lost = timeline.is_complete(revision.saturating_sub(1), revision);
        return is_lost.then(|| format!("{}, and the room has no change there", told(operation)));
    };
    if let Some(Answer::Added { sum }) = operation.answer()
        && change.entry().and_then(|entry| entry.value) != Some(*sum)
    {
        return Some(format!("{}, where the room has {change}", told(operation)));
    }
    let previous = timeline.entry_before_change(change).ok()?;
    (!explains(write, previous, change))
        .then(|| format!("{}, where the room has {change}, after {}", told(operation), format_optional_value(previous)))
}

/// True if `write`, applied to the entry `previous`, causes exactly `change`.
fn explains(write: &EntryWrite, previous: Option<&Entry>, change: &EntryChange) -> bool {
    write.key == change.key
        && write.if_revision.is_none_or(|revision| revision == previous.map_or(0, |previous| previous.revision))
        && effect(write, previous, change.revision, change.time_ms).as_ref() == Some(&change.kind)
}

/// Returns the change that `write` makes when it is applied at `revision` and `time_ms`, or `None` if it changes
/// nothing. Assumes that the write's condition holds.
pub(super) fn effect(write: &EntryWrite, previous: Option<&Entry>, revision: u64, time_ms: u64) -> Option<ChangeKind> {
    let new_expire_time_ms = write.ttl_ms.map(|ttl_ms| time_ms + ttl_ms);
    let (value, expire_time_ms) = match (write.action, previous) {
        (EntryAction::Delete, _) => return previous.map(|_| ChangeKind::Deleted),
        (EntryAction::Put(value), _) | (EntryAction::Add(value), None) => (value, new_expire_time_ms),
        (EntryAction::Add(delta), Some(previous)) => {
            (previous.value?.checked_add(delta)?, new_expire_time_ms.or(previous.expire_time_ms))
        }
    };
    Some(ChangeKind::Written(Entry {
        key: write.key.clone(),
        value: Some(value),
        revision,
        create_revision: previous.map_or(revision, |previous| previous.create_revision),
        version: previous.map_or(1, |previous| previous.version + 1),
        expire_time_ms,
    }))
}

/// Builds the violation message for an entry change that matches no write in the history. If a put or add would have
/// produced the same value, the message names that write.
fn describe_unexplained_change(writes: &[Write<'_>], previous: Option<&Entry>, change: &EntryChange) -> String {
    let value = change.entry().and_then(|entry| entry.value);
    let previous_value = previous.and_then(|previous| previous.value).unwrap_or(0);
    let has_same_number = |write: &EntryWrite| match write.action {
        EntryAction::Put(number) => value == Some(number),
        EntryAction::Add(delta) => value == Some(previous_value.saturating_add(delta)),
        EntryAction::Delete => false,
    };
    let similar = writes.iter().find(|(_, write)| write.key == change.key && has_same_number(write));
    let similar = similar.map(|(operation, _)| format!("; its number is that of {}", told(operation)));
    format!("no write explains {change}, after {}{}", format_optional_value(previous), similar.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::super::builder::{StateBuilder, add, delete, put, with_revision_condition, with_ttl};
    use super::*;
    use crate::checks::builder::{done, refused, unknown};
    use crate::history::Outcome;

    fn violations(builder: StateBuilder) -> usize {
        check(&builder.end(), 0).len()
    }

    fn nothing_deleted(revision: u64) -> Outcome {
        Outcome::Ok { revision, answer: Answer::Deleted { existed: false } }
    }

    #[test]
    fn writes_consistent_with_the_previous_change_of_their_entry_are_valid() {
        let builder = StateBuilder::begin()
            .write(with_revision_condition(0, put(1)), 2)
            .write(with_revision_condition(2, put(2)), 5)
            .write(delete(), 6);
        let builder = builder.call(delete(), nothing_deleted(7)).write(with_ttl(add(3)), 8).write(add(4), 9);
        assert_eq!(violations(builder.expire(11).write(with_revision_condition(0, add(5)), 12)), 0);
    }

    #[test]
    fn acknowledged_write_missing_from_history_is_a_violation_unless_the_room_dropped_it() {
        let lost = || StateBuilder::begin().call(put(1), done(2));
        assert_eq!(violations(lost()), 1);
        assert_eq!(violations(lost().drop_changes_up_to(2)), 0);
        assert_eq!(violations(lost().watcher(1, 3).drop_changes_up_to(2)), 1, "a watcher would have received it");
        assert_eq!(violations(lost().change(put(7), 2)), 1, "another value has its revision");
    }

    #[test]
    fn write_that_succeeds_although_its_condition_is_false_is_a_violation() {
        let written = || StateBuilder::begin().write(put(1), 1).write(put(2), 2);
        assert_eq!(violations(written().write(with_revision_condition(1, put(3)), 3)), 1);
        assert_eq!(violations(written().write(with_revision_condition(0, put(3)), 3)), 1);
        assert_eq!(
            violations(written().write(with_ttl(put(3)), 3).expire(4).write(with_revision_condition(3, put(4)), 5)),
            1
        );
    }

    #[test]
    fn wrong_sum_in_the_reply_or_in_the_entry_is_a_violation() {
        let added = || StateBuilder::begin().write(add(10), 1);
        let sum = |sum| Outcome::Ok { revision: 2, answer: Answer::Added { sum } };
        assert_eq!(violations(added().call(add(5), sum(15)).change(add(5), 2)), 0);
        assert_eq!(violations(added().call(add(5), sum(5)).change(add(5), 2)), 1);
        assert_eq!(violations(added().call(add(5), sum(5)).change(put(5), 2)), 1);
    }

    #[test]
    fn delete_that_reports_a_stored_entry_as_absent_is_a_violation() {
        assert_eq!(violations(StateBuilder::begin().write(put(1), 1).call(delete(), nothing_deleted(1))), 1);
    }

    #[test]
    fn change_from_a_refused_write_is_a_violation() {
        for outcome in [refused("NOT_YET_AVAILABLE"), Outcome::ConditionFailed { entry_revision: 0 }] {
            assert_eq!(violations(StateBuilder::begin().call(put(1), outcome.clone())), 0);
            let found = check(&StateBuilder::begin().call(put(1), outcome).change(put(1), 1).end(), 0);
            assert!(matches!(&found[..], [message] if message.contains("put entry key = 1")), "{found:?}");
        }
    }

    #[test]
    fn write_with_unknown_outcome_may_take_effect_late_but_only_once() {
        let doubtful = || StateBuilder::begin().call(add(5), unknown()).write(add(1), 1);
        assert_eq!(violations(doubtful()), 0);
        assert_eq!(violations(doubtful().change(add(5), 2)), 0);
        assert_eq!(violations(doubtful().change(add(5), 2).change(add(5), 3)), 1);
        assert_eq!(violations(doubtful().change(add(1), 2)), 1, "the acknowledged add is applied again");
    }

    #[test]
    fn write_with_unknown_outcome_cannot_explain_a_change_made_before_the_write_was_sent() {
        assert_eq!(violations(StateBuilder::begin().change(put(1), 1).write(put(2), 2).call(put(1), unknown())), 1);
    }

    #[test]
    fn deletions_without_a_known_caller_must_not_outnumber_delete_calls_with_unknown_outcome() {
        let doubtful = StateBuilder::begin().write(put(1), 1).call(delete(), unknown());
        let doubtful = doubtful.call(with_revision_condition(1, delete()), unknown());
        let twice = doubtful.change(delete(), 2).write(put(2), 3).change(delete(), 4);
        assert_eq!(violations(twice.clone()), 0);
        assert_eq!(violations(twice.write(put(3), 5).change(delete(), 6)), 1);
    }

    #[test]
    fn write_is_not_checked_against_earlier_changes_that_the_room_no_longer_retains() {
        let builder = StateBuilder::begin().write(add(1), 1).call(add(2), unknown()).change(add(2), 2);
        assert_eq!(violations(builder.write(with_revision_condition(2, add(3)), 3).drop_changes_up_to(1)), 0);
    }
}
