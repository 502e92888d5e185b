//! Builds commits for the room [`LAB`], and their conditions and writes. The builders pass resource names on unchanged,
//! without adding the room's prefix.

use bytes::Bytes;
use conclave_proto::v1;
use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;

use super::LAB;
use crate::calls::items;

pub fn commit(writes: impl IntoIterator<Item = Write>) -> v1::CommitRequest {
    commit_if([], writes)
}

pub fn commit_if(
    conditions: impl IntoIterator<Item = Condition>,
    writes: impl IntoIterator<Item = Write>,
) -> v1::CommitRequest {
    v1::CommitRequest {
        parent: LAB.into(),
        conditions: conditions.into_iter().map(|kind| v1::CommitCondition { kind: Some(kind) }).collect(),
        writes: writes.into_iter().map(|kind| v1::CommitWrite { kind: Some(kind) }).collect(),
        request_id: String::new(),
    }
}

pub fn entry_at(name: &str, revision: u64) -> Condition {
    Condition::Entry(v1::EntryRevision { name: name.into(), revision })
}

pub fn unchanged(prefix: &str, since_revision: u64) -> Condition {
    Condition::Unchanged(v1::UnchangedPrefix { prefix: prefix.into(), since_revision })
}

pub fn in_flight(queue: &str, id: v1::DeliveryId) -> Condition {
    Condition::Delivery(v1::CurrentDelivery { parent: queue.into(), id: Some(id) })
}

pub fn document_at(name: &str, revision: u64) -> Condition {
    Condition::Document(v1::DocumentRevision { name: name.into(), revision })
}

pub fn etag(etag: &str) -> Condition {
    Condition::Etag(etag.into())
}

pub fn put(name: &str, value: impl Into<Bytes>) -> Write {
    Write::PutEntry(v1::PutEntryRequest { name: name.into(), value: value.into(), ..Default::default() })
}

pub fn add(name: &str, delta: i64) -> Write {
    Write::AddToEntry(v1::AddToEntryRequest { name: name.into(), delta, ..Default::default() })
}

pub fn delete(name: &str) -> Write {
    Write::DeleteEntry(v1::DeleteEntryRequest { name: name.into(), ..Default::default() })
}

pub fn send(queue: &str, bodies: &[&str]) -> Write {
    Write::SendItems(items(queue, bodies))
}

pub fn ack(queue: &str, deliveries: &[v1::DeliveryId]) -> Write {
    let (parent, deliveries) = (queue.into(), deliveries.to_vec());
    Write::AckDeliveries(v1::AckDeliveriesRequest { parent, deliveries, ..Default::default() })
}

pub fn nack(queue: &str, deliveries: &[v1::DeliveryId]) -> Write {
    let (parent, deliveries) = (queue.into(), deliveries.to_vec());
    Write::NackDeliveries(v1::NackDeliveriesRequest { parent, deliveries, ..Default::default() })
}

pub fn post(room: &str, body: impl Into<Bytes>) -> Write {
    let message = v1::NewMessage { r#type: "chat".into(), body: body.into(), ..Default::default() };
    Write::PostMessage(v1::PostMessageRequest { parent: room.into(), message: Some(message), ..Default::default() })
}

pub fn push(document: &str, update: Bytes) -> Write {
    Write::PushUpdate(v1::PushUpdateRequest { name: document.into(), update, ..Default::default() })
}

/// Encodes the first update of a Yjs client, which inserts one binary element of `bytes` bytes. A host validates and
/// compacts such an update quickly, however large it is.
pub fn binary_update(client: u64, bytes: usize) -> Bytes {
    const BINARY: u8 = 3;
    // The update has one client with one block.
    let mut update = vec![1, 1];
    prost::encoding::encode_varint(client, &mut update);
    // The block is at clock 0, and its parent is the root type `b`.
    update.extend([0, BINARY, 1, 1, b'b']);
    prost::encoding::encode_varint(bytes as u64, &mut update);
    // The binary content consists of `bytes` zeros. One more zero encodes the update's empty delete set.
    [update, vec![0; bytes + 1]].concat().into()
}
