//! Converts the operation that fires timers in turns to and from its message in `log.proto`.

use conclave_proto::internal::v1::AdvanceInTurnsOperation;
use conclave_proto::internal::v1::advance_in_turns_operation as wire;
use conclave_room::RoomTimers;
use conclave_room::operation::AdvanceInTurns;
use conclave_types::Timestamp;

use super::Rare;
use crate::log::{Decoded, room_uid};

impl Rare for AdvanceInTurns {
    type Message = AdvanceInTurnsOperation;

    fn to_message(&self) -> Self::Message {
        let timers = |RoomTimers { room, deadline }: &RoomTimers| wire::RoomTimers {
            slot: room.slot.0.into(),
            room: room.number.0,
            deadline_ms: deadline.0,
        };
        let turns = self.turns.iter().map(|turn| wire::Turn { timers: turn.iter().map(timers).collect() });
        Self::Message { limit: self.limit, turns: turns.collect() }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let timers = |wire::RoomTimers { slot, room, deadline_ms }: wire::RoomTimers| -> Decoded<RoomTimers> {
            Ok(RoomTimers { room: room_uid(slot, room)?, deadline: Timestamp(deadline_ms) })
        };
        let turns = message.turns.into_iter().map(|turn| turn.timers.into_iter().map(timers).collect());
        Ok(AdvanceInTurns { limit: message.limit, turns: turns.collect::<Decoded<_>>()? })
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn advance_in_turns_has_stable_bytes_and_round_trips() {
        let timers = RoomTimers { room: room_uid(1_u32, 2).unwrap(), deadline: Timestamp(3) };
        let advance = AdvanceInTurns { limit: 4, turns: vec![vec![timers], Vec::new()] };
        assert_eq!(advance.to_message().encode_to_vec(), [8, 4, 18, 8, 10, 6, 8, 1, 16, 2, 24, 3, 18, 0]);
        assert_eq!(AdvanceInTurns::from_message(advance.to_message()).unwrap(), advance);
    }
}
