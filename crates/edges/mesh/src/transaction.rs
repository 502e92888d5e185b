//! Orders the writes of a commit so that its records can refer to its message.

use std::ops::{Deref, DerefMut};

pub(crate) use conclave_edge::to_json;
use conclave_proto::v1::commit_write::Kind as Write;
use serde::Serialize;

use crate::error::Result;
use crate::room::Room;

/// A [`conclave_edge::Transaction`] with at most one posted message. The writes are applied in this order: the message,
/// the puts, the deletions.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    inner: conclave_edge::Transaction,
    /// Number of records that refer to the posted message. They are the first writes of `inner`.
    puts_after_post: usize,
    /// Name of the message that this transaction stores, if any. The message and its envelope are stored under two keys
    /// that both end with this name.
    pub envelope_name: Option<String>,
}

/// The result of a transaction that was applied.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Committed {
    /// The revision of the message that the transaction posted, if it posted one.
    pub posted: Option<u64>,
    /// Revision of the transaction's last change to the board, which is the set of records that gateways copy into
    /// memory. 0 if the transaction did not change the board.
    pub board_revision: u64,
}

impl Transaction {
    /// Writes a record that refers to the message which this transaction posts. The closure `record` builds it from an
    /// offset: the revision of this write minus the revision of the message. The key must be new. If it held an expired
    /// entry, the write would advance the revision by two, and the offset would be wrong.
    pub fn put_record_referencing_posted_message<T: Serialize>(&mut self, key: &str, record: impl FnOnce(u64) -> T) {
        self.inner.put(key, &record(self.puts_after_post as u64 + 1));
        self.inner.writes[self.puts_after_post..].rotate_right(1);
        self.puts_after_post += 1;
    }

    /// Commits the transaction once. Returns `None` if a condition does not hold.
    pub async fn commit(self, room: &Room) -> Result<Option<conclave_edge::Committed>> {
        Ok(self.into_ordered().commit(room).await?)
    }

    pub fn has_post(&self) -> bool {
        self.writes.iter().any(|write| matches!(write, Write::PostMessage(_)))
    }

    pub fn into_ordered(mut self) -> conclave_edge::Transaction {
        self.writes.sort_by_key(|write| match write {
            Write::PostMessage(_) => 0,
            Write::DeleteEntry(_) => 2,
            _ => 1,
        });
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
        transaction.put_record_referencing_posted_message("second", |offset| offset);
        transaction.put_record_referencing_posted_message("board/third", |offset| offset);
        transaction.post("kind", Vec::new());
        let writes = transaction.into_ordered().writes;
        assert!(matches!(writes[..], [Write::PostMessage(_), _, _, Write::PutEntry(_), Write::DeleteEntry(_)]));
        for offset in [1, 2] {
            assert!(matches!(&writes[offset], Write::PutEntry(put) if put.value == offset.to_string()), "{writes:?}");
        }
    }
}
