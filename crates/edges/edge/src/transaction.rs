//! Collects the conditions and writes of one commit.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    CommitCondition, CommitRequest, CommitResponse, CommitWrite, DeleteEntryRequest, EntryRevision, ErrorReason,
    NewMessage, PostMessageRequest, PutEntryRequest, UnchangedPrefix,
};
use serde::Serialize;

use crate::Room;

/// The conditions and writes of one commit. The writes are applied in order. Resource names are relative to the room,
/// as in `state/KEY`.
#[derive(Debug, Clone, Default)]
pub struct Transaction {
    pub conditions: Vec<Condition>,
    pub writes: Vec<Write>,
}

/// The result of a transaction that was applied.
#[derive(Debug, Clone, Default)]
pub struct Committed {
    /// Has one result for each write.
    pub response: CommitResponse,
    /// For each write, the key of its entry if it has one.
    keys: Vec<Option<String>>,
}

impl Transaction {
    /// Requires that the entry has this revision; 0 requires that it is absent.
    pub fn require(&mut self, key: &str, revision: u64) {
        self.conditions.push(Condition::Entry(EntryRevision { name: format!("state/{key}"), revision }));
    }

    /// Requires that no entry under `prefix` has changed after `since_revision`.
    pub fn require_unchanged(&mut self, prefix: &str, since_revision: u64) {
        self.conditions.push(Condition::Unchanged(UnchangedPrefix { prefix: prefix.into(), since_revision }));
    }

    /// Writes a record as JSON.
    pub fn put(&mut self, key: &str, value: &impl Serialize) {
        self.put_with_ttl(key, value, None);
    }

    /// Writes a record that expires after `ttl`.
    pub fn put_with_ttl(&mut self, key: &str, value: &impl Serialize, ttl: impl Into<Option<Duration>>) {
        let ttl = ttl.into().and_then(|ttl| ttl.try_into().ok());
        self.put_entry(key, PutEntryRequest { value: to_json(value).into(), ttl, ..Default::default() });
    }

    pub fn put_entry(&mut self, key: &str, entry: PutEntryRequest) {
        self.writes.push(Write::PutEntry(PutEntryRequest { name: format!("state/{key}"), ..entry }));
    }

    pub fn delete(&mut self, key: &str) {
        self.writes.push(Write::DeleteEntry(DeleteEntryRequest { name: format!("state/{key}"), ..Default::default() }));
    }

    /// Posts JSON to the room's message log.
    pub fn post(&mut self, kind: &str, body: Vec<u8>) {
        let content_type = "application/json".into();
        self.post_message(NewMessage { r#type: kind.into(), body: body.into(), content_type, ..Default::default() });
    }

    pub fn post_message(&mut self, message: NewMessage) {
        self.writes.push(Write::PostMessage(PostMessageRequest { message: Some(message), ..Default::default() }));
    }

    pub fn write_count(&self) -> usize {
        self.writes.len()
    }

    /// Commits the transaction. Returns `None` if a condition does not hold, or is too old to be checked. A transaction
    /// without writes succeeds at once, and its conditions are not checked.
    pub async fn commit(self, room: &Room) -> Result<Option<Committed>, ClientError> {
        if self.writes.is_empty() {
            return Ok(Some(Committed::default()));
        }
        let keys = self.writes.iter().map(key_of).collect();
        let conditions = self.conditions.into_iter().map(|kind| CommitCondition { kind: Some(kind) }).collect();
        let writes = self.writes.into_iter().map(|kind| CommitWrite { kind: Some(kind) }).collect();
        match room.commit(CommitRequest { parent: room.path(), conditions, writes, request_id: String::new() }).await {
            Ok(response) => Ok(Some(Committed { response, keys })),
            Err(ClientError { reason: Some(ErrorReason::ConditionFailed | ErrorReason::RevisionTooOld), .. }) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

impl Committed {
    /// Returns the revision of the commit's last change to an entry under `prefix`, or 0 if it changed none.
    pub fn last_change_under(&self, prefix: &str) -> u64 {
        let changes = self.response.results.iter().zip(&self.keys).filter(|(result, key)| {
            result.deleted != Some(false) && key.as_ref().is_some_and(|key| key.starts_with(prefix))
        });
        changes.map(|(result, _)| result.revision).max().unwrap_or(0)
    }
}

fn key_of(write: &Write) -> Option<String> {
    let name = match write {
        Write::PutEntry(put) => &put.name,
        Write::AddToEntry(add) => &add.name,
        Write::DeleteEntry(delete) => &delete.name,
        _ => return None,
    };
    name.strip_prefix("state/").map(str::to_owned)
}

/// Encodes a value whose maps have only texts as keys.
pub fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("records and answers have only texts as keys")
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::WriteResult;

    use super::*;

    #[test]
    fn last_change_ignores_other_prefixes_messages_and_deletions_of_absent_keys() {
        let mut transaction = Transaction::default();
        transaction.put("a/1", &1);
        transaction.put("b/1", &1);
        transaction.post("kind", Vec::new());
        transaction.delete("a/absent");
        let results = [(5, None), (6, None), (7, None), (7, Some(false))];
        let results = results.map(|(revision, deleted)| WriteResult { revision, deleted, ..Default::default() });
        let response = CommitResponse { results: results.into(), ..Default::default() };
        let committed = Committed { response, keys: transaction.writes.iter().map(key_of).collect() };
        assert_eq!(["a/", "", "c/"].map(|prefix| committed.last_change_under(prefix)), [5, 6, 0]);
    }
}
