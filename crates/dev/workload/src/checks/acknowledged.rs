//! Checks the invariant *acknowledged messages are in the log*. If the server acknowledged a post with some revision,
//! the room's final message log must hold that message at that revision.

use std::collections::BTreeMap;

use super::order::told;
use crate::history::{Call, History};

pub fn messages(history: &History, room: usize) -> Vec<String> {
    let log: BTreeMap<u64, _> = history.endings[room].log.iter().map(|heard| (heard.revision, heard.value)).collect();
    let mut found = Vec::new();
    for operation in history.of_room(room) {
        let (Call::Post { value, .. }, Some(revision)) = (&operation.call, operation.revision()) else { continue };
        match log.get(&revision) {
            Some(Some(there)) if there == value => {}
            Some(other) => found.push(format!("{}, where the log has {}", told(operation), super::named(*other))),
            None => found.push(format!("{}, and the log has nothing there", told(operation))),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, done, post, unknown, value};
    use super::*;

    #[test]
    fn missing_message_is_a_violation_unless_the_outcome_of_its_post_was_unknown() {
        let builder = || HistoryBuilder::begin().then(post(1, 1), done(5)).then(post(1, 2), unknown());
        assert!(messages(&builder().log(&[(5, value(1, 1))]).end(), 0).is_empty());
        assert!(messages(&builder().log(&[(5, value(1, 1)), (7, value(1, 2))]).end(), 0).is_empty());
        assert_eq!(messages(&builder().log(&[]).end(), 0).len(), 1);
    }

    #[test]
    fn different_message_at_the_acknowledged_revision_is_a_violation() {
        let builder = HistoryBuilder::begin().then(post(1, 1), done(5)).log(&[(5, value(2, 1)), (6, value(1, 1))]);
        assert_eq!(messages(&builder.end(), 0).len(), 1);
    }
}
