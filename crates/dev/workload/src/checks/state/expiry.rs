//! Checks the invariant *an expired entry is gone for all readers at once*.
//!
//! An expired entry stays in storage for a while, but counts as absent. Once a read or a write's condition has found it
//! absent, no later read or condition may see it. The entry's next recorded change must then be its expiry, not a
//! renewal. That expiry must not come before the entry's expiry time on the shard's clock. From that time on, no change
//! may replace or delete the entry.

use std::collections::BTreeMap;

use super::bounds::RevisionBounds;
use super::conditions::FailedCondition;
use super::format_optional_value;
use super::reads::Read;
use super::timeline::Timeline;
use crate::checks::order::told;
use crate::history::{ChangeKind, Entry, EntryChange, History};

/// The first reply that showed that a stored entry had expired.
struct FirstExpiryObservation<'a> {
    entry: &'a Entry,
    answered: u64,
    /// Description of the operation that got this reply: a read, or a write whose condition failed.
    reader: String,
}

pub fn check(history: &History, room: usize) -> Vec<String> {
    let timeline = Timeline::of(history, room);
    let reads = Read::all(history, room);
    let absences = first_observation_of_each_expiry(history, room, &timeline, &reads);
    let mut found: Vec<String> =
        timeline.changes.values().filter_map(|change| check_entry_expired_on_time(&timeline, change)).collect();
    for FirstExpiryObservation { entry, reader, .. } in absences.values() {
        if let Some(next) = timeline.next_change(&entry.key, entry.revision)
            && next.kind != ChangeKind::Expired
            && timeline.is_complete(entry.revision, next.revision)
        {
            found.push(format!("{reader}, so {entry} had expired, but its next change is {next}"));
        }
    }
    let absence_before = |entry_revision: u64, invoked: u64| {
        let absence = absences.get(&entry_revision).filter(|absence| absence.answered < invoked)?;
        Some(format!("although {} had expired before: {}", absence.entry, absence.reader))
    };
    for read in &reads {
        let absent = read.entries.iter().filter_map(|entry| absence_before(entry.revision, read.invoked));
        found.extend(absent.map(|absence| format!("{read} and sees the entry, {absence}")));
    }
    for FailedCondition { operation, entry_revision, .. } in FailedCondition::all(history, room) {
        let absent = absence_before(entry_revision, operation.invoked);
        found.extend(absent.map(|absence| format!("{}, {absence}", told(operation))));
    }
    found
}

/// For each entry with a time to live, returns the first reply that showed the entry to have expired. The map is keyed
/// by the entry's revision.
fn first_observation_of_each_expiry<'a>(
    history: &'a History,
    room: usize,
    timeline: &Timeline<'a>,
    reads: &[Read<'a>],
) -> BTreeMap<u64, FirstExpiryObservation<'a>> {
    let mut all = Vec::new();
    for read in reads {
        for (returned, stored) in read.returned_and_stored_entries(timeline) {
            if let (None, Some(entry)) = (returned, stored) {
                all.push(FirstExpiryObservation { entry, answered: read.answered, reader: read.to_string() });
            }
        }
    }
    let bounds = RevisionBounds::of(history, room);
    for failure in FailedCondition::all(history, room) {
        if let (Some(entry), Some(answered)) =
            (failure.entry_that_must_have_expired(timeline, &bounds), failure.operation.answered)
        {
            all.push(FirstExpiryObservation { entry, answered, reader: told(failure.operation) });
        }
    }
    all.sort_by_key(|absence| absence.answered);
    let mut first = BTreeMap::new();
    for absence in all.into_iter().filter(|absence| absence.entry.expire_time_ms.is_some()) {
        first.entry(absence.entry.revision).or_insert(absence);
    }
    first
}

/// Checks that a change is an expiry if and only if the previously stored entry had reached its expiry time.
fn check_entry_expired_on_time(timeline: &Timeline<'_>, change: &EntryChange) -> Option<String> {
    let previous = timeline.entry_before_change(change).ok()?;
    let was_over = previous.and_then(|entry| entry.expire_time_ms).is_some_and(|time_ms| time_ms <= change.time_ms);
    (was_over != (change.kind == ChangeKind::Expired))
        .then(|| format!("{change} follows {}", format_optional_value(previous)))
}

#[cfg(test)]
mod tests {
    use super::super::builder::{StateBuilder, TTL_MS, delete, put, with_revision_condition, with_ttl};
    use super::*;

    fn violations(builder: StateBuilder) -> usize {
        check(&builder.end(), 0).len()
    }

    fn locked() -> StateBuilder {
        StateBuilder::begin().write(with_ttl(put(1)), 1)
    }

    fn renewal() -> crate::history::EntryWrite {
        with_revision_condition(1, with_ttl(put(2)))
    }

    #[test]
    fn reading_an_expired_but_not_yet_removed_entry_as_absent_is_not_a_violation() {
        let absent = locked().get(1, Some(1)).get(1, None).fail(renewal(), 0).list("", 1, None);
        assert_eq!(violations(absent.expire(2).write(with_revision_condition(0, put(3)), 3).get(3, Some(3))), 0);
    }

    #[test]
    fn renewing_an_entry_before_any_read_finds_it_expired_is_valid() {
        assert_eq!(violations(locked().get(1, Some(1)).write(renewal(), 2).get(2, Some(2))), 0);
    }

    #[test]
    fn entry_that_reappears_after_a_read_found_it_expired_is_a_violation() {
        assert_eq!(violations(locked().get(1, None).get(1, Some(1))), 1);
        assert_eq!(violations(locked().list("", 1, None).fail(with_revision_condition(0, put(2)), 1)), 1);
    }

    #[test]
    fn read_may_see_an_entry_while_a_concurrent_read_first_finds_it_expired() {
        let mut history = locked().get(1, None).get(1, Some(1)).end();
        history.operations[2].invoked = history.operations[1].invoked;
        assert_eq!(check(&history, 0), Vec::<String>::new());
    }

    #[test]
    fn entry_that_reappears_after_a_condition_or_a_snapshot_found_it_expired_is_a_violation() {
        assert_eq!(violations(locked().fail(renewal(), 0).get(1, Some(1))), 1);
        let mut history = locked().get(1, Some(1)).watcher(1, 1).end();
        assert_eq!(check(&history, 0), Vec::<String>::new());
        history.watches[0].spans[0].snapshot.clear();
        assert_eq!(check(&history, 0).len(), 1);
    }

    #[test]
    fn renewing_or_deleting_an_entry_that_was_already_seen_as_absent_is_a_violation() {
        assert_eq!(violations(locked().get(1, None).write(renewal(), 2)), 1);
        assert_eq!(violations(locked().fail(with_revision_condition(1, put(3)), 0).write(renewal(), 2)), 1);
        assert_eq!(violations(locked().get(1, None).write(delete(), 2)), 1);
    }

    #[test]
    fn missing_expiry_change_is_valid_if_the_room_may_have_dropped_it_from_its_history() {
        let builder = StateBuilder::begin().write(with_ttl(put(1)), 2).get(2, None).expire(3).write(put(2), 4);
        assert_eq!(violations(builder.watcher(1, 2).drop_changes_up_to(3)), 0);
    }

    #[test]
    fn entry_that_expires_before_its_expiry_time_or_is_renewed_after_it_is_a_violation() {
        let with_last_change_at = |builder: StateBuilder, time_ms| {
            let mut history = builder.end();
            history.endings[0].entry_changes.changes[1].time_ms = time_ms;
            check(&history, 0).len()
        };
        assert_eq!(with_last_change_at(locked().expire(2), TTL_MS), 0);
        assert_eq!(with_last_change_at(locked().expire(2), TTL_MS - 1), 1);
        assert_eq!(with_last_change_at(locked().write(renewal(), 2), TTL_MS - 1), 0);
        assert_eq!(with_last_change_at(locked().write(renewal(), 2), TTL_MS), 1);
        assert_eq!(violations(StateBuilder::begin().write(put(1), 1).expire(2)), 1, "it has no time to live");
    }
}
