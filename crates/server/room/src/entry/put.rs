//! Creates an entry, or replaces its value, headers and time to live.

use bytes::Bytes;

use super::write::{Content, EntryWrite};
use crate::Outcome;
use crate::room::{Labels, label_bytes};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};

/// Sets the whole content of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutEntry {
    pub write: EntryWrite,
    pub value: Bytes,
    pub headers: Labels,
    /// Time to live; `None` for an entry that does not expire.
    pub ttl_ms: Option<u64>,
    /// Without `ttl_ms`, the replaced entry's expiry stays. Since feature level 5.
    pub keeps_expiry: bool,
}

impl Apply for PutEntry {
    fn target(&self) -> Target<'_> {
        self.write.target()
    }

    fn payload_bytes(&self) -> usize {
        self.write.payload_bytes() + self.value.len() + label_bytes(&self.headers)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let PutEntry { write, value, headers, ttl_ms, keeps_expiry } = self;
        let previous = write.begin(state)?;
        crate::outbox::submit(state, write.room, &write.key, &value)?;
        let kept = previous.as_ref().filter(|_| keeps_expiry).and_then(|previous| previous.expire_time);
        let expire_time = ttl_ms.map(|ttl_ms| state.clock().plus_ms(ttl_ms)).or(kept);
        let revision = write.store(state, previous.as_ref(), Content { value, headers, expire_time })?;
        Ok(Outcome::EntryPut { revision, previous: write.previous_if_asked(previous) })
    }
}
