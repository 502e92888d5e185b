//! Encodes a commit. Each of its writes has the same encoding as in a command of its own.

use conclave_room::CommitCondition;
use conclave_room::operation::Commit;
use conclave_types::Revision;

use super::{bytes, encode_optional_uint, estimate_encoded_operation_bytes, nested, operation, room, uint};

pub(super) fn fields(out: &mut Vec<u8>, commit: &Commit) {
    room(out, commit.room);
    bytes(out, 3, &commit.digest);
    for required in &commit.conditions {
        nested(out, 4, 0, |out| condition(out, required));
    }
    for write in &commit.writes {
        nested(out, 5, estimate_encoded_operation_bytes(write), |out| operation(out, write));
    }
}

fn condition(out: &mut Vec<u8>, condition: &CommitCondition) {
    match condition {
        CommitCondition::Entry { key, revision } => encode_name_and_revision(out, 1, key.as_bytes(), *revision),
        CommitCondition::Unchanged { prefix, since } => encode_name_and_revision(out, 2, prefix.as_bytes(), *since),
        CommitCondition::Delivery { queue, delivery } => nested(out, 3, 0, |out| {
            bytes(out, 1, queue.as_bytes());
            uint(out, 2, delivery.item);
            uint(out, 3, delivery.attempt.into());
        }),
        CommitCondition::Document { path, revision } => encode_name_and_revision(out, 4, path.as_bytes(), *revision),
        CommitCondition::File { path, revision } => encode_name_and_revision(out, 6, path.as_bytes(), *revision),
        CommitCondition::Created { key, revision } => encode_name_and_revision(out, 7, key.as_bytes(), *revision),
        CommitCondition::Etag(etag) => encode_optional_uint(out, 5, Some(*etag)),
    }
}

fn encode_name_and_revision(out: &mut Vec<u8>, field: u32, name: &[u8], revision: Revision) {
    nested(out, field, 0, |out| {
        bytes(out, 1, name);
        uint(out, 2, revision.0);
    });
}
