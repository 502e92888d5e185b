//! Adds a number to a key-value entry whose value is a decimal integer. The state machine computes the sum when it
//! applies the command, so concurrent additions never conflict.

use super::Entry;
use super::write::{Content, EntryWrite};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal};

/// Adds to an entry's value and keeps its headers. An absent entry counts as 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddToEntry {
    pub write: EntryWrite,
    pub delta: i64,
    /// New time to live; `None` keeps the entry's expiry time.
    pub ttl_ms: Option<u64>,
}

impl Apply for AddToEntry {
    fn target(&self) -> Target<'_> {
        self.write.target()
    }

    fn payload_bytes(&self) -> usize {
        self.write.payload_bytes()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let AddToEntry { write, delta, ttl_ms } = self;
        let previous = write.begin(state)?;
        let sum =
            previous.as_ref().map_or(Ok(0), parse_integer_value)?.checked_add(delta).ok_or(Refusal::IntegerOverflow)?;
        let new_expire_time = ttl_ms.map(|ttl_ms| state.clock().plus_ms(ttl_ms));
        let content = Content {
            value: sum.to_string().into(),
            headers: previous.as_ref().map(|previous| previous.headers.clone()).unwrap_or_default(),
            expire_time: new_expire_time.or(previous.as_ref().and_then(|previous| previous.expire_time)),
        };
        let revision = write.store(state, previous.as_ref(), content)?;
        Ok(Outcome::EntryAdded { revision, sum, previous: write.previous_if_asked(previous) })
    }
}

/// Parses an entry's value as an integer. Ignores surrounding white space, because a value piped from the shell's
/// `echo` ends with a newline.
fn parse_integer_value(entry: &Entry) -> Result<i64, Refusal> {
    let text = std::str::from_utf8(entry.value.trim_ascii()).ok();
    text.and_then(|text| text.parse().ok()).ok_or(Refusal::NotAnInteger)
}
