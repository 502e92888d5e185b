//! Commits the changes of one call, and removes the generations that commits have replaced.

use bytes::Bytes;
use conclave_client::ClientError;
use conclave_edge::Transaction;
use conclave_proto::google::rpc;
use conclave_proto::internal::v1::{DatabaseChange, DatabaseHead, TableReply};
use conclave_proto::status::ApiError;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    CommitCondition, CommitRequest, CommitWrite, DeleteEntriesRequest, DeleteFileRequest, ErrorReason,
    ListFilesRequest, PutEntryRequest,
};
use prost::Message;

use super::{GARBAGE, OWNER, RECEIPT_TTL, RECEIPTS, Storage, head_key, log_prefix, record_key};
use crate::server::{Engine, Failure};

/// Shares of a commit's 512 KiB for records and for the receipt. Heads take the rest.
const INLINE_RECORDS_BYTES: u64 = 192 << 10;
const MAX_RECEIPT_BYTES: usize = 128 << 10;
/// Number of files that one commit deletes.
const FILES_PER_COMMIT: u32 = 128;

impl Storage {
    /// Stores all changes, with the records that `engine` sends next, or none. Returns true if that leaves garbage.
    pub async fn commit(
        &self,
        changes: &[DatabaseChange],
        engine: &mut Engine,
        receipt: Option<(&str, &TableReply)>,
    ) -> Result<bool, Failure> {
        let mut transaction = Transaction::default();
        let mut inline_bytes = INLINE_RECORDS_BYTES;
        for change in changes {
            match (&change.before, &change.after) {
                (_, Some(head)) => transaction.put_entry(&head_key(head), entry(head.encode_to_vec())),
                (Some(head), None) => transaction.delete(&head_key(head)),
                (None, None) => {}
            }
            if let Some(head) = retired(change) {
                transaction.put_entry(&format!("{GARBAGE}{}", log_prefix(head)), PutEntryRequest::default());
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
        if let Some((name, reply)) = receipt {
            let put = PutEntryRequest { ttl: RECEIPT_TTL.try_into().ok(), ..entry(receipt_of(reply)) };
            transaction.put_entry(&format!("{RECEIPTS}{name}"), put);
        }
        self.commit_as_owner(transaction).await?;
        Ok(changes.iter().any(|change| retired(change).is_some()))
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
    async fn commit_as_owner(&self, mut transaction: Transaction) -> Result<(), ClientError> {
        transaction.require(OWNER, self.fence);
        let request = CommitRequest {
            parent: self.path.clone(),
            conditions: transaction.conditions.into_iter().map(|kind| CommitCondition { kind: Some(kind) }).collect(),
            writes: transaction.writes.into_iter().map(|kind| CommitWrite { kind: Some(kind) }).collect(),
            ..Default::default()
        };
        self.client.call_with_retries(request).await.map(drop)
    }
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
