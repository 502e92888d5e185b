//! Converts the operation on a shard's outbox to and from its message in `log.proto`.

use conclave_proto::internal::v1 as wire;
use conclave_room::PresenceChange;
use conclave_room::operation::UpdateOutbox;

use super::Rare;
use crate::log::{Decoded, room_uid};

impl Rare for UpdateOutbox {
    type Message = wire::UpdateOutboxOperation;

    fn to_message(&self) -> Self::Message {
        let change = |change: &PresenceChange| wire::PresenceChange {
            slot: change.room.slot.0.into(),
            room: change.room.number.0,
            participant: change.participant.to_string(),
            identity: change.identity.to_string(),
            role: change.role.clone(),
            joined: change.joined,
        };
        Self::Message { handled: self.handled, presence: self.presence.iter().map(change).collect() }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let presence = message.presence.into_iter().map(presence_change).collect::<Decoded<_>>()?;
        Ok(UpdateOutbox { handled: message.handled, presence })
    }
}

fn presence_change(message: wire::PresenceChange) -> Decoded<PresenceChange> {
    Ok(PresenceChange {
        room: room_uid(message.slot, message.room)?,
        participant: message.participant.parse()?,
        identity: message.identity.parse()?,
        role: message.role,
        joined: message.joined,
    })
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn outbox_update_has_stable_bytes_and_round_trips() {
        let (participant, identity) = ("a".parse().unwrap(), "b".parse().unwrap());
        let change =
            PresenceChange { room: room_uid(1_u32, 2).unwrap(), participant, identity, role: "c".into(), joined: true };
        let update = UpdateOutbox { handled: 7, presence: vec![change] };
        let bytes = [8, 7, 18, 15, 8, 1, 16, 2, 26, 1, b'a', 34, 1, b'b', 42, 1, b'c', 48, 1];
        assert_eq!(update.to_message().encode_to_vec(), bytes);
        assert_eq!(UpdateOutbox::from_message(update.to_message()).unwrap(), update);
    }
}
