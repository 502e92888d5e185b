//! Encodes and decodes rarely used operations with the generated message types of `log.proto`.
//!
//! Generated code silently skips unknown fields. A replica that skipped a field would apply a different command than
//! its peers and diverge. To detect unknown fields, the decoder checks that the known fields account for all bytes of
//! the message.

mod archive;
mod entries;
mod files;
mod held;
mod outbox;
mod output;
mod pools;
mod room_keys;
mod room_lives;
mod secrets;
mod timers;
pub(super) mod trash;
mod waits;

use conclave_proto::internal::v1 as wire;
use conclave_proto::wire::{Fields, Malformed};
use conclave_room::operation::{
    AddToEntry, AdvanceInTurns, AppendToStream, BeginJobWait, CancelItems, CancelJob, CloseStream, CreateDocument,
    CreateRoomKey, CreateUpload, CreateVersion, DeleteDocument, DeleteEntries, DeleteEntry, DeleteFile, DeleteQueue,
    DeleteSecret, DeleteStream, DeleteUpload, DeleteVersion, FinishUpload, ForgetRoomLives, ImportRecords,
    KeepFileVersion, MoveFile, MoveItems, MoveProject, ParkJob, PurgeItems, PutEntry, PutFile, PutSecret,
    RecordStreamEventCommand, RedeemInvite, RedriveItems, RenameDocument, ResumeRoomLife, RevokeRoomKey, SignalJob,
    SpawnJob, UpdateFileLimits, UpdateJob, UpdateOutbox, UpdateStateLimits, UploadPart,
};
use conclave_room::operation::{AddToTrash, ChangeTrash, InheritRetries, LockRoom, TakeFromTrash};
use conclave_room::{ConsumerStreamEvent, Operation};
use conclave_types::Revision;
use prost::Message;

use super::{Decoded, room_uid, unknown};

/// Conversion between a rarely used operation and its protobuf message.
trait Rare: Sized {
    type Message: Message + Default;

    fn to_message(&self) -> Self::Message;

    fn from_message(message: Self::Message) -> Decoded<Self>;
}

macro_rules! rare_operations {
    ($($field:literal => $name:ident,)*) => {
        /// Expands to a pattern that matches all operations encoded in this module. Use the pattern instead of `_` in a
        /// `match`, so that the compiler reports any operation that has no codec.
        macro_rules! any_operation {
            () => { $(Operation::$name(_))|* };
        }
        pub(super) use any_operation;

        pub(super) fn encode(out: &mut Vec<u8>, operation: &Operation) {
            match operation {
                $(Operation::$name(operation) => prost::encoding::message::encode($field, &operation.to_message(), out),)*
                _ => unreachable!("the caller matched `any_operation`"),
            }
        }

        pub(super) fn decode(field: u32, body: &[u8]) -> Decoded<Operation> {
            match field {
                $($field => $name::from_message(decode_rejecting_unknown_fields(concat!(stringify!($name), "Operation"), body)?).map(Into::into),)*
                _ => Err(unknown("Command", field)),
            }
        }
    };
}

// Lists each rarely used operation with its field number in the `Command` protobuf message.
rare_operations! {
    18 => CreateDocument,
    20 => RenameDocument,
    21 => DeleteDocument,
    26 => CancelItems,
    27 => MoveItems,
    165 => RedriveItems,
    28 => PurgeItems,
    31 => CreateVersion,
    32 => DeleteVersion,
    33 => DeleteQueue,
    35 => RecordStreamEventCommand,
    36 => PutEntry,
    37 => AddToEntry,
    38 => DeleteEntry,
    80 => DeleteEntries,
    39 => UpdateStateLimits,
    41 => PutSecret,
    42 => DeleteSecret,
    43 => CreateRoomKey,
    44 => RedeemInvite,
    45 => RevokeRoomKey,
    46 => PutFile,
    47 => CreateUpload,
    48 => UploadPart,
    49 => FinishUpload,
    50 => DeleteUpload,
    51 => MoveFile,
    52 => DeleteFile,
    53 => UpdateFileLimits,
    54 => KeepFileVersion,
    55 => AppendToStream,
    56 => CloseStream,
    57 => DeleteStream,
    58 => UpdateJob,
    59 => CancelJob,
    130 => BeginJobWait,
    131 => SpawnJob,
    132 => ParkJob,
    133 => SignalJob,
    60 => AdvanceInTurns,
    90 => UpdateOutbox,
    120 => ImportRecords,
    121 => ResumeRoomLife,
    122 => ForgetRoomLives,
    170 => MoveProject,
    140 => InheritRetries,
    150 => ChangeTrash,
    151 => LockRoom,
    152 => AddToTrash,
    153 => TakeFromTrash,
}

/// Decodes a message, and refuses it if it has an unknown field at any depth.
pub(super) fn decode_rejecting_unknown_fields<M: Message + Default>(name: &'static str, body: &[u8]) -> Decoded<M> {
    let message = M::decode(body).map_err(|_| Malformed("an operation is not the message of its field"))?;
    if message.encoded_len() == body.len() {
        return Ok(message);
    }
    let known = message.encode_to_vec();
    let is_known = |number: u32| Fields::of(&known).flatten().any(|(known, _)| known == number);
    match Fields::of(body).flatten().find(|(number, _)| !is_known(*number)) {
        Some((number, _)) => Err(unknown(name, number)),
        None => Err(Malformed("an operation has bytes that belong to none of its fields").into()),
    }
}

impl Rare for CreateDocument {
    type Message = wire::CreateDocumentOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { slot: self.room.slot.0.into(), room: self.room.number.0, document: self.path.to_string() }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(CreateDocument { room: room_uid(message.slot, message.room)?, path: message.document.parse()? })
    }
}

impl Rare for RenameDocument {
    type Message = wire::RenameDocumentOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            from: self.from.to_string(),
            to: self.to.to_string(),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(RenameDocument {
            room: room_uid(message.slot, message.room)?,
            from: message.from.parse()?,
            to: message.to.parse()?,
        })
    }
}

impl Rare for DeleteDocument {
    type Message = wire::DeleteDocumentOperation;

    fn to_message(&self) -> Self::Message {
        let trash = self.trash.as_deref().map(trash::terms_to_message);
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            document: self.path.to_string(),
            trash,
            if_revision: self.if_revision.unwrap_or_default().0,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let trash = message.trash.map(trash::terms_from_message).transpose()?.map(Box::new);
        let if_revision = (message.if_revision > 0).then_some(Revision(message.if_revision));
        Ok(DeleteDocument {
            room: room_uid(message.slot, message.room)?,
            path: message.document.parse()?,
            trash,
            if_revision,
        })
    }
}

impl Rare for CancelItems {
    type Message = wire::CancelItemsOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            queue: self.queue.to_string(),
            items: self.items.clone(),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(CancelItems {
            room: room_uid(message.slot, message.room)?,
            queue: message.queue.parse()?,
            items: message.items,
        })
    }
}

impl Rare for RedriveItems {
    type Message = wire::RedriveItemsOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            queue: self.queue.to_string(),
            items: self.items.clone(),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let room = room_uid(message.slot, message.room)?;
        Ok(RedriveItems { room, queue: message.queue.parse()?, items: message.items })
    }
}

impl Rare for MoveItems {
    type Message = wire::MoveItemsOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            queue: self.queue.to_string(),
            to: self.to.as_ref().map(ToString::to_string).unwrap_or_default(),
            max_items: self.max_items,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(MoveItems {
            room: room_uid(message.slot, message.room)?,
            queue: message.queue.parse()?,
            to: (!message.to.is_empty()).then(|| message.to.parse()).transpose()?,
            max_items: message.max_items,
        })
    }
}

impl Rare for PurgeItems {
    type Message = wire::PurgeItemsOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            queue: self.queue.to_string(),
            max_items: self.max_items,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(PurgeItems {
            room: room_uid(message.slot, message.room)?,
            queue: message.queue.parse()?,
            max_items: message.max_items,
        })
    }
}

impl Rare for CreateVersion {
    type Message = wire::CreateVersionOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            document: self.path.to_string(),
            label: self.label.clone(),
            automatic: self.automatic,
            bytes: self.bytes,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(CreateVersion {
            room: room_uid(message.slot, message.room)?,
            path: message.document.parse()?,
            label: message.label,
            automatic: message.automatic,
            bytes: message.bytes,
        })
    }
}

impl Rare for DeleteVersion {
    type Message = wire::DeleteVersionOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            document: self.path.to_string(),
            version: self.version.0,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(DeleteVersion {
            room: room_uid(message.slot, message.room)?,
            path: message.document.parse()?,
            version: Revision(message.version),
        })
    }
}

impl Rare for DeleteQueue {
    type Message = wire::DeleteQueueOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { slot: self.room.slot.0.into(), room: self.room.number.0, queue: self.queue.to_string() }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(DeleteQueue { room: room_uid(message.slot, message.room)?, queue: message.queue.parse()? })
    }
}

impl Rare for RecordStreamEventCommand {
    type Message = wire::RecordStreamEventOperation;

    fn to_message(&self) -> Self::Message {
        let event = match self.event {
            ConsumerStreamEvent::Started => 1,
            ConsumerStreamEvent::Resumed => 2,
            ConsumerStreamEvent::Disconnected => 3,
        };
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            queue: self.queue.to_string(),
            consumer: self.consumer.clone(),
            participant: self.participant.to_string(),
            event,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let event = match message.event {
            1 => ConsumerStreamEvent::Started,
            2 => ConsumerStreamEvent::Resumed,
            3 => ConsumerStreamEvent::Disconnected,
            _ => return Err(Malformed("unknown stream event").into()),
        };
        Ok(RecordStreamEventCommand {
            room: room_uid(message.slot, message.room)?,
            queue: message.queue.parse()?,
            consumer: message.consumer,
            participant: message.participant.parse()?,
            event,
        })
    }
}
