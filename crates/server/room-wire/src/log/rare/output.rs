//! Encodes the operations on streams and jobs.

use conclave_proto::internal::v1 as wire;
use conclave_room::StepChange;
use conclave_room::operation::{AppendToStream, CancelJob, CloseStream, DeleteStream, UpdateJob};

use super::Rare;
use crate::log::{Decoded, room_uid};
use crate::output::{attempt_to_wire, parse_attempt};

impl Rare for AppendToStream {
    type Message = wire::AppendToStreamOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            path: self.path.to_string(),
            content_type: self.content_type.clone(),
            data: self.data.clone(),
            writer: self.writer.as_ref().map(attempt_to_wire),
            restart: self.restart,
            if_end: self.if_end,
            ttl_ms: self.ttl_ms,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(AppendToStream {
            room: room_uid(message.slot, message.room)?,
            path: message.path.parse()?,
            content_type: message.content_type,
            data: message.data,
            writer: message.writer.map(parse_attempt).transpose()?,
            restart: message.restart,
            if_end: message.if_end,
            ttl_ms: message.ttl_ms,
        })
    }
}

impl Rare for CloseStream {
    type Message = wire::CloseStreamOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            path: self.path.to_string(),
            error: self.error.clone(),
            writer: self.writer.as_ref().map(attempt_to_wire),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(CloseStream {
            room: room_uid(message.slot, message.room)?,
            path: message.path.parse()?,
            error: message.error,
            writer: message.writer.map(parse_attempt).transpose()?,
        })
    }
}

impl Rare for DeleteStream {
    type Message = wire::DeleteStreamOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { slot: self.room.slot.0.into(), room: self.room.number.0, path: self.path.to_string() }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(DeleteStream { room: room_uid(message.slot, message.room)?, path: message.path.parse()? })
    }
}

impl Rare for UpdateJob {
    type Message = wire::UpdateJobOperation;

    fn to_message(&self) -> Self::Message {
        let (failed, nested, forget) = match self.change {
            StepChange::Store { has_failed, is_nested } => (has_failed, is_nested, false),
            StepChange::Forget => (false, false, true),
        };
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            attempt: Some(attempt_to_wire(&self.attempt)),
            progress: self.progress.clone(),
            result: self.result.clone(),
            step: self.step.clone(),
            failed,
            nested,
            forget,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(UpdateJob {
            room: room_uid(message.slot, message.room)?,
            attempt: parse_attempt(message.attempt.unwrap_or_default())?,
            progress: message.progress,
            result: message.result,
            step: message.step,
            change: match message.forget {
                true => StepChange::Forget,
                false => StepChange::Store { has_failed: message.failed, is_nested: message.nested },
            },
        })
    }
}

impl Rare for CancelJob {
    type Message = wire::CancelJobOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            job: self.job.to_string(),
            if_sender: self.if_sender.as_ref().map(ToString::to_string),
            forget: self.forget,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(CancelJob {
            room: room_uid(message.slot, message.room)?,
            job: message.job.parse()?,
            if_sender: message.if_sender.map(|name| name.parse()).transpose()?,
            forget: message.forget,
        })
    }
}
