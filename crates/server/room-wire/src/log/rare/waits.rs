//! Encodes the operations by which jobs wait.

use conclave_proto::internal::v1 as wire;
use conclave_proto::wire::Malformed;
use conclave_room::operation::{BeginJobWait, ParkJob, SignalJob, SpawnJob};
use conclave_room::{EarliestDelivery, ItemOptions, Signal};
use conclave_types::Timestamp;
use conclave_types::limits::MAX_PRIORITY;

use super::Rare;
use crate::log::{Decoded, room_uid};
use crate::output::{attempt_to_wire, parse_attempt};

impl Rare for BeginJobWait {
    type Message = wire::BeginJobWaitOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            attempt: Some(attempt_to_wire(&self.attempt)),
            step: self.step.clone(),
            signal: self.signal.clone(),
            timeout_ms: self.timeout_ms,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(BeginJobWait {
            room: room_uid(message.slot, message.room)?,
            attempt: parse_attempt(message.attempt.unwrap_or_default())?,
            step: message.step,
            signal: message.signal,
            timeout_ms: message.timeout_ms,
        })
    }
}

impl Rare for SpawnJob {
    type Message = wire::SpawnJobOperation;

    fn to_message(&self) -> Self::Message {
        let (delay_ms, deliver_time) = match self.options.not_before {
            EarliestDelivery::Now => (None, None),
            EarliestDelivery::After(ms) => (Some(ms), None),
            EarliestDelivery::At(time) => (None, Some(time.0)),
        };
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            attempt: Some(attempt_to_wire(&self.attempt)),
            step: self.step.clone(),
            sees_error: self.sees_error,
            queue: self.queue.to_string(),
            sender: self.sender.to_string(),
            item: self.item.clone(),
            priority: self.options.priority.into(),
            delay_ms,
            deliver_time,
            ttl_ms: self.options.ttl_ms,
            group: self.options.group.clone(),
            keep_result_ms: self.options.keep_result_ms,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let priority = u8::try_from(message.priority).ok().filter(|_| message.priority <= MAX_PRIORITY);
        let options = ItemOptions {
            priority: priority.ok_or(Malformed("a priority is over 9"))?,
            not_before: match (message.delay_ms, message.deliver_time) {
                (Some(ms), _) => EarliestDelivery::After(ms),
                (None, Some(time)) => EarliestDelivery::At(Timestamp(time)),
                (None, None) => EarliestDelivery::Now,
            },
            ttl_ms: message.ttl_ms,
            group: message.group,
            keep_result_ms: message.keep_result_ms,
            ..ItemOptions::default()
        };
        Ok(SpawnJob {
            room: room_uid(message.slot, message.room)?,
            attempt: parse_attempt(message.attempt.unwrap_or_default())?,
            step: message.step,
            sees_error: message.sees_error,
            queue: message.queue.parse()?,
            sender: message.sender.parse()?,
            item: message.item,
            options,
        })
    }
}

impl Rare for ParkJob {
    type Message = wire::ParkJobOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            attempt: Some(attempt_to_wire(&self.attempt)),
            steps: self.steps.clone(),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(ParkJob {
            room: room_uid(message.slot, message.room)?,
            attempt: parse_attempt(message.attempt.unwrap_or_default())?,
            steps: message.steps,
        })
    }
}

impl Rare for SignalJob {
    type Message = wire::SignalJobOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            job: self.job.to_string(),
            signal: self.name.clone(),
            value: self.signal.value.clone(),
            signaller: self.signal.signaller.to_string(),
            if_sender: self.if_sender,
            if_first: self.if_first,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(SignalJob {
            room: room_uid(message.slot, message.room)?,
            job: message.job.parse()?,
            name: message.signal,
            signal: Signal { signaller: message.signaller.parse()?, value: message.value },
            if_sender: message.if_sender,
            if_first: message.if_first,
        })
    }
}
