//! Checks that clients never read data that no client wrote. Every message in a room's log must come from a post to
//! that room, every delivered item from a send, and all document text from a pushed update. A post, send or push that
//! the server rejected does not count. Bodies are compared byte for byte.

use std::collections::BTreeMap;

use super::deliveries;
use crate::history::{Answer, Call, History, Outcome, Value, Values, tokens};

/// The test values that clients tried to write as messages, queue items and document text. Each value maps to true if
/// the server rejected every attempt to write it.
struct Asked {
    messages: BTreeMap<Value, bool>,
    items: BTreeMap<Value, bool>,
    tokens: BTreeMap<Value, bool>,
}

pub fn check(history: &History, room: usize) -> Vec<String> {
    let asked = Asked::of(history, room);
    let ending = &history.endings[room];
    let mut found = Vec::new();
    for heard in &ending.log {
        found.extend(odd(&asked.messages, heard.value, || format!("message at revision {}", heard.revision)));
    }
    for transcript in history.transcripts.iter().filter(|transcript| transcript.room == room) {
        for heard in &transcript.heard {
            let place = || format!("message at revision {} told to follower {}", heard.revision, transcript.follower);
            found.extend(odd(&asked.messages, heard.value, place));
        }
    }
    for got in deliveries::all(history, room) {
        found.extend(odd(&asked.items, got.received.value, || format!("delivery {:?}", got.received.delivery)));
    }
    for letter in &ending.dead_letters {
        found.extend(odd(&asked.items, letter.value, || format!("dead letter {} of {}", letter.item, letter.queue)));
    }
    for operation in history.of_room(room) {
        if let Some(Answer::Holds { values }) = operation.answer() {
            found.extend(find_rejected_or_never_written_text(&asked.tokens, values, operation.revision()));
        }
    }
    for copy in &ending.copies {
        for token in tokens(&copy.text) {
            let place = || format!("token in document {} as {} has it", copy.document, copy.reader);
            match token {
                Ok(value) => found.extend(odd(&asked.tokens, Some(value), place)),
                Err(foreign) => found.push(format!("{}: {foreign:?}", place())),
            }
        }
    }
    found
}

fn find_rejected_or_never_written_text(
    tokens: &BTreeMap<Value, bool>,
    values: &Values,
    revision: Option<u64>,
) -> Vec<String> {
    let place = || format!("token in a document read at revision {}", revision.unwrap_or_default());
    let foreign = values.odd.iter().map(|foreign| format!("{}: {foreign:?}", place()));
    foreign.chain(values.iter().filter_map(|value| odd(tokens, Some(value), place))).collect()
}

fn odd(asked: &BTreeMap<Value, bool>, value: Option<Value>, place: impl Fn() -> String) -> Option<String> {
    let Some(value) = value else { return Some(format!("{}: bytes that nobody wrote", place())) };
    match asked.get(&value) {
        Some(false) => None,
        Some(true) => Some(format!("{}: {value}, which was refused", place())),
        None => Some(format!("{}: {value}, which nobody wrote there", place())),
    }
}

impl Asked {
    fn of(history: &History, room: usize) -> Asked {
        let mut asked = Asked { messages: BTreeMap::new(), items: BTreeMap::new(), tokens: BTreeMap::new() };
        for operation in history.of_room(room) {
            let kind = match operation.call {
                Call::Post { again: false, .. } => &mut asked.messages,
                Call::Send { .. } => &mut asked.items,
                Call::Push { .. } => &mut asked.tokens,
                _ => continue,
            };
            let was_refused = matches!(operation.outcome, Outcome::Refused { .. });
            for value in operation.values() {
                // A value counts as rejected only if every attempt to write it was rejected. After one rejected
                // attempt, a resend of the same value may have succeeded.
                kind.entry(*value).and_modify(|refused| *refused &= was_refused).or_insert(was_refused);
            }
        }
        asked
    }
}

#[cfg(test)]
mod tests {
    use super::super::builder::{
        HistoryBuilder, delivery, done, post, push, refused, single_item_send_call, unknown, value,
    };
    use super::*;
    use crate::history::{DeadLetterReason, ItemOptions};

    #[test]
    fn data_is_valid_if_its_write_was_acknowledged_or_has_an_unknown_outcome() {
        let builder = HistoryBuilder::begin()
            .then(post(1, 1), done(1))
            .then(post(1, 2), unknown())
            .then(push(2, 1), unknown())
            .send(3, 1, 1, 3)
            .receive(value(3, 1), delivery(1, 1), 3, 4)
            .log(&[(1, value(1, 1)), (2, value(1, 2))])
            .copy("[w2-1]");
        assert_eq!(check(&builder.end(), 0), Vec::<String>::new());
    }

    #[test]
    fn rejected_or_never_written_data_is_a_violation() {
        let refused_message = HistoryBuilder::begin().then(post(1, 1), refused("TOO_LARGE")).log(&[(1, value(1, 1))]);
        assert_eq!(check(&refused_message.end(), 0).len(), 1);
        assert_eq!(check(&HistoryBuilder::begin().log(&[(1, value(9, 9))]).end(), 0).len(), 1);
        // A value posted as a message must not appear as a queue item.
        let swapped = HistoryBuilder::begin().then(post(1, 1), done(1)).receive(value(1, 1), delivery(1, 1), 1, 2);
        assert_eq!(check(&swapped.end(), 0).len(), 1);
        assert_eq!(check(&HistoryBuilder::begin().follower(&[(1, value(9, 9))], 1).end(), 0).len(), 1);
    }

    #[test]
    fn item_from_a_rejected_send_may_be_delivered_only_if_it_was_resent() {
        let named = ItemOptions { named: true, ..ItemOptions::default() };
        let refused = || HistoryBuilder::begin().then(single_item_send_call(named, value(3, 1)), refused("OVERLOADED"));
        let again = refused().send_with_options(named, 3, 1, 1, 1).receive(value(3, 1), delivery(1, 1), 1, 2);
        assert_eq!(check(&again.end(), 0), Vec::<String>::new());
        assert_eq!(check(&refused().handed(7, value(3, 1), delivery(1, 1), 1, Some(2)).end(), 0).len(), 1);
        assert_eq!(
            check(&refused().dead(value(3, 1), delivery(1, 1), DeadLetterReason::Rejected, 2).end(), 0).len(),
            1
        );
    }

    #[test]
    fn corrupted_body_or_document_text_is_a_violation() {
        let mut history = HistoryBuilder::begin().then(post(1, 1), done(1)).log(&[(1, value(1, 1))]).end();
        history.endings[0].log[0].value = None;
        assert_eq!(check(&history, 0).len(), 1);
        let torn = HistoryBuilder::begin().then(push(2, 1), done(1)).then(push(2, 2), done(2)).copy("[w2-1[w2-2]]");
        assert!(!check(&torn.end(), 0).is_empty());
        let read = HistoryBuilder::begin().then(push(2, 1), done(1)).describe("[w2-1]x", 1);
        assert_eq!(check(&read.end(), 0).len(), 1);
    }
}
