//! Checks that each dead letter (an item that was moved to a dead-letter queue) has a correct delivery history.
//!
//! - The item was sent to the queue that the dead letter names as its source, and had the item number that the dead
//!   letter states.
//! - The item was rejected by a consumer, or delivered at least `max_attempts` times.
//! - The item was delivered at most `max_attempts` × `DELIVERIES_PER_ATTEMPT` times.
//! - No consumer acked the item.
//! - The item was dead-lettered only once, and its original queue did not deliver it afterwards.

use std::collections::{BTreeMap, BTreeSet};

use super::deliveries::{self, Kind, ObservedDelivery, Settlement};
use super::order::told;
use crate::history::{AckResult, Answer, Call, DeadLetter, DeadLetterReason, Failure, History, Value, numbered};

/// Maximum number of deliveries that can together count as one attempt towards `max_attempts`. When a consumer crashes
/// while it holds several items, the queue cannot tell which item caused the crash. Of an item's deliveries that end in
/// such a crash, the queue therefore counts only every ninth.
const DELIVERIES_PER_ATTEMPT: u32 = 9;

pub fn check(history: &History, room: usize) -> Vec<String> {
    let letters = &history.endings[room].dead_letters;
    let (all, settlements) = (deliveries::all(history, room), deliveries::settlements(history, room));
    let numbers = numbers(history, room, &all);
    let mut found = check_delivery_limit(history, &all);
    let mut known = BTreeSet::new();
    for letter in letters {
        let complain = |what: String| format!("dead letter {} of {}: {what}", letter.item, letter.queue);
        if !known.insert((letter.of, letter.item)) {
            found.push(complain("it is there twice".to_owned()));
        }
        let got = all.iter().filter(|got| got.queue == letter.of && got.received.delivery.item == letter.item);
        let said = settlements.iter().filter(|said| said.queue == letter.of && said.delivery.item == letter.item);
        let (got, said): (Vec<&ObservedDelivery<'_>>, Vec<&Settlement<'_>>) = (got.collect(), said.collect());
        found.extend(
            [
                check_source_queue_and_item_number(history, letter, &numbers),
                reason(history, letter, &said),
                check_not_acked_or_redelivered(letter, &got, &said),
                check_listed_failed_deliveries(letter, &said),
            ]
            .concat()
            .into_iter()
            .map(complain),
        );
    }
    found
}

/// Maps each test value to the item number that the queue assigned to it. The numbers come from send replies and from
/// deliveries.
fn numbers(history: &History, room: usize, all: &[ObservedDelivery<'_>]) -> BTreeMap<Value, u64> {
    let mut numbers = BTreeMap::new();
    for operation in history.of_room(room) {
        if let (Call::Send { values, .. }, Some(Answer::Sent { first_item, duplicates })) =
            (&operation.call, operation.answer())
        {
            numbers.extend(numbered(values, *first_item, duplicates));
        }
    }
    numbers.extend(all.iter().filter_map(|got| Some((got.received.value?, got.received.delivery.item))));
    numbers
}

fn max_attempts_of_queue(history: &History, queue: u16) -> Option<u32> {
    history.queues.get(usize::from(queue)).map(|rules| rules.max_attempts).filter(|most| *most > 0)
}

/// Returns how often an item of the queue may be delivered, or `None` if the queue has no limit.
fn max_deliveries_per_item(history: &History, queue: u16) -> Option<u32> {
    max_attempts_of_queue(history, queue).map(|most| most.saturating_mul(DELIVERIES_PER_ATTEMPT))
}

fn check_delivery_limit(history: &History, all: &[ObservedDelivery<'_>]) -> Vec<String> {
    let too_often = |got: &&ObservedDelivery<'_>| {
        max_deliveries_per_item(history, got.queue).is_some_and(|most| got.attempt() > most)
    };
    let told = |got: &ObservedDelivery<'_>| {
        format!("item {}: attempt {} by {}", got.received.delivery.item, got.attempt(), got.told())
    };
    all.iter().filter(too_often).map(told).collect()
}

/// Checks that the dead letter correctly records its original queue and its item number in that queue.
fn check_source_queue_and_item_number(
    history: &History,
    letter: &DeadLetter,
    numbers: &BTreeMap<Value, u64>,
) -> Vec<String> {
    let mut found = Vec::new();
    if history.queues.get(usize::from(letter.of)).is_none_or(|rules| rules.name != letter.queue) {
        found.push(format!("found among those of queue {}", letter.of));
    }
    let number = letter.value.and_then(|value| numbers.get(&value));
    if let Some(number) = number.filter(|number| **number != letter.item) {
        found.push(format!("{} was item {number}", super::named(letter.value)));
    }
    found
}

/// Checks that the history justifies the reason given for dead-lettering the item.
fn reason(history: &History, letter: &DeadLetter, said: &[&Settlement<'_>]) -> Vec<String> {
    let (reason, attempts) = (letter.reason, letter.attempts);
    let most = max_attempts_of_queue(history, letter.of);
    let is_right = match reason {
        DeadLetterReason::TooManyAttempts => most.is_some_and(|most| attempts >= most),
        DeadLetterReason::Rejected => said
            .iter()
            .any(|said| said.kind == Kind::Reject && said.may_have_taken_effect() && said.delivery.attempt == attempts),
        DeadLetterReason::Unspecified => false,
    };
    let mut found = Vec::new();
    if !is_right {
        found.push(format!("{reason:?} after {attempts} deliveries, of which nobody knows"));
    }
    if max_deliveries_per_item(history, letter.of).is_some_and(|most| attempts > most) {
        found.push(format!("{attempts} deliveries"));
    }
    found
}

/// Checks that the item was never acknowledged, and not delivered after it became a dead letter.
fn check_not_acked_or_redelivered(
    letter: &DeadLetter,
    got: &[&ObservedDelivery<'_>],
    said: &[&Settlement<'_>],
) -> Vec<String> {
    let mut found = Vec::new();
    let acked = said.iter().filter(|said| {
        said.kind == Kind::Ack && [Some(AckResult::Acked), Some(AckResult::AlreadyAcked)].contains(&said.result)
    });
    found.extend(acked.map(|ack| format!("dead although {}", told(ack.operation))));
    let (died, attempts) = (letter.revision, letter.attempts);
    let later = got.iter().filter(|got| got.attempt() > attempts || got.revision >= Some(died));
    found.extend(later.map(|got| format!("dead at revision {died} and delivered by {}", got.told())));
    found
}

/// Checks the dead letter's list of failed deliveries, which must include the consumers' nacks and rejections.
fn check_listed_failed_deliveries(letter: &DeadLetter, said: &[&Settlement<'_>]) -> Vec<String> {
    let mut found = Vec::new();
    if letter.failures.is_empty() || !letter.failures.is_sorted_by(|(earlier, _), (later, _)| earlier < later) {
        found.push(format!("it tells of {:?}", letter.failures));
    }
    for said in said.iter().filter(|said| said.is_nack_or_reject() && said.counted()) {
        let kind = if said.kind == Kind::Reject { Failure::Rejected } else { Failure::Nacked };
        let attempt = said.delivery.attempt;
        let told_of = letter.failures.iter().find(|(of, _)| *of == attempt);
        // A dead letter lists only its most recent failures, so skip attempts that are older than the first listed one.
        let is_kept = letter.failures.first().is_some_and(|(oldest, _)| *oldest <= attempt);
        if is_kept && told_of != Some(&(attempt, kind)) {
            found.push(format!("it tells of {told_of:?}, and {}", told(said.operation)));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, MAX_ATTEMPTS, delivery, unknown, value};
    use super::*;

    fn delivered(attempts: u32) -> HistoryBuilder {
        let sent = HistoryBuilder::begin().send(1, 1, 1, 1);
        (1..=attempts).fold(sent, |builder, attempt| {
            builder.receive(value(1, 1), delivery(1, attempt), 1, u64::from(attempt) * 2).wait_ms(5_100)
        })
    }

    fn dead(builder: HistoryBuilder, attempts: u32, reason: DeadLetterReason) -> Vec<String> {
        check(&builder.dead(value(1, 1), delivery(1, attempts), reason, 9).end(), 0)
    }

    /// Builds a valid history in which an item is dead-lettered after two expired leases. Applies `change` to the dead
    /// letter, and returns the number of violations.
    fn count_violations_after_changing_dead_letter(change: impl FnOnce(&mut DeadLetter)) -> usize {
        let mut history = delivered(2).dead(value(1, 1), delivery(1, 2), DeadLetterReason::TooManyAttempts, 9).end();
        change(&mut history.endings[0].dead_letters[0]);
        check(&history, 0).len()
    }

    #[test]
    fn dead_letter_after_max_attempts_or_rejection_is_valid() {
        assert_eq!(
            dead(delivered(MAX_ATTEMPTS), MAX_ATTEMPTS, DeadLetterReason::TooManyAttempts),
            Vec::<String>::new()
        );
        assert_eq!(
            dead(delivered(1), MAX_ATTEMPTS, DeadLetterReason::TooManyAttempts),
            Vec::<String>::new(),
            "one was not heard of"
        );
        assert_eq!(dead(delivered(1).reject(delivery(1, 1), 9), 1, DeadLetterReason::Rejected), Vec::<String>::new());
        let call = Call::Nack { queue: 0, deliveries: vec![delivery(1, 1)], delay_ms: None, reject: true };
        assert_eq!(dead(delivered(1).then(call, unknown()), 1, DeadLetterReason::Rejected), Vec::<String>::new());
    }

    #[test]
    fn dead_letter_with_an_unjustified_reason_is_a_violation() {
        assert_eq!(dead(delivered(1), 1, DeadLetterReason::TooManyAttempts).len(), 1);
        assert_eq!(dead(delivered(1), 1, DeadLetterReason::Rejected).len(), 1);
        assert_eq!(
            dead(delivered(2).reject(delivery(1, 1), 4), 2, DeadLetterReason::Rejected).len(),
            2,
            "another attempt"
        );
    }

    #[test]
    fn too_many_deliveries_of_an_item_are_a_violation() {
        let most = MAX_ATTEMPTS * DELIVERIES_PER_ATTEMPT;
        assert_eq!(check(&delivered(most + 1).end(), 0).len(), 1);
        assert_eq!(check(&delivered(most).end(), 0), Vec::<String>::new());
        let rules = |max_attempts| {
            let mut history = delivered(most + 1).end();
            history.queues[0].max_attempts = max_attempts;
            check(&history, 0).len()
        };
        assert_eq!(rules(0), 0, "as often as it takes");
    }

    #[test]
    fn acknowledged_item_among_dead_letters_is_a_violation() {
        let acked = delivered(2).ack(delivery(1, 2), AckResult::Acked, 8);
        assert_eq!(dead(acked, 2, DeadLetterReason::TooManyAttempts).len(), 1);
        let stale = delivered(2).ack(delivery(1, 2), AckResult::Stale, 8);
        assert_eq!(dead(stale, 2, DeadLetterReason::TooManyAttempts), Vec::<String>::new());
        let doubtful = delivered(2).ack_with_unknown_outcome(delivery(1, 2));
        assert_eq!(dead(doubtful, 2, DeadLetterReason::TooManyAttempts), Vec::<String>::new());
    }

    #[test]
    fn delivery_after_dead_lettering_is_a_violation() {
        let later = || delivered(1).receive(value(1, 1), delivery(1, 2), 1, 12);
        assert_eq!(dead(later(), 2, DeadLetterReason::TooManyAttempts).len(), 1);
        let handed = delivered(2).handed(7, value(1, 1), delivery(1, 2), 1, Some(10));
        assert_eq!(dead(handed, 2, DeadLetterReason::TooManyAttempts).len(), 1);
    }

    #[test]
    fn dead_letter_with_wrong_origin_or_failure_list_is_a_violation() {
        assert_eq!(count_violations_after_changing_dead_letter(|_| {}), 0);
        assert_eq!(count_violations_after_changing_dead_letter(|letter| letter.queue = "work".to_owned()), 1);
        assert_eq!(count_violations_after_changing_dead_letter(|letter| letter.item = 2), 1);
        assert_eq!(
            count_violations_after_changing_dead_letter(|letter| letter.reason = DeadLetterReason::Unspecified),
            1
        );
        assert_eq!(count_violations_after_changing_dead_letter(|letter| letter.failures.clear()), 1);
        assert_eq!(count_violations_after_changing_dead_letter(|letter| letter.failures.reverse()), 1);
        let twice = delivered(2).dead(value(1, 1), delivery(1, 2), DeadLetterReason::TooManyAttempts, 9);
        assert_eq!(dead(twice, 2, DeadLetterReason::TooManyAttempts).len(), 1);
        let nacked = delivered(1).nack(delivery(1, 1), None, AckResult::Acked, 3);
        let nacked = nacked.receive(value(1, 1), delivery(1, 2), 1, 4);
        assert_eq!(dead(nacked, 2, DeadLetterReason::TooManyAttempts).len(), 1, "it tells of a lease that ended");
    }
}
