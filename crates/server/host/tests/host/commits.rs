//! Tests `RoomService.Commit`, which applies several writes to a room as one transaction.

mod conflicts;
mod documents;
mod feeds;
pub mod requests;
mod retries;
mod scopes;
mod writes;

use std::collections::BTreeMap;

use conclave_proto::status::metadata_of;
use conclave_proto::v1::{self, ErrorReason};
use tonic::Status;

use crate::calls::{Caller, id, items, reason, receive_request};

const LAB: &str = "rooms/lab";
const JOBS: &str = "rooms/lab/queues/jobs";
const NOTES: &str = "rooms/lab/documents/notes";
const LEASE: std::time::Duration = std::time::Duration::from_secs(600);

impl Caller {
    pub async fn commit(&self, request: v1::CommitRequest) -> Result<v1::CommitResponse, Status> {
        Ok(self.rooms().commit(self.request(request)).await?.into_inner())
    }

    async fn room_revision(&self) -> u64 {
        self.get_room("lab").await.unwrap().revision
    }

    /// Sends an item to [`JOBS`], receives it, and returns the id of that delivery.
    async fn send_and_receive_one_item(&self) -> v1::DeliveryId {
        self.send(items(JOBS, &["job"])).await.unwrap();
        id(&self.receive(receive_request(JOBS, std::time::Duration::ZERO, LEASE)).await.unwrap()[0])
    }
}

/// Asserts that a commit failed for the `expected` reason, and that the error's metadata names `field`. The metadata
/// `index` must be the number in the brackets of `field`, such as 2 for `writes[2]`. Returns the error's metadata.
#[track_caller]
fn assert_commit_failed_at_field(
    result: Result<v1::CommitResponse, Status>,
    expected: ErrorReason,
    field: &str,
) -> BTreeMap<String, String> {
    let status = result.expect_err(field);
    let metadata = metadata_of(&status);
    let value = |key: &str| metadata.get(key).map(String::as_str);
    let index = field.split(['[', ']']).nth(1);
    assert_eq!((reason(&status), value("field"), value("index")), (expected, Some(field), index), "{status:?}");
    metadata
}
