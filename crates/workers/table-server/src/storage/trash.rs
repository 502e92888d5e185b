//! Hands the records of a deleted database to the trash, and takes them back. The hosts erase them when the entry ends.

use conclave_client::ClientError;
use conclave_proto::internal::v1::{DatabaseChange, DatabaseHead, Discard, TableCall};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{AddToTrash, ReadTrashRecordsRequest, TakeFromTrash, TrashEntry};
use prost::Message;

use super::{Storage, log_prefix};

pub(super) fn add(head: &DatabaseHead, discard: &Discard, call: &TableCall) -> Write {
    let Discard { kind, path, branch, purge } = discard.clone();
    let (room, deleter) = (format!("rooms/{}", call.room), call.participant.clone());
    let entry = Some(TrashEntry { room, kind, path, branch, deleter, ..Default::default() });
    Write::AddToTrash(AddToTrash { prefix: log_prefix(head), entry, payload: head.encode_to_vec().into(), purge })
}

pub(super) fn take(change: &DatabaseChange) -> Option<Write> {
    let revision = change.restored_revision;
    (revision > 0).then_some(Write::TakeFromTrash(TakeFromTrash { revision }))
}

impl Storage {
    /// Returns the id of the trash's entry with this revision, or an empty text if there is none.
    pub(super) async fn trash_id(&self, revision: u64) -> Result<String, ClientError> {
        let request = ReadTrashRecordsRequest {
            parent: self.path.clone(),
            first_revision: revision,
            last_revision: revision,
            ..Default::default()
        };
        let record = self.client.call_with_retries(request).await?.records.pop();
        Ok(record.and_then(|record| record.entry).unwrap_or_default().id)
    }
}
