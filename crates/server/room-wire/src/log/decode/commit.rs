//! Decodes a commit.

use bytes::Bytes;
use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::commit_condition::Kind;
use conclave_proto::wire::{Fields, Malformed};
use conclave_room::operation::Commit;
use conclave_room::{CommitCondition, Operation};
use conclave_types::{DeliveryId, Revision};

use super::{DecodeBatchError, Decoded, Decoder, RoomUidFields, unknown};
use crate::log::rare::decode_rejecting_unknown_fields;

/// Number of the field `commit` in the message `Command`.
pub(super) const FIELD: u32 = 40;

impl Decoder<'_> {
    pub(super) fn commit(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut room, mut digest) = (RoomUidFields::default(), Bytes::new());
        let (mut conditions, mut writes) = (Vec::new(), Vec::new());
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => digest = self.shared(value)?,
                (4, value) => conditions.push(condition(value.bytes()?)?),
                (5, value) => writes.push(self.decode_write_inside_commit(value.bytes()?)?),
                (number, _) => return Err(unknown("CommitOperation", number)),
            }
        }
        Ok(Commit { room: room.uid()?, digest, conditions, writes }.into())
    }

    fn decode_write_inside_commit(&mut self, body: &[u8]) -> Decoded<Operation> {
        Some(self.inner_operation(body)?)
            .filter(Commit::allows)
            .ok_or(Malformed("a write of a commit is not one operation that commits allow").into())
    }
}

fn condition(body: &[u8]) -> Decoded<CommitCondition> {
    let message: wire::CommitCondition = decode_rejecting_unknown_fields("CommitCondition", body)?;
    Ok(match message.kind.ok_or(DecodeBatchError::Missing { message: "CommitCondition", field: "kind" })? {
        Kind::Entry(entry) => CommitCondition::Entry { key: entry.name.parse()?, revision: Revision(entry.revision) },
        Kind::Unchanged(wire::UnchangedPrefix { prefix, since_revision }) => {
            CommitCondition::Unchanged { prefix: prefix.parse()?, since: Revision(since_revision) }
        }
        Kind::Delivery(wire::CurrentDelivery { queue, item, attempt }) => {
            CommitCondition::Delivery { queue: queue.parse()?, delivery: DeliveryId { item, attempt } }
        }
        Kind::Document(document) => {
            CommitCondition::Document { path: document.name.parse()?, revision: Revision(document.revision) }
        }
        Kind::File(file) => CommitCondition::File { path: file.name.parse()?, revision: Revision(file.revision) },
        Kind::Created(entry) => {
            CommitCondition::Created { key: entry.name.parse()?, revision: Revision(entry.revision) }
        }
        Kind::Etag(etag) => CommitCondition::Etag(etag),
    })
}
