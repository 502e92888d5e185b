//! Collects the conditions and writes of one commit.

use std::time::Duration;

use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    CommitCondition, CommitRequest, CommitResponse, CommitWrite, DeleteEntryRequest, EntryRevision, ErrorReason,
    NewMessage, PostMessageRequest, PutEntryRequest,
};
use serde::Serialize;

use crate::error::Result;
use crate::records::BOARD;
use crate::room::Room;

/// The conditions and writes of one commit. The writes are applied in this order: the posted message, the puts, the
/// deletions.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    conditions: Vec<EntryRevision>,
    post: Option<NewMessage>,
    puts: Vec<PutEntryRequest>,
    /// Number of puts that `put_record_referencing_posted_message` added: records that refer to the message which
    /// this transaction posts. These puts are at the start of `puts`.
    puts_after_post: usize,
    deletions: Vec<String>,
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
    /// Requires that the entry has this revision; 0 requires that it is absent.
    pub fn require(&mut self, key: &str, revision: u64) {
        self.conditions.push(EntryRevision { name: format!("state/{key}"), revision });
    }

    pub fn put(&mut self, key: &str, value: &impl Serialize) {
        self.put_with_ttl(key, value, None);
    }

    /// Writes a record that expires after `ttl`.
    pub fn put_with_ttl(&mut self, key: &str, value: &impl Serialize, ttl: impl Into<Option<Duration>>) {
        let ttl = ttl.into().and_then(|ttl| ttl.try_into().ok());
        self.put_entry(key, PutEntryRequest { value: to_json(value).into(), ttl, ..Default::default() });
    }

    pub fn put_entry(&mut self, key: &str, entry: PutEntryRequest) {
        self.puts.push(PutEntryRequest { name: format!("state/{key}"), ..entry });
    }

    pub fn delete(&mut self, key: &str) {
        self.deletions.push(format!("state/{key}"));
    }

    /// Posts JSON to the room's log. A transaction has at most one post.
    pub fn post(&mut self, kind: &str, body: Vec<u8>) {
        let content_type = "application/json".into();
        self.post = Some(NewMessage { r#type: kind.into(), body: body.into(), content_type, ..Default::default() });
    }

    /// Writes a record that refers to the message which this transaction posts. The closure `record` builds it from an
    /// offset: the revision of this write minus the revision of the message. The key must be new. If it held an expired
    /// entry, the write would advance the revision by two, and the offset would be wrong.
    pub fn put_record_referencing_posted_message<T: Serialize>(&mut self, key: &str, record: impl FnOnce(u64) -> T) {
        self.put(key, &record(self.puts_after_post as u64 + 1));
        self.puts[self.puts_after_post..].rotate_right(1);
        self.puts_after_post += 1;
    }

    pub fn write_count(&self) -> usize {
        usize::from(self.post.is_some()) + self.puts.len() + self.deletions.len()
    }

    /// Commits the transaction. Returns `None` if a condition does not hold. A transaction without writes succeeds at
    /// once, and its conditions are not checked.
    pub async fn commit(self, room: &Room) -> Result<Option<Committed>> {
        if self.write_count() == 0 {
            return Ok(Some(Committed::default()));
        }
        let has_post = self.post.is_some();
        let (request, changes_board) = self.into_request(room.path());
        match room.call(request).await {
            Ok(response) => Ok(Some(committed(&response, has_post, &changes_board))),
            Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the commit request, and one flag per write. A flag is true if the write changes a key that gateways copy
    /// into memory (prefix `BOARD`).
    fn into_request(self, parent: String) -> (CommitRequest, Vec<bool>) {
        let is_board = |name: &str| name.strip_prefix("state/").is_some_and(|key| key.starts_with(BOARD));
        let post = |message| Write::PostMessage(PostMessageRequest { message: Some(message), ..Default::default() });
        let delete = |name| Write::DeleteEntry(DeleteEntryRequest { name, ..Default::default() });
        let (changes_board, writes) = (self.post.into_iter().map(|message| (false, post(message))))
            .chain(self.puts.into_iter().map(|put| (is_board(&put.name), Write::PutEntry(put))))
            .chain(self.deletions.into_iter().map(|name| (is_board(&name), delete(name))))
            .map(|(is_board, write)| (is_board, CommitWrite { kind: Some(write) }))
            .unzip();
        let condition = |entry| CommitCondition { kind: Some(Condition::Entry(entry)) };
        let conditions = self.conditions.into_iter().map(condition).collect();
        (CommitRequest { parent, conditions, writes, request_id: String::new() }, changes_board)
    }
}

fn committed(response: &CommitResponse, has_post: bool, changes_board: &[bool]) -> Committed {
    let changes = response.results.iter().zip(changes_board);
    let changes = changes.filter(|(result, changes_board)| **changes_board && result.deleted != Some(false));
    Committed {
        posted: has_post.then_some(response.first_revision),
        board_revision: changes.map(|(result, _)| result.revision).max().unwrap_or(0),
    }
}

pub(crate) fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("records and answers have only texts as keys")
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
        let (request, changes_board) = transaction.into_request(String::new());
        assert!(matches!(request.writes[0].kind, Some(Write::PostMessage(_))));
        for offset in [1, 2] {
            let write = &request.writes[offset].kind;
            assert!(matches!(write, Some(Write::PutEntry(put)) if put.value == offset.to_string()), "{write:?}");
        }
        assert_eq!(changes_board, [false, false, true, false, false]);
    }
}
