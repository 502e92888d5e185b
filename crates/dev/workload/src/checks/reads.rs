//! Checks the invariant *strong reads are complete*. A document read must contain every acknowledged update up to the
//! read's revision, and no update with a higher revision. A queue's reported size must lie between a lower and an upper
//! bound computed from the history.
//!
//! The exact queue size cannot be computed from the history. Sends and acks with unknown outcomes may or may not have
//! taken effect, and items may have been dead-lettered at any time.

use std::collections::BTreeSet;

use super::order::told;
use crate::history::{AckResult, Answer, Call, History, Operation, Value, Values};

pub fn check(history: &History, room: usize) -> Vec<String> {
    let operations: Vec<&Operation> = history.of_room(room).collect();
    let pushes: Vec<Push> = operations.iter().filter_map(|operation| push(operation)).collect();
    let on_queues: Vec<&Operation> =
        operations.iter().copied().filter(|operation| changes_queue_size(operation)).collect();
    let dead_letters = &history.endings[room].dead_letters;
    let mut found = Vec::new();
    for operation in operations {
        match (&operation.call, operation.answer()) {
            (Call::DescribeDocument { document }, Some(Answer::Holds { values })) => {
                found.extend(check_document_read(
                    operation,
                    values,
                    pushes.iter().filter(|push| push.document == *document),
                ));
            }
            (Call::GetQueue { queue }, Some(Answer::Counted { size })) => {
                let dead = dead_letters.iter().filter(|letter| letter.of == *queue).map(|letter| letter.item);
                let (least, most) = queue_size_bounds_during_read(&on_queues, operation, *queue, dead.collect());
                if !(least..=most).contains(&(*size as i64)) {
                    found.push(format!("{}: size {size}, possible are {least} to {most}", told(operation)));
                }
            }
            _ => {}
        }
    }
    found
}

/// A document update that the server acknowledged.
struct Push {
    document: u16,
    revision: u64,
    value: Value,
}

fn push(operation: &Operation) -> Option<Push> {
    match operation.call {
        Call::Push { document, value } => Some(Push { document, revision: operation.revision()?, value }),
        _ => None,
    }
}

fn changes_queue_size(operation: &Operation) -> bool {
    matches!(operation.call, Call::Send { .. } | Call::Ack { .. } | Call::Nack { reject: true, .. })
}

fn check_document_read<'a>(read: &Operation, values: &Values, pushes: impl Iterator<Item = &'a Push>) -> Vec<String> {
    let revision = read.revision().unwrap_or_default();
    let wrong = pushes.filter(|push| (push.revision <= revision) != values.contains(push.value));
    let told_wrong = |push: &Push| {
        let what = if push.revision <= revision { "lacks" } else { "already holds" };
        format!("{} and {what} {}, which was acknowledged at revision {}", told(read), push.value, push.revision)
    };
    wrong.map(told_wrong).collect()
}

/// Returns the minimum and maximum size that the queue can have had during `read`. `dead` holds the items that were
/// dead-lettered at some time.
fn queue_size_bounds_during_read(
    on_queues: &[&Operation],
    read: &Operation,
    queue: u16,
    dead: BTreeSet<u64>,
) -> (i64, i64) {
    let (asked, answered) = (read.invoked, read.answered.unwrap_or(u64::MAX));
    let before = |operation: &Operation| operation.answered.is_some_and(|at| at < asked);
    let until = |operation: &Operation| operation.invoked < answered;
    let (mut sent_least, mut sent_most) = (0, 0);
    let (mut gone_least, mut gone_most) = (BTreeSet::new(), dead);
    for operation in on_queues {
        match (&operation.call, operation.answer()) {
            (Call::Send { queue: of, values, .. }, answer) if *of == queue => {
                let left_out = match answer {
                    Some(Answer::Sent { duplicates, .. }) => duplicates.len(),
                    _ => 0,
                };
                let count = values.len().saturating_sub(left_out) as i64;
                let may_have_happened = answer.is_some() || operation.is_unknown();
                sent_most += if may_have_happened && until(operation) { count } else { 0 };
                sent_least += if answer.is_some() && before(operation) { count } else { 0 };
            }
            // A nack with `reject` dead-letters the item, which shrinks the queue just as an ack does.
            (
                Call::Ack { queue: of, deliveries } | Call::Nack { queue: of, deliveries, .. },
                Some(Answer::Acked { results }),
            ) if *of == queue => {
                for (delivery, result) in deliveries.iter().zip(results) {
                    let is_gone = [AckResult::Acked, AckResult::AlreadyAcked].contains(result);
                    if is_gone && until(operation) {
                        gone_most.insert(delivery.item);
                    }
                    if is_gone && before(operation) {
                        gone_least.insert(delivery.item);
                    }
                }
            }
            (Call::Ack { queue: of, deliveries } | Call::Nack { queue: of, deliveries, .. }, None)
                if *of == queue && operation.is_unknown() && until(operation) =>
            {
                gone_most.extend(deliveries.iter().map(|delivery| delivery.item));
            }
            _ => {}
        }
    }
    (sent_least - gone_most.len() as i64, sent_most - gone_least.len() as i64)
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, delivery, done, push, unknown, value};
    use super::*;
    use crate::history::{DeadLetterReason, ItemOptions, Outcome};

    #[test]
    fn document_read_must_contain_exactly_the_updates_up_to_its_revision() {
        let builder =
            || HistoryBuilder::begin().then(push(1, 1), done(1)).then(push(1, 2), unknown()).then(push(2, 1), done(3));
        assert!(check(&builder().describe("[w1-1][w2-1]", 3).end(), 0).is_empty());
        assert!(check(&builder().describe("[w1-2][w1-1][w2-1]", 3).end(), 0).is_empty());
        assert_eq!(check(&builder().describe("[w1-1]", 3).end(), 0).len(), 1, "one is missing");
        assert_eq!(check(&builder().describe("[w1-1][w2-1]", 2).end(), 0).len(), 1, "one is there too early");
    }

    fn size(builder: HistoryBuilder, size: u64) -> Vec<String> {
        let counted = Outcome::Ok { revision: 99, answer: Answer::Counted { size } };
        check(&builder.then(Call::GetQueue { queue: 0 }, counted).end(), 0)
    }

    #[test]
    fn queue_size_outside_the_possible_range_is_a_violation() {
        let builder = || {
            let sent =
                HistoryBuilder::begin().send(1, 1, 1, 1).send(1, 2, 2, 2).receive(value(1, 1), delivery(1, 1), 1, 3);
            sent.ack(delivery(1, 1), AckResult::Acked, 4)
        };
        assert!(size(builder(), 1).is_empty());
        assert_eq!(size(builder(), 0).len(), 1);
        assert_eq!(size(builder(), 2).len(), 1);
        let doubtful = || builder().ack_with_unknown_outcome(delivery(2, 1));
        assert!(size(doubtful(), 1).is_empty());
        assert!(size(doubtful(), 0).is_empty());
    }

    #[test]
    fn queue_size_excludes_duplicates_and_dead_letters() {
        let named = ItemOptions { named: true, ..ItemOptions::default() };
        let sent = || {
            HistoryBuilder::begin()
                .send_with_options(named, 1, 1, 1, 1)
                .duplicate(named, value(1, 1), 1, 1)
                .send(1, 2, 2, 2)
        };
        assert!(size(sent(), 2).is_empty());
        assert_eq!(size(sent(), 3).len(), 1);
        let dead = || sent().dead(value(1, 1), delivery(1, 2), DeadLetterReason::TooManyAttempts, 9);
        assert!(size(dead(), 2).is_empty());
        assert!(size(dead(), 1).is_empty());
        assert_eq!(size(dead(), 0).len(), 1);
        let rejected = || sent().receive(value(1, 1), delivery(1, 1), 1, 3).reject(delivery(1, 1), 4);
        assert!(size(rejected(), 1).is_empty());
        assert_eq!(size(rejected(), 2).len(), 1);
    }
}
