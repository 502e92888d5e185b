//! Checks the order of operations by the room revision that each reply carries. One pass over the operations is enough.
//!
//! *Revisions agree with real time*: if operation B starts after A was answered, B's revision is higher than A's. If B
//! changed nothing, its revision may also equal A's. This rule catches:
//!
//! - acknowledged writes that were lost
//! - writes applied twice in diverging histories
//! - reads served by a deposed leader
//!
//! *One revision for each change*: no two changes share a revision.

use std::collections::BTreeMap;

use crate::history::{Answer, Call, History, Operation, Outcome};

pub fn check_real_time_order(history: &History, room: usize) -> Vec<String> {
    let operations: Vec<&Operation> = history.of_room(room).collect();
    let mut answers: Vec<(u64, u64, &Operation)> = operations
        .iter()
        .filter_map(|operation| Some((operation.answered?, operation.revision()?, *operation)))
        .collect();
    answers.sort_by_key(|(answered, ..)| *answered);
    let mut answers = answers.into_iter().peekable();
    let mut newest: Option<(u64, &Operation)> = None;
    let mut found = Vec::new();
    for operation in operations {
        while let Some((_, revision, answer)) = answers.next_if(|(answered, ..)| *answered < operation.invoked) {
            if newest.is_none_or(|(known, _)| revision > known) {
                newest = Some((revision, answer));
            }
        }
        let (Some(revision), Some((floor, answer))) = (operation.revision(), newest) else { continue };
        // A retried post is exempt from this check, because its reply repeats the revision of the first attempt, which
        // may be old.
        let is_repetition = matches!(operation.call, Call::Post { again: true, .. });
        let agrees = if operation.has_certainly_created_a_revision() { revision > floor } else { revision >= floor };
        if !agrees && !is_repetition {
            found.push(format!("{} although {} was answered before", told(operation), told(answer)));
        }
    }
    found
}

pub fn unique(history: &History, room: usize) -> Vec<String> {
    let mut known: BTreeMap<u64, String> = BTreeMap::new();
    let mut found = Vec::new();
    let mut note = |revision: u64, what: String| {
        if let Some(other) = known.get(&revision) {
            found.push(format!("revision {revision} is that of {other} and of {what}"));
        } else {
            known.insert(revision, what);
        }
    };
    let mut posted = Vec::new();
    for operation in history.of_room(room).filter(|operation| operation.has_certainly_created_a_revision()) {
        posted.extend_from_slice(operation.values());
        note(operation.revision().unwrap_or_default(), told(operation));
    }
    posted.sort_unstable();
    // A post whose reply was lost has no recorded revision. Take the revision of such a post from the room's final
    // message log.
    for heard in &history.endings[room].log {
        if heard.value.is_none_or(|value| posted.binary_search(&value).is_err()) {
            note(heard.revision, format!("the message {}", super::named(heard.value)));
        }
    }
    found
}

/// Describes an operation for a violation message.
pub fn told(operation: &Operation) -> String {
    let subject: String = match &operation.call {
        Call::WriteEntry(write) => format!(" {write}"),
        Call::GetEntry { key } => format!(" {key}"),
        Call::ListEntries { prefix } => format!(" under {prefix:?}"),
        _ => operation.values().iter().map(|value| format!(" {value}")).collect(),
    };
    let outcome = match &operation.outcome {
        Outcome::Ok { revision, answer: Answer::Added { sum } } => format!("got revision {revision} and sum {sum}"),
        Outcome::Ok { revision, answer: Answer::Deleted { existed: false } } => {
            format!("found no entry at revision {revision}")
        }
        Outcome::Ok { revision, .. } => format!("got revision {revision}"),
        Outcome::Refused { reason } => format!("was refused with {reason}"),
        Outcome::ConditionFailed { entry_revision: 0 } => "failed because the entry was absent".to_owned(),
        Outcome::ConditionFailed { entry_revision } => {
            format!("failed because the entry had revision {entry_revision}")
        }
        Outcome::Unknown { why } => format!("is unknown ({why})"),
    };
    let answered = operation.answered.map_or_else(|| "never".to_owned(), |at| format!("{:.3} s", at as f64 / 1e6));
    let (kind, actor, invoked) = (operation.call.kind(), operation.actor, operation.invoked as f64 / 1e6);
    format!("{kind}{subject} of actor {actor} ({invoked:.3} s to {answered}) {outcome}")
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, done, post, unknown, value};
    use super::*;

    #[test]
    fn write_started_after_another_was_acknowledged_must_get_a_higher_revision() {
        let good =
            HistoryBuilder::begin().then(post(1, 1), done(5)).then(Call::GetRoom, done(5)).then(post(2, 1), done(6));
        assert!(check_real_time_order(&good.end(), 0).is_empty());
        let lost = HistoryBuilder::begin().then(post(1, 1), done(5)).then(post(2, 1), done(5));
        assert_eq!(check_real_time_order(&lost.end(), 0).len(), 1);
    }

    #[test]
    fn stale_read_from_a_deposed_leader_is_a_violation() {
        let stale = HistoryBuilder::begin().then(post(1, 1), done(5)).then(Call::GetRoom, done(4));
        assert_eq!(check_real_time_order(&stale.end(), 0).len(), 1);
        // A read that is concurrent with the write may miss it.
        let beside = HistoryBuilder::begin().during(10, 20, None, post(1, 1), done(5)).during(
            15,
            30,
            None,
            Call::GetRoom,
            done(4),
        );
        assert!(check_real_time_order(&beside.end(), 0).is_empty());
    }

    #[test]
    fn retried_post_may_return_its_original_revision() {
        let again = Call::Post { value: value(1, 1), again: true };
        let builder = HistoryBuilder::begin().then(post(1, 1), done(5)).then(post(2, 1), done(6)).then(again, done(5));
        assert!(check_real_time_order(&builder.end(), 0).is_empty());
    }

    #[test]
    fn two_changes_with_the_same_revision_are_a_violation() {
        let good =
            HistoryBuilder::begin().during(1, 9, None, post(1, 1), done(5)).during(2, 8, None, post(2, 1), done(6));
        assert!(unique(&good.log(&[(5, value(1, 1)), (6, value(2, 1))]).end(), 0).is_empty());
        let bad =
            HistoryBuilder::begin().during(1, 9, None, post(1, 1), done(5)).during(2, 8, None, post(2, 1), done(5));
        assert_eq!(unique(&bad.end(), 0).len(), 1);
        let overwritten = HistoryBuilder::begin().send(1, 1, 1, 5).then(post(2, 1), unknown()).log(&[(5, value(2, 1))]);
        assert_eq!(unique(&overwritten.end(), 0).len(), 1);
    }
}
