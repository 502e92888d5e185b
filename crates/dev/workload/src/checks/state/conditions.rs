//! Checks the invariant *a condition fails only if it does not hold*: the room may reject a conditional write only if
//! its condition is false.
//!
//! The error of a failed condition reports the entry's revision, or that the entry was absent. The error does not say
//! at which room revision the condition was checked. This check therefore accepts the error if its report matches the
//! entry at any revision that the room could have had during the call.

use super::bounds::RevisionBounds;
use super::timeline::Timeline;
use crate::checks::order::told;
use crate::history::{Call, Entry, EntryWrite, History, Operation, Outcome};

pub fn check(history: &History, room: usize) -> Vec<String> {
    let (timeline, bounds) = (Timeline::of(history, room), RevisionBounds::of(history, room));
    let check_one = |failure: FailedCondition<'_>| {
        let reason = failure.contradiction(&timeline, &bounds)?;
        let (lowest, highest) = bounds.during(failure.operation);
        Some(format!("{} between revisions {lowest} and {highest}, although {reason}", told(failure.operation)))
    };
    FailedCondition::all(history, room).filter_map(check_one).collect()
}

pub(super) struct FailedCondition<'a> {
    pub operation: &'a Operation,
    write: &'a EntryWrite,
    /// The revision of the entry according to the error; 0 if the entry was absent.
    pub entry_revision: u64,
}

impl<'a> FailedCondition<'a> {
    pub fn all(history: &'a History, room: usize) -> impl Iterator<Item = FailedCondition<'a>> {
        history.of_room(room).filter_map(|operation| match (&operation.call, &operation.outcome) {
            (Call::WriteEntry(write), Outcome::ConditionFailed { entry_revision }) => {
                Some(FailedCondition { operation, write, entry_revision: *entry_revision })
            }
            _ => None,
        })
    }

    /// Checks whether the room was right to report that the write's condition failed. If not, describes the fact that
    /// contradicts the room's error.
    fn contradiction(&self, timeline: &Timeline<'_>, bounds: &RevisionBounds) -> Option<String> {
        let (key, named) = (&self.write.key, self.entry_revision);
        if self.write.if_revision.is_none_or(|revision| revision == named) {
            return Some("the write is allowed in that case".to_owned());
        }
        if named == 0 {
            let entry = self.entry_that_must_have_expired(timeline, bounds)?;
            return entry.expire_time_ms.is_none().then(|| format!("the room has {entry}"));
        }
        let (lowest, highest) = bounds.during(self.operation);
        let is_written = match timeline.changes.get(&named) {
            Some(change) => change.key == *key && change.entry().is_some(),
            None => !timeline.is_complete(named - 1, named),
        };
        if !is_written || named > highest {
            return Some("no write of the entry had that revision then".to_owned());
        }
        let replaced_by = timeline.next_change(key, named).filter(|change| change.revision <= lowest)?;
        Some(format!("{replaced_by} came before"))
    }

    /// If the write's condition failed because the entry was absent, returns the stored entry whose expiry is the only
    /// explanation.
    ///
    /// The error may report an absent entry although the history shows an entry under that key during the whole call.
    /// That entry must then have expired. If the key was overwritten during the call, only the last entry can have
    /// expired. An expiry of an earlier entry would appear in the history, because the write that replaced the entry
    /// would have recorded it.
    pub fn entry_that_must_have_expired<'t>(
        &self,
        timeline: &Timeline<'t>,
        bounds: &RevisionBounds,
    ) -> Option<&'t Entry> {
        let (key, (lowest, highest)) = (&self.write.key, bounds.during(self.operation));
        if self.entry_revision != 0 || !timeline.is_complete(lowest, highest) {
            return None;
        }
        let mut stored = timeline.stored_at(key, lowest).ok()??;
        let mut after = lowest;
        while let Some(change) = timeline.next_change(key, after).filter(|change| change.revision <= highest) {
            (stored, after) = (change.entry()?, change.revision);
        }
        Some(stored)
    }
}

#[cfg(test)]
mod tests {
    use super::super::builder::{StateBuilder, delete, put, with_revision_condition, with_ttl};
    use super::*;

    fn violations(builder: StateBuilder) -> usize {
        check(&builder.end(), 0).len()
    }

    fn written() -> StateBuilder {
        StateBuilder::begin().write(put(1), 2).write(put(2), 4)
    }

    #[test]
    fn condition_failure_that_reports_the_entrys_current_revision_is_not_a_violation() {
        assert_eq!(
            violations(
                written()
                    .fail(with_revision_condition(2, put(3)), 4)
                    .fail(with_revision_condition(0, put(4)), 4)
                    .write(put(5), 5)
            ),
            0
        );
        assert_eq!(violations(written().write(delete(), 5).fail(with_revision_condition(4, put(3)), 0)), 0);
    }

    #[test]
    fn condition_failure_is_a_violation_if_the_condition_held_or_the_write_had_none() {
        assert_eq!(violations(written().fail(with_revision_condition(4, put(3)), 4)), 1);
        assert_eq!(violations(written().fail(put(3), 4)), 1);
    }

    #[test]
    fn condition_error_that_reports_a_wrong_current_revision_of_the_entry_is_a_violation() {
        for named in [2, 3, 5] {
            assert_eq!(
                violations(written().fail(with_revision_condition(4, put(3)), named).write(put(5), 5)),
                1,
                "{named}"
            );
        }
    }

    #[test]
    fn failed_condition_that_reports_a_revision_not_seen_in_any_earlier_reply_is_valid() {
        assert_eq!(
            violations(written().change(put(7), 5).fail(with_revision_condition(4, put(3)), 5).get(5, Some(5))),
            0
        );
        assert_eq!(
            violations(written().change(delete(), 5).fail(with_revision_condition(4, put(3)), 0).write(put(5), 6)),
            0
        );
    }

    #[test]
    fn condition_that_finds_a_written_entry_absent_is_a_violation_unless_the_entry_has_a_ttl() {
        assert_eq!(violations(written().fail(with_revision_condition(4, put(3)), 0).get(4, Some(4))), 1);
        assert_eq!(
            violations(written().write(with_ttl(put(3)), 5).fail(with_revision_condition(5, put(4)), 0).get(5, None)),
            0
        );
    }

    #[test]
    fn failed_condition_is_not_checked_where_the_change_history_was_trimmed() {
        let builder = written()
            .fail(with_revision_condition(2, put(3)), 4)
            .write(delete(), 5)
            .fail(with_revision_condition(4, put(4)), 0);
        assert_eq!(violations(builder.write(put(5), 6).drop_changes_up_to(5)), 0);
    }
}
