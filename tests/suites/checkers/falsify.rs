//! Functions that falsify a valid history (the recorded requests and responses of a test load). Each function simulates
//! one bug in the cluster.
//!
//! Each function returns `None` if the history contains no operation of the kind that it falsifies.

use conclave_workload::history::{
    AckResult, Answer, Call, DeadLetter, DeadLetterReason, Delivery, Failure, History, ItemOptions, Operation, Outcome,
};

/// A function that changes a valid history so that it shows a bug. Returns `None` if the history lacks the kind of
/// operation that the function changes.
pub type Falsify = fn(&mut History) -> Option<()>;

pub const ALL: [(&str, Falsify); 18] = [
    ("an acknowledged message is lost", remove_one_stored_message),
    ("a message is there twice", duplicate_message_in_log),
    ("a byte of a message is wrong", corrupt_message_body),
    ("two messages changed places", swap_messages),
    ("a refused message is in the log", mark_stored_message_as_refused),
    ("a follower missed a message", drop_message_from_subscriber),
    ("a read is stale", make_read_stale),
    ("a token is lost", lose_document_edit),
    ("one copy of a document differs", diverge),
    ("an acknowledged item comes back", redeliver),
    ("an item is lost", add_leftover_item_to_queue),
    ("an old lease is accepted", duplicate_last_successful_ack),
    ("a dead letter is lost", remove_dead_letter_from_history),
    ("an acknowledged item is dead", record_acked_item_as_dead_letter),
    ("an item is tried too often", make_delivery_exceed_max_attempts),
    ("two items of a group are out at once", put_all_items_in_one_group),
    ("an item comes before its time", mark_all_items_as_delayed),
    ("a message id has two items", hide_duplicates_reported_by_a_send),
];

fn remove_one_stored_message(history: &mut History) -> Option<()> {
    let log = &mut history.endings[0].log;
    let middle = log.len() / 2;
    (!log.is_empty()).then(|| log.remove(middle)).map(|_| ())
}

fn duplicate_message_in_log(history: &mut History) -> Option<()> {
    let log = &mut history.endings[0].log;
    let mut again = *log.first()?;
    again.revision = log.last()?.revision + 1;
    log.push(again);
    Some(())
}

fn corrupt_message_body(history: &mut History) -> Option<()> {
    history.endings[0].log.first_mut()?.value = None;
    Some(())
}

fn swap_messages(history: &mut History) -> Option<()> {
    let log = &mut history.endings[0].log;
    let (first, second) = (log.first()?.value, log.get(1)?.value);
    (log[0].value, log[1].value) = (second, first);
    Some(())
}

fn mark_stored_message_as_refused(history: &mut History) -> Option<()> {
    let is_post = |operation: &Operation| matches!(operation.call, Call::Post { again: false, .. });
    let post = last(history, |operation| is_post(operation) && operation.revision().is_some())?;
    post.outcome = Outcome::Refused { reason: "OVERLOADED".to_owned() };
    Some(())
}

fn drop_message_from_subscriber(history: &mut History) -> Option<()> {
    let transcript = history.transcripts.iter_mut().find(|transcript| transcript.heard.len() > 2)?;
    transcript.heard.remove(1);
    Some(())
}

fn make_read_stale(history: &mut History) -> Option<()> {
    let read = last(history, |operation| operation.call == Call::GetRoom && operation.revision().is_some())?;
    let Outcome::Ok { revision, .. } = &mut read.outcome else { return None };
    *revision = 1;
    Some(())
}

fn lose_document_edit(history: &mut History) -> Option<()> {
    for copy in history.endings[0].copies.iter_mut().filter(|copy| copy.document == 0) {
        let end = copy.text.find(']')?;
        copy.text.replace_range(..=end, "");
    }
    Some(())
}

fn diverge(history: &mut History) -> Option<()> {
    let copy = history.endings[0].copies.first_mut()?;
    let end = copy.text.find(']')?;
    let token: String = copy.text.drain(..=end).collect();
    copy.text.push_str(&token);
    Some(())
}

/// Appends a redelivery of an acked item, with the next attempt number.
fn redeliver(history: &mut History) -> Option<()> {
    let (room, _, delivery) = acknowledged(history)?;
    let receive = history.operations.iter().find(|operation| operation.room == room && holds(operation, delivery))?;
    let mut again = receive.clone();
    let at = history.operations.last()?.invoked + 1_000_000;
    (again.invoked, again.answered) = (at, Some(at + 1));
    let Outcome::Ok { revision, answer: Answer::Received { deliveries } } = &mut again.outcome else { return None };
    *revision = u64::MAX;
    deliveries.iter_mut().for_each(|received| received.delivery.attempt += 1);
    history.operations.push(again);
    Some(())
}

fn add_leftover_item_to_queue(history: &mut History) -> Option<()> {
    *history.endings[0].left_in_queues.first_mut()? += 1;
    Some(())
}

fn duplicate_last_successful_ack(history: &mut History) -> Option<()> {
    let counted = |operation: &Operation| match operation.answer() {
        Some(Answer::Acked { results }) => results.contains(&AckResult::Acked),
        _ => false,
    };
    let mut twice = last(history, counted)?.clone();
    twice.invoked += 1_000_000;
    twice.answered = twice.answered.map(|at| at + 1_000_000);
    history.operations.push(twice);
    history.operations.sort_by_key(|operation| operation.invoked);
    Some(())
}

fn remove_dead_letter_from_history(history: &mut History) -> Option<()> {
    let letters = history.endings.iter_mut().map(|ending| &mut ending.dead_letters);
    letters.into_iter().find_map(Vec::pop).map(|_| ())
}

fn record_acked_item_as_dead_letter(history: &mut History) -> Option<()> {
    let (room, of, delivery) = acknowledged(history)?;
    let Delivery { item, attempt: attempts } = delivery;
    let queue = history.queues.get(usize::from(of))?.name.clone();
    let (reason, failures) = (DeadLetterReason::Rejected, vec![(attempts, Failure::Rejected)]);
    let letter = DeadLetter { of, queue, item, value: None, reason, attempts, failures, revision: u64::MAX };
    history.endings[room].dead_letters.push(letter);
    Some(())
}

fn make_delivery_exceed_max_attempts(history: &mut History) -> Option<()> {
    let most = history.queues.iter().map(|rules| rules.max_attempts).max()?;
    let received = history.operations.iter_mut().rev().find_map(|operation| match &mut operation.outcome {
        Outcome::Ok { answer: Answer::Received { deliveries }, .. } => deliveries.last_mut(),
        _ => None,
    })?;
    // Not every delivery counts towards `max_attempts`, so the checker allows up to `max_attempts` × 9 deliveries of an
    // item. Set this delivery's attempt number just above that limit, so that the checker must report it.
    received.delivery.attempt = most * 9 + 1;
    Some(())
}

/// Rewrites the history as if all queue items had been sent in the same item group, whose items must be delivered in
/// order.
fn put_all_items_in_one_group(history: &mut History) -> Option<()> {
    change_all_item_options(history, |options| (options.group, options.delay_ms) = (Some(1), 0))
}

fn mark_all_items_as_delayed(history: &mut History) -> Option<()> {
    change_all_item_options(history, |options| options.delay_ms = 60 * 60 * 1_000)
}

fn change_all_item_options(history: &mut History, change: impl Fn(&mut ItemOptions)) -> Option<()> {
    let mut changed = None;
    for operation in &mut history.operations {
        let Call::Send { options, .. } = &mut operation.call else { continue };
        for options in options {
            change(options);
            changed = Some(());
        }
    }
    changed
}

fn hide_duplicates_reported_by_a_send(history: &mut History) -> Option<()> {
    let left_out = history.operations.iter_mut().find_map(|operation| match &mut operation.outcome {
        Outcome::Ok { answer: Answer::Sent { duplicates, .. }, .. } if !duplicates.is_empty() => Some(duplicates),
        _ => None,
    })?;
    left_out.clear();
    Some(())
}

fn last(history: &mut History, wanted: impl Fn(&Operation) -> bool) -> Option<&mut Operation> {
    history.operations.iter_mut().rev().find(|operation| wanted(operation))
}

/// Finds the first delivery that was received and acked, and returns its room, queue and delivery id.
fn acknowledged(history: &History) -> Option<(usize, u16, Delivery)> {
    history.operations.iter().find_map(|operation| {
        let (Call::Ack { queue, deliveries }, Some(Answer::Acked { results })) = (&operation.call, operation.answer())
        else {
            return None;
        };
        let index = results.iter().position(|result| *result == AckResult::Acked)?;
        let is_received = history.operations.iter().any(|receive| {
            receive.room == operation.room && receive.call.queue() == Some(*queue) && holds(receive, deliveries[index])
        });
        is_received.then_some((operation.room, *queue, deliveries[index]))
    })
}

fn holds(operation: &Operation, delivery: Delivery) -> bool {
    match operation.answer() {
        Some(Answer::Received { deliveries }) => deliveries.iter().any(|received| received.delivery == delivery),
        _ => false,
    }
}
