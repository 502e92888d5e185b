//! Converts the operations on a room's secrets to and from their messages in `log.proto`.

use conclave_proto::internal::v1 as wire;
use conclave_room::EncryptedSecret;
use conclave_room::operation::{DeleteSecret, PutSecret};
use conclave_types::Revision;

use super::Rare;
use crate::log::{Decoded, room_uid};

impl Rare for PutSecret {
    type Message = wire::PutSecretOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            name: self.name.to_string(),
            writer: self.writer.to_string(),
            encrypted_value: self.value.0.clone(),
            if_version: self.if_version.map(|version| version.0),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(PutSecret {
            room: room_uid(message.slot, message.room)?,
            name: message.name.parse()?,
            writer: message.writer.parse()?,
            value: EncryptedSecret(message.encrypted_value),
            if_version: message.if_version.map(Revision),
        })
    }
}

impl Rare for DeleteSecret {
    type Message = wire::DeleteSecretOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            name: self.name.to_string(),
            if_version: self.if_version.map(|version| version.0),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(DeleteSecret {
            room: room_uid(message.slot, message.room)?,
            name: message.name.parse()?,
            if_version: message.if_version.map(Revision),
        })
    }
}
