//! Converts the operations of the trash to and from their messages in `log_trash.proto`.

use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::change_trash_operation::Change;
use conclave_room::operation::{ChangeTrash, LockRoom};
use conclave_room::{TrashChange, TrashTerms};
use conclave_types::{Revision, Timestamp};

use super::Rare;
use crate::log::{DecodeBatchError, Decoded, room_uid};

pub(in crate::log) fn terms_to_message(terms: &TrashTerms) -> wire::TrashTerms {
    let &TrashTerms { ref deleter, wall_time, period_ms, max_bytes, size_bytes } = terms;
    wire::TrashTerms { deleter: deleter.to_string(), wall_ms: wall_time.0, period_ms, max_bytes, size_bytes }
}

pub(in crate::log) fn terms_from_message(message: wire::TrashTerms) -> Decoded<TrashTerms> {
    let wire::TrashTerms { deleter, wall_ms, period_ms, max_bytes, size_bytes } = message;
    Ok(TrashTerms { deleter: deleter.parse()?, wall_time: Timestamp(wall_ms), period_ms, max_bytes, size_bytes })
}

impl Rare for ChangeTrash {
    type Message = wire::ChangeTrashOperation;

    fn to_message(&self) -> Self::Message {
        let change = Some(match &self.change {
            TrashChange::Restore { participant, new_path } => Change::Restore(wire::RestoreFromTrash {
                participant: participant.to_string(),
                new_path: new_path.as_ref().map(ToString::to_string).unwrap_or_default(),
            }),
            TrashChange::Purge => Change::Purge(true),
            TrashChange::TableBytes(bytes) => Change::TableBytes(*bytes),
        });
        Self::Message { slot: self.room.slot.0.into(), room: self.room.number.0, revision: self.revision.0, change }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let missing = DecodeBatchError::Missing { message: "ChangeTrashOperation", field: "change" };
        let change = match message.change.ok_or(missing)? {
            Change::Restore(wire::RestoreFromTrash { participant, new_path }) => TrashChange::Restore {
                participant: participant.parse()?,
                new_path: (!new_path.is_empty()).then(|| new_path.parse()).transpose()?,
            },
            Change::Purge(_) => TrashChange::Purge,
            Change::TableBytes(bytes) => TrashChange::TableBytes(bytes),
        };
        Ok(ChangeTrash { room: room_uid(message.slot, message.room)?, revision: Revision(message.revision), change })
    }
}

impl Rare for LockRoom {
    type Message = wire::LockRoomOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { slot: self.room.slot.0.into(), room: self.room.number.0, locked: self.is_locked }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(LockRoom { room: room_uid(message.slot, message.room)?, is_locked: message.locked })
    }
}

#[cfg(test)]
mod tests {
    use conclave_room::operation::{DeleteDocument, DeleteFile, DeleteRoom};
    use conclave_room::{Command, FileCondition, FileWrite, Operation, Origin};
    use prost::Message;

    use super::*;
    use crate::log::{decode_batch, encode_batch};

    #[test]
    fn operations_of_the_trash_have_stable_bytes_and_round_trip() {
        let (room, ann) = (room_uid(1_u32, 2).unwrap(), || "a".parse().unwrap());
        let terms = TrashTerms { deleter: ann(), wall_time: Timestamp(2), period_ms: 3, max_bytes: 4, size_bytes: 5 };
        assert_eq!(terms_to_message(&terms).encode_to_vec(), [10, 1, b'a', 16, 2, 24, 3, 32, 4, 40, 5]);
        let change = |change| ChangeTrash { room, revision: Revision(3), change };
        assert_eq!(change(TrashChange::Purge).to_message().encode_to_vec(), [8, 1, 16, 2, 24, 3, 40, 1]);
        let trash = || Some(Box::new(terms.clone()));
        let write = FileWrite { room, path: "p".parse().unwrap(), writer: ann(), condition: FileCondition::Always };
        let operations: [Operation; 8] = [
            change(TrashChange::Restore { participant: ann(), new_path: None }).into(),
            change(TrashChange::Restore { participant: ann(), new_path: "q".parse().ok() }).into(),
            change(TrashChange::Purge).into(),
            change(TrashChange::TableBytes(0)).into(),
            LockRoom { room, is_locked: true }.into(),
            DeleteRoom { trash: trash(), ignores_lock: true, ..DeleteRoom::erasing(room) }.into(),
            DeleteDocument {
                room,
                path: "p".parse().unwrap(),
                trash: trash(),
                if_revision: Some(conclave_types::Revision(7)),
            }
            .into(),
            DeleteFile { write, trash: trash() }.into(),
        ];
        let commands = operations.map(|operation| Command { origin: Origin::Host, operation });
        assert_eq!(decode_batch(encode_batch(Timestamp(1), &commands)).unwrap().1, commands);
    }
}
