//! Checks that documents are linearizable. A document is modelled as the set of text tokens, such as `[w3-17]`, that
//! editors have inserted. Some sequential order of all insertions and reads must explain the result of every read.
//!
//! Unlike most checks, this check does not rely on the revisions that the server reports.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use crate::history::{Answer, Call, History, Outcome, Value};
use crate::wgl::{self, Model, Order, Timed};

/// The set of text tokens (such as `[w3-17]`) in a document, represented by their count and the sum of their hashes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Tokens {
    count: u64,
    digests: u64,
}

impl Tokens {
    fn with(self, value: Value) -> Tokens {
        let digest = xxh3_64(value.token().as_bytes());
        Tokens { count: self.count + 1, digests: self.digests.wrapping_add(digest) }
    }
}

enum Asked {
    Push(Value),
    Holds(Tokens),
}

impl Model for Tokens {
    type Operation = Asked;

    fn step(&self, operation: &Asked) -> Option<Tokens> {
        match operation {
            Asked::Push(value) => Some(self.with(*value)),
            Asked::Holds(tokens) => (self == tokens).then_some(*self),
        }
    }
}

pub fn check(history: &History, room: usize) -> Vec<String> {
    let mut documents: BTreeMap<u16, Vec<Timed<Asked>>> = BTreeMap::new();
    for operation in history.of_room(room) {
        let (document, asked) = match (&operation.call, &operation.outcome) {
            (Call::Push { document, value }, Outcome::Ok { .. } | Outcome::Unknown { .. }) => {
                (*document, Asked::Push(*value))
            }
            (Call::DescribeDocument { document }, Outcome::Ok { answer: Answer::Holds { values }, .. }) => {
                (*document, Asked::Holds(values.iter().fold(Tokens::default(), Tokens::with)))
            }
            _ => continue,
        };
        let timed = Timed { invoked: operation.invoked, returned: operation.answered, operation: asked };
        documents.entry(document).or_default().push(timed);
    }
    let complaint = |(document, asked): (u16, Vec<Timed<Asked>>)| match wgl::order(Tokens::default(), &asked) {
        Order::Exists | Order::TooHard => None,
        Order::None { ordered } => {
            Some(format!("document {document}: no order explains more than {ordered} of {} operations", asked.len()))
        }
    };
    documents.into_iter().filter_map(complaint).collect()
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, done, push, unknown};
    use super::*;

    #[test]
    fn document_read_that_misses_an_acknowledged_update_is_a_violation() {
        let builder = || HistoryBuilder::begin().then(push(1, 1), done(1)).describe("[w1-1]", 1);
        assert!(check(&builder().end(), 0).is_empty());
        assert_eq!(check(&builder().describe("", 1).end(), 0).len(), 1);
    }

    #[test]
    fn update_with_unknown_outcome_may_appear_late_but_must_not_disappear_again() {
        let builder = || HistoryBuilder::begin().then(push(1, 1), unknown()).describe("", 1).describe("[w1-1]", 2);
        assert!(check(&builder().end(), 0).is_empty());
        assert_eq!(check(&builder().describe("", 3).end(), 0).len(), 1);
    }
}
