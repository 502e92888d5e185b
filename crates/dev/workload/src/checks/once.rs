//! Checks the invariant *one effect for each write*. A client may retry a write, by resuming its session or by reusing
//! a request id. The write must take effect only once, and the retry must get the original reply.
//!
//! Two sends with the same message id must create at most one queue item. If the second send starts after the server
//! acknowledged the first, the server must report the second send as a duplicate.

use std::collections::BTreeMap;

use super::deliveries;
use super::order::told;
use crate::history::{Answer, Call, History, Operation, Value, tokens};

pub fn check(history: &History, room: usize) -> Vec<String> {
    let mut found = messages(history, room);
    found.extend(repetitions(history, room));
    found.extend(items(history, room));
    found.extend(find_duplicate_sends_not_deduplicated(history, room));
    found.extend(typed(history, room));
    found
}

fn messages(history: &History, room: usize) -> Vec<String> {
    let mut places: BTreeMap<Value, u64> = BTreeMap::new();
    let mut found = Vec::new();
    for heard in &history.endings[room].log {
        let Some(value) = heard.value else { continue };
        if let Some(first) = places.insert(value, heard.revision) {
            found.push(format!("message {value} is in the log at revisions {first} and {}", heard.revision));
        }
    }
    found
}

fn repetitions(history: &History, room: usize) -> Vec<String> {
    let mut first: BTreeMap<Value, u64> = BTreeMap::new();
    let mut found = Vec::new();
    for operation in history.of_room(room) {
        let (Call::Post { value, again }, Some(revision)) = (&operation.call, operation.revision()) else { continue };
        if !again {
            first.insert(*value, revision);
        } else if first.get(value).is_some_and(|first| *first != revision) {
            found.push(format!("{}, and the first time it got {}", told(operation), first[value]));
        }
    }
    found
}

fn items(history: &History, room: usize) -> Vec<String> {
    let mut places: BTreeMap<Value, (u16, u64)> = BTreeMap::new();
    let mut found = Vec::new();
    let all = deliveries::all(history, room);
    let delivered = all.iter().map(|got| (got.received.value, (got.queue, got.received.delivery.item)));
    let dead = history.endings[room].dead_letters.iter().map(|letter| (letter.value, (letter.of, letter.item)));
    for (value, place) in delivered.chain(dead) {
        let Some(value) = value else { continue };
        let first = *places.entry(value).or_insert(place);
        if first != place {
            found.push(format!("{value} is item {} and item {} of its queue", first.1, place.1));
        }
    }
    found
}

/// Finds sends that were not deduplicated although an earlier send with the same message id was acknowledged. The
/// workload repeats a message id only shortly after its first use, well within the queue's deduplication window.
fn find_duplicate_sends_not_deduplicated(history: &History, room: usize) -> Vec<String> {
    let mut first: BTreeMap<Value, &Operation> = BTreeMap::new();
    let mut found = Vec::new();
    for operation in history.of_room(room) {
        let (Call::Send { values, options, .. }, Some(Answer::Sent { duplicates, .. })) =
            (&operation.call, operation.answer())
        else {
            continue;
        };
        for ((value, options), index) in values.iter().zip(options).zip(0_u32..) {
            if !options.named {
                continue;
            }
            let before = *first.entry(*value).or_insert(operation);
            if before.answered < Some(operation.invoked) && !duplicates.contains(&index) {
                found.push(format!("{value} was taken by {} and again by {}", told(before), told(operation)));
            }
        }
    }
    found
}

fn typed(history: &History, room: usize) -> Vec<String> {
    let mut found = Vec::new();
    for copy in &history.endings[room].copies {
        let mut values: Vec<Value> = tokens(&copy.text).into_iter().flatten().collect();
        values.sort_unstable();
        let twice = values.windows(2).filter(|pair| pair[0] == pair[1]);
        found.extend(twice.map(|pair| format!("{} stands twice in document {}", pair[0], copy.document)));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, delivery, done, post, push, single_item_send_call, unknown, value};
    use super::*;
    use crate::history::{DeadLetterReason, ItemOptions};

    #[test]
    fn writes_that_take_effect_once_are_valid() {
        let again = Call::Post { value: value(1, 1), again: true };
        let builder = HistoryBuilder::begin()
            .then(post(1, 1), done(1))
            .then(again, done(1))
            .send(2, 1, 1, 2)
            .receive(value(2, 1), delivery(1, 1), 2, 3)
            .receive(value(2, 1), delivery(1, 2), 2, 5)
            .then(push(3, 1), done(6))
            .log(&[(1, value(1, 1))])
            .copy("[w3-1]");
        assert_eq!(check(&builder.end(), 0), Vec::<String>::new());
    }

    #[test]
    fn write_that_takes_effect_twice_is_a_violation() {
        let twice = HistoryBuilder::begin().log(&[(1, value(1, 1)), (2, value(1, 1))]);
        assert_eq!(check(&twice.end(), 0).len(), 1);
        let again = Call::Post { value: value(1, 1), again: true };
        let other = HistoryBuilder::begin().then(post(1, 1), done(1)).then(again, done(2));
        assert_eq!(check(&other.end(), 0).len(), 1);
        let items = HistoryBuilder::begin().receive(value(2, 1), delivery(1, 1), 2, 3).receive(
            value(2, 1),
            delivery(2, 1),
            2,
            4,
        );
        assert_eq!(check(&items.end(), 0).len(), 1);
        assert_eq!(check(&HistoryBuilder::begin().copy("[w3-1][w3-1]").end(), 0).len(), 1);
    }

    #[test]
    fn two_items_for_one_message_id_are_a_violation() {
        let named = ItemOptions { named: true, ..ItemOptions::default() };
        let once = || HistoryBuilder::begin().send_with_options(named, 2, 1, 1, 1);
        assert_eq!(check(&once().duplicate(named, value(2, 1), 1, 1).end(), 0), Vec::<String>::new());
        assert_eq!(check(&once().send_with_options(named, 2, 1, 2, 2).end(), 0).len(), 1);
        // Two sends share a message id. Normally the second is a duplicate and creates no item. It may create the item
        // if the first send has an unknown outcome, as here, or if the two sends are concurrent.
        let doubtful = || {
            HistoryBuilder::begin()
                .then(single_item_send_call(named, value(2, 1)), unknown())
                .send_with_options(named, 2, 1, 1, 1)
        };
        assert_eq!(check(&doubtful().end(), 0), Vec::<String>::new());
        let both = doubtful().receive(value(2, 1), delivery(1, 1), 1, 2);
        let both = both.dead(value(2, 1), delivery(2, 1), DeadLetterReason::Rejected, 5);
        assert_eq!(check(&both.end(), 0).len(), 1, "delivered as one item and dead as another");
        let streamed = doubtful().handed(7, value(2, 1), delivery(1, 1), 1, Some(2));
        assert_eq!(check(&streamed.handed(7, value(2, 1), delivery(2, 1), 1, Some(3)).end(), 0).len(), 1);
    }
}
