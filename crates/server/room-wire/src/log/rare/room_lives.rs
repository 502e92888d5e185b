//! Converts the operations on the lives of rooms to and from their messages in `log.proto`.

use conclave_proto::internal::v1 as wire;
use conclave_room::RoomIdentity;
use conclave_room::operation::{ForgetRoomLives, MoveProject, ResumeRoomLife};
use conclave_types::{RoomNumber, Timestamp};

use super::Rare;
use crate::log::{Decoded, room_uid};

impl Rare for ResumeRoomLife {
    type Message = wire::ResumeRoomLifeOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            original_room: self.original.number.0,
            original_create_ms: self.original.create_time.0,
            earlier_end_ms: self.earlier_end.map(|time| time.0),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let original = RoomIdentity {
            number: RoomNumber(message.original_room),
            create_time: Timestamp(message.original_create_ms),
        };
        Ok(ResumeRoomLife {
            room: room_uid(message.slot, message.room)?,
            original,
            earlier_end: message.earlier_end_ms.map(Timestamp),
        })
    }
}

impl Rare for ForgetRoomLives {
    type Message = wire::ForgetRoomLivesOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { project: self.project.to_string() }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(ForgetRoomLives { project: message.project.parse()? })
    }
}

impl Rare for MoveProject {
    type Message = wire::MoveProjectOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { from: self.from.to_string(), to: self.to.as_ref().map(ToString::to_string) }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(MoveProject { from: message.from.parse()?, to: message.to.map(|to| to.parse()).transpose()? })
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn operations_on_lives_have_stable_bytes_and_round_trip() {
        let original = RoomIdentity { number: RoomNumber(3), create_time: Timestamp(4) };
        let resume = ResumeRoomLife { room: room_uid(1_u32, 2).unwrap(), original, earlier_end: Some(Timestamp(5)) };
        assert_eq!(resume.to_message().encode_to_vec(), [8, 1, 16, 2, 24, 3, 32, 4, 40, 5]);
        assert_eq!(ResumeRoomLife::from_message(resume.to_message()).unwrap(), resume);
        let forget = ForgetRoomLives { project: "p".parse().unwrap() };
        assert_eq!(forget.to_message().encode_to_vec(), [10, 1, b'p']);
        assert_eq!(ForgetRoomLives::from_message(forget.to_message()).unwrap(), forget);
        let moving = MoveProject { from: forget.project, to: "q".parse().ok() };
        assert_eq!(moving.to_message().encode_to_vec(), [10, 1, b'p', 18, 1, b'q']);
        assert_eq!(MoveProject::from_message(moving.to_message()).unwrap(), moving);
    }
}
