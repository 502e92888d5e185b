//! Orders the writes of a commit so that its records can refer to its messages.

use std::ops::{Deref, DerefMut};

pub(crate) use conclave_edge::to_json;
use conclave_proto::v1::commit_write::Kind as Write;
use serde::Serialize;

use crate::error::Result;
use crate::room::Room;

/// A [`conclave_edge::Transaction`] whose writes are applied in this order: each message with the records that refer
/// to it, the other posts, the puts, the deletions.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    inner: conclave_edge::Transaction,
    /// The messages, each followed by its records.
    messages: conclave_edge::Transaction,
    /// Number of records that refer to the last message.
    puts_after_post: u64,
    /// Name of the first message that this transaction stores. The message and its envelope are stored under two keys
    /// that both end with this name.
    pub envelope_name: Option<String>,
    /// True if the transaction stores a message for an agent.
    pub writes_to_agents: bool,
    /// True if the transaction claims a task for the first time, raises its progress, or finishes it.
    pub advances_task: bool,
}

/// The result of a transaction that was applied.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Committed {
    /// The revision of the transaction's first message, if it has one.
    pub posted: Option<u64>,
    /// Revision of the transaction's last change to the board, which is the set of records that gateways copy into
    /// memory. 0 if the transaction did not change the board.
    pub board_revision: u64,
}

impl Transaction {
    /// Posts a member's message to the room's log.
    pub fn post_letter(&mut self, body: Vec<u8>) {
        self.messages.post("mesh.message", body);
        self.puts_after_post = 0;
    }

    /// Writes a record that refers to the message which was posted last. The closure `record` builds it from an
    /// offset: the revision of this write minus the revision of the message. The key must be new. If it held an expired
    /// entry, the write would advance the revision by two, and the offset would be wrong.
    pub fn put_record_referencing_posted_message<T: Serialize>(&mut self, key: &str, record: impl FnOnce(u64) -> T) {
        self.puts_after_post += 1;
        self.messages.put(key, &record(self.puts_after_post));
    }

    /// Commits the transaction once. Returns `None` if a condition does not hold.
    pub async fn commit(self, room: &Room) -> Result<Option<conclave_edge::Committed>> {
        Ok(self.into_ordered().commit(room).await?)
    }

    pub fn has_post(&self) -> bool {
        !self.messages.writes.is_empty()
    }

    pub fn into_ordered(mut self) -> conclave_edge::Transaction {
        self.writes.sort_by_key(|write| match write {
            Write::PostMessage(_) => 0,
            Write::DeleteEntry(_) => 2,
            _ => 1,
        });
        self.messages.writes.append(&mut self.inner.writes);
        self.inner.writes = self.messages.writes;
        self.inner
    }
}

impl Deref for Transaction {
    type Target = conclave_edge::Transaction;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl DerefMut for Transaction {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_gets_its_revision_offset_from_the_message_whatever_the_order_of_the_writes() {
        let mut transaction = Transaction::default();
        transaction.delete("gone");
        transaction.put("first", &1);
        for records in [2, 1] {
            transaction.post_letter(Vec::new());
            transaction.put("other", &1);
            (0..records).for_each(|_| transaction.put_record_referencing_posted_message("record", |offset| offset));
        }
        let writes = transaction.into_ordered().writes;
        assert!(matches!(writes[..], [Write::PostMessage(_), _, _, Write::PostMessage(_), .., Write::DeleteEntry(_)]));
        for (index, offset) in [(1, "1"), (2, "2"), (4, "1")] {
            assert!(matches!(&writes[index], Write::PutEntry(put) if put.value == offset), "{writes:?}");
        }
    }
}
