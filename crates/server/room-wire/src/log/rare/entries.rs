//! Converts the operations on a room's key-value state to and from their messages in `log.proto`.

use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::entry_write::Condition;
use conclave_room::operation::{AddToEntry, DeleteEntries, DeleteEntry, PutEntry, UpdateStateLimits};
use conclave_room::{EntryCondition, EntryWrite};
use conclave_types::Revision;

use super::Rare;
use crate::log::{DecodeBatchError, Decoded, room_uid};

fn entry_write_to_protobuf(write: &EntryWrite) -> Option<wire::EntryWrite> {
    let condition = write.condition.as_ref().map(|condition| match condition {
        EntryCondition::Absent => Condition::Absent(true),
        EntryCondition::Present => Condition::Absent(false),
        EntryCondition::Revision(revision) => Condition::Revision(revision.0),
        EntryCondition::Unchanged { prefix, since } => {
            Condition::Unchanged(wire::UnchangedPrefix { prefix: prefix.to_string(), since_revision: since.0 })
        }
    });
    Some(wire::EntryWrite {
        slot: write.room.slot.0.into(),
        room: write.room.number.0,
        key: write.key.to_string(),
        writer: write.writer.to_string(),
        return_previous: write.return_previous,
        condition,
    })
}

fn entry_write_from_protobuf(message: Option<wire::EntryWrite>) -> Decoded<EntryWrite> {
    let message = message.ok_or(DecodeBatchError::Missing { message: "an operation on an entry", field: "write" })?;
    Ok(EntryWrite {
        room: room_uid(message.slot, message.room)?,
        key: message.key.parse()?,
        writer: message.writer.parse()?,
        return_previous: message.return_previous,
        condition: match message.condition {
            None => None,
            Some(Condition::Absent(true)) => Some(EntryCondition::Absent),
            Some(Condition::Absent(false)) => Some(EntryCondition::Present),
            Some(Condition::Revision(revision)) => Some(EntryCondition::Revision(Revision(revision))),
            Some(Condition::Unchanged(wire::UnchangedPrefix { prefix, since_revision })) => {
                Some(EntryCondition::Unchanged { prefix: prefix.parse()?, since: Revision(since_revision) })
            }
        },
    })
}

impl Rare for PutEntry {
    type Message = wire::PutEntryOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            write: entry_write_to_protobuf(&self.write),
            value: self.value.clone(),
            headers: self.headers.clone(),
            ttl_ms: self.ttl_ms,
            keeps_expiry: self.keeps_expiry,
        }
    }

    fn from_message(Self::Message { write, value, headers, ttl_ms, keeps_expiry }: Self::Message) -> Decoded<Self> {
        Ok(PutEntry { write: entry_write_from_protobuf(write)?, value, headers, ttl_ms, keeps_expiry })
    }
}

impl Rare for AddToEntry {
    type Message = wire::AddToEntryOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { write: entry_write_to_protobuf(&self.write), delta: self.delta, ttl_ms: self.ttl_ms }
    }

    fn from_message(Self::Message { write, delta, ttl_ms }: Self::Message) -> Decoded<Self> {
        Ok(AddToEntry { write: entry_write_from_protobuf(write)?, delta, ttl_ms })
    }
}

impl Rare for DeleteEntry {
    type Message = wire::DeleteEntryOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { write: entry_write_to_protobuf(&self.write) }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(DeleteEntry { write: entry_write_from_protobuf(message.write)? })
    }
}

impl Rare for DeleteEntries {
    type Message = wire::DeleteEntriesOperation;

    fn to_message(&self) -> Self::Message {
        let (slot, room) = (self.room.slot.0.into(), self.room.number.0);
        let after = self.after.as_ref().map(ToString::to_string);
        Self::Message { slot, room, prefix: self.prefix.to_string(), after, writer: self.writer.to_string() }
    }

    fn from_message(Self::Message { slot, room, prefix, after, writer }: Self::Message) -> Decoded<Self> {
        let after = after.map(|key| key.parse()).transpose()?;
        Ok(DeleteEntries { room: room_uid(slot, room)?, prefix: prefix.parse()?, after, writer: writer.parse()? })
    }
}

impl Rare for UpdateStateLimits {
    type Message = wire::UpdateStateLimitsOperation;

    fn to_message(&self) -> Self::Message {
        let UpdateStateLimits { room, max_entries, max_bytes, max_changes, max_change_bytes } = *self;
        let (slot, room) = (room.slot.0.into(), room.number.0);
        Self::Message { slot, room, max_entries, max_bytes, max_changes, max_change_bytes }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let Self::Message { slot, room, max_entries, max_bytes, max_changes, max_change_bytes } = message;
        Ok(UpdateStateLimits { room: room_uid(slot, room)?, max_entries, max_bytes, max_changes, max_change_bytes })
    }
}
