//! Commits the changes of calls, and removes the generations that commits have replaced.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_client::ClientError;
use conclave_edge::Transaction;
use conclave_proto::google::rpc;
use conclave_proto::internal::v1::{DatabaseChange, DatabaseHead, TableCall, TableReply};
use conclave_proto::status::ApiError;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    CommitCondition, CommitRequest, CommitResponse, CommitWrite, DeleteEntriesRequest, DeleteFileRequest, ErrorReason,
    ListFilesRequest, PutEntryRequest,
};
use conclave_types::limits::MAX_COMMIT_WRITES;
use prost::Message;

use super::{GARBAGE, OWNER, RECEIPT_TTL, RECEIPTS, Storage, head_key, log_prefix, record_key, trash};
use crate::server::{Engine, Failure};

/// Shares of a commit's 512 KiB for records and for the receipt. Heads take the rest.
const INLINE_RECORDS_BYTES: u64 = 192 << 10;
const MAX_RECEIPT_BYTES: usize = 128 << 10;
/// Size of the heads, records and receipts up to which calls share a commit. The names of its writes take the rest.
const SHARED_BYTES: u64 = 384 << 10;
/// Number of files that one commit deletes.
const FILES_PER_COMMIT: u32 = 128;

/// The writes for the changes of one call, or of several in their order.
#[derive(Default)]
pub struct Writes {
    /// The newest heads, by their keys.
    heads: BTreeMap<String, DatabaseHead>,
    others: Transaction,
    /// The sum of [`size_bytes`] of the calls.
    size_bytes: u64,
    pub leaves_garbage: bool,
}

impl Writes {
    /// True if one commit can also take a later call. Only a call that keeps its databases' generations can join.
    pub fn has_space_for(&self, changes: &[DatabaseChange], reply: &TableReply) -> bool {
        // Each change has a head and either a record or a return from the trash, and the call has a receipt.
        let count = self.heads.len() + self.others.write_count() + 2 * changes.len() + 1;
        count <= MAX_COMMIT_WRITES
            && self.size_bytes.saturating_add(size_bytes(changes, Some(reply))) <= SHARED_BYTES
            && changes.iter().map(|change| change.record_bytes).sum::<u64>() <= INLINE_RECORDS_BYTES
            && changes.iter().all(|change| retired(change).is_none())
    }

    pub fn append(&mut self, later: Writes) {
        self.heads.extend(later.heads);
        self.others.writes.extend(later.others.writes);
        self.size_bytes = self.size_bytes.saturating_add(later.size_bytes);
        self.leaves_garbage |= later.leaves_garbage;
    }
}

/// The cause of some changes.
#[derive(Clone, Copy)]
pub enum Origin<'a> {
    Snapshot,
    /// A step of a call that needs further commits.
    Step(&'a TableCall),
    /// The end of a call, whose reply becomes its receipt.
    End(&'a TableCall, &'a TableReply),
}

impl Storage {
    /// Returns the writes for a call's changes, with the records that `engine` sends next. Uploads large records.
    pub async fn prepare(
        &self,
        changes: &[DatabaseChange],
        engine: &mut Engine,
        origin: Origin<'_>,
    ) -> Result<Writes, Failure> {
        let mut heads = BTreeMap::new();
        let mut transaction = Transaction::default();
        let mut inline_bytes = INLINE_RECORDS_BYTES;
        let (mut discards, mut leaves_garbage) = (Vec::new(), false);
        for change in changes {
            match (&change.before, &change.after) {
                (_, Some(head)) => drop(heads.insert(head_key(head), head.clone())),
                (Some(head), None) => transaction.delete(&head_key(head)),
                (None, None) => {}
            }
            match (retired(change), &change.discard, origin) {
                (Some(head), Some(discard), Origin::Step(call) | Origin::End(call, _)) => {
                    discards.push(trash::add(head, discard, call));
                }
                (Some(head), ..) => {
                    transaction.put_entry(&format!("{GARBAGE}{}", log_prefix(head)), PutEntryRequest::default());
                    leaves_garbage = true;
                }
                (None, ..) => transaction.writes.extend(trash::take(change)),
            }
            let Some(head) = change.after.as_ref().filter(|_| change.record_bytes > 0) else { continue };
            let key = record_key(head, head.records.saturating_sub(1));
            let record = if change.record_bytes <= inline_bytes {
                inline_bytes -= change.record_bytes;
                engine.read_bytes(change.record_bytes).await?
            } else {
                transaction.writes.extend(Box::pin(self.upload(&key, change.record_bytes, engine)).await?.kind);
                Bytes::new()
            };
            transaction.put_entry(&key, entry(record));
        }
        let mut receipt = None;
        if let Origin::End(call, reply) = origin {
            let reply = receipt.insert(TableReply { discards: !discards.is_empty(), ..reply.clone() });
            let put = PutEntryRequest { ttl: RECEIPT_TTL.try_into().ok(), ..entry(receipt_of(reply)) };
            transaction.put_entry(&format!("{RECEIPTS}{}", call.receipt), put);
        }
        // `Storage::receipt` relies on this place, directly behind the receipt.
        transaction.writes.extend(discards);
        Ok(Writes { heads, others: transaction, size_bytes: size_bytes(changes, receipt.as_ref()), leaves_garbage })
    }

    /// Stores all writes, or none. Returns the id of the first entry that they put into the trash, or an empty text.
    pub async fn commit(&self, writes: Writes) -> Result<String, Failure> {
        let mut transaction = writes.others;
        for (key, head) in writes.heads {
            transaction.put_entry(&key, entry(head.encode_to_vec()));
        }
        let discard = transaction.writes.iter().position(|write| matches!(write, Write::AddToTrash(_)));
        let results = Box::pin(self.commit_as_owner(transaction)).await?.results;
        let Some(discarded) = discard.and_then(|index| results.get(index)) else { return Ok(String::new()) };
        Box::pin(self.trash_id(discarded.revision)).await.map_err(Failure::Repeat)
    }

    /// Removes all generations that are marked as garbage, also those that an earlier owner has left.
    pub async fn sweep(&self) -> Result<(), ClientError> {
        let mut pages = self.pages(GARBAGE);
        while let Some(marks) = pages.next().await? {
            for mark in marks {
                Box::pin(self.remove_generation(&mark.key[GARBAGE.len()..])).await?;
                let mut transaction = Transaction::default();
                transaction.delete(&mark.key);
                self.commit_as_owner(transaction).await?;
            }
        }
        Ok(())
    }

    async fn remove_generation(&self, prefix: &str) -> Result<(), ClientError> {
        let mut entries =
            DeleteEntriesRequest { parent: self.path.clone(), prefix: prefix.into(), ..Default::default() };
        loop {
            let deleted = self.client.call_with_retries(entries.clone()).await?;
            if !deleted.more {
                break;
            }
            entries.after_key = deleted.last_key;
        }
        let listing = ListFilesRequest {
            parent: self.path.clone(),
            prefix: prefix.into(),
            page_size: FILES_PER_COMMIT,
            ..Default::default()
        };
        loop {
            let mut transaction = Transaction::default();
            for file in self.client.call_with_retries(listing.clone()).await?.files {
                let name = format!("files/{}", file.path);
                transaction.writes.push(Write::DeleteFile(DeleteFileRequest { name, ..Default::default() }));
            }
            if transaction.writes.is_empty() {
                return Ok(());
            }
            self.commit_as_owner(transaction).await?;
        }
    }

    /// Repeats the same request while its outcome is unknown.
    async fn commit_as_owner(&self, mut transaction: Transaction) -> Result<CommitResponse, ClientError> {
        transaction.require(OWNER, self.fence);
        let request = CommitRequest {
            parent: self.path.clone(),
            conditions: transaction.conditions.into_iter().map(|kind| CommitCondition { kind: Some(kind) }).collect(),
            writes: transaction.writes.into_iter().map(|kind| CommitWrite { kind: Some(kind) }).collect(),
            ..Default::default()
        };
        self.client.call_with_retries(request).await
    }
}

/// Returns at least the size of the values that a call adds to a commit.
fn size_bytes(changes: &[DatabaseChange], reply: Option<&TableReply>) -> u64 {
    let sizes = changes.iter().flat_map(|change| [change.encoded_len() as u64, change.record_bytes]);
    sizes.fold(reply.map_or(0, Message::encoded_len) as u64, u64::saturating_add)
}

/// Returns the head of the generation that a change ends.
fn retired(change: &DatabaseChange) -> Option<&DatabaseHead> {
    change
        .before
        .as_ref()
        .filter(|before| change.after.as_ref().is_none_or(|after| after.generation != before.generation))
}

fn receipt_of(reply: &TableReply) -> Vec<u8> {
    if reply.encoded_len() <= MAX_RECEIPT_BYTES {
        return reply.encode_to_vec();
    }
    let error = ApiError::new(
        ErrorReason::ResultNotKept,
        "the write took effect, but its result exceeded 128 KiB; read the data again",
    );
    TableReply { error: rpc::Status::from(error).encode_to_vec().into(), ..Default::default() }.encode_to_vec()
}

fn entry(value: impl Into<Bytes>) -> PutEntryRequest {
    PutEntryRequest { value: value.into(), ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(generation: u64, record_bytes: u64) -> [DatabaseChange; 1] {
        let head = |generation| Some(DatabaseHead { generation, ..Default::default() });
        [DatabaseChange { before: head(1), after: head(generation), record_bytes, ..Default::default() }]
    }

    /// Returns the number of calls with such a change that share a commit.
    fn calls_in_commit(changes: &[DatabaseChange]) -> u64 {
        let (mut shared, reply, mut calls) = (Writes::default(), TableReply::default(), 0);
        while shared.has_space_for(changes, &reply) {
            calls += 1;
            let heads = [("head".to_owned(), DatabaseHead { records: calls, ..Default::default() })].into();
            let mut writes = Writes { heads, size_bytes: size_bytes(changes, Some(&reply)), ..Default::default() };
            for key in ["record", "receipt"] {
                writes.others.put_entry(key, PutEntryRequest::default());
            }
            shared.append(writes);
            assert_eq!(shared.heads["head"].records, calls);
        }
        calls
    }

    #[test]
    fn calls_share_a_commit_only_within_its_limits() {
        assert_eq!(calls_in_commit(&change(1, 100)), 63);
        assert_eq!(calls_in_commit(&change(1, 100 << 10)), 3);
        assert_eq!(calls_in_commit(&change(1, INLINE_RECORDS_BYTES + 1)), 0);
        assert_eq!(calls_in_commit(&change(1, u64::MAX)), 0);
        assert_eq!(calls_in_commit(&change(2, 100)), 0);
    }
}
