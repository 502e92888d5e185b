//! Encodes and decodes the operation that gives a queue the settings of its pool.

use conclave_proto::internal::v1 as wire;
use conclave_room::Retries;
use conclave_room::operation::InheritRetries;

use super::Rare;
use crate::log::{Decoded, room_uid};

impl Rare for InheritRetries {
    type Message = wire::InheritRetriesOperation;

    fn to_message(&self) -> Self::Message {
        let Retries { max_attempts, backoff_ms, max_backoff_ms } = self.retries;
        let (slot, room, queue) = (self.room.slot.0.into(), self.room.number.0, self.queue.to_string());
        Self::Message { slot, room, queue, max_attempts, backoff_ms, max_backoff_ms }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let Self::Message { slot, room, queue, max_attempts, backoff_ms, max_backoff_ms } = message;
        let retries = Retries { max_attempts, backoff_ms, max_backoff_ms };
        Ok(InheritRetries { room: room_uid(slot, room)?, queue: queue.parse()?, retries })
    }
}
