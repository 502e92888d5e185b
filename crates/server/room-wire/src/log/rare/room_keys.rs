//! Converts the operations on room keys to and from their messages in `log.proto`.

use conclave_proto::internal::v1 as wire;
use conclave_room::operation::{CreateRoomKey, RedeemInvite, RevokeRoomKey};
use conclave_room::{InviteSettings, RoomKeyFormat};
use conclave_types::RoomKeyNumber;

use super::Rare;
use crate::log::{Decoded, room_uid};

impl Rare for CreateRoomKey {
    type Message = wire::CreateRoomKeyOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            participant: self.participant.to_string(),
            role: self.role.clone(),
            scopes: self.scopes.clone(),
            prefix: self.format.prefix.clone(),
            short: self.format.short,
            ttl_ms: self.ttl_ms,
            replace: self.replace,
            makers: self.makers.clone(),
            invite: self
                .invite
                .clone()
                .map(|InviteSettings { prefix, ttl_ms }| wire::InviteSettings { prefix, ttl_ms }),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(CreateRoomKey {
            room: room_uid(message.slot, message.room)?,
            participant: message.participant.parse()?,
            role: message.role,
            scopes: message.scopes,
            format: RoomKeyFormat { prefix: message.prefix, short: message.short },
            ttl_ms: message.ttl_ms,
            replace: message.replace,
            makers: message.makers,
            invite: message.invite.map(|wire::InviteSettings { prefix, ttl_ms }| InviteSettings { prefix, ttl_ms }),
        })
    }
}

impl Rare for RedeemInvite {
    type Message = wire::RedeemInviteOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { slot: self.room.slot.0.into(), room: self.room.number.0, number: self.number.0 }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(RedeemInvite { room: room_uid(message.slot, message.room)?, number: RoomKeyNumber(message.number) })
    }
}

impl Rare for RevokeRoomKey {
    type Message = wire::RevokeRoomKeyOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            number: self.number.0,
            keep_made: self.keep_made,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(RevokeRoomKey {
            room: room_uid(message.slot, message.room)?,
            number: RoomKeyNumber(message.number),
            keep_made: message.keep_made,
        })
    }
}
