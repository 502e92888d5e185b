//! Converts the import of archived records to and from its message in `log.proto`.

use conclave_proto::internal::v1 as wire;
use conclave_room::operation::ImportRecords;

use super::Rare;
use crate::archive;
use crate::log::{Decoded, room_uid};

impl Rare for ImportRecords {
    type Message = wire::ImportRecordsOperation;

    fn to_message(&self) -> Self::Message {
        let record = |record| archive::record(self.room, record).expect("the leader has encoded each item and message");
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            records: self.records.iter().cloned().map(record).collect(),
            publish_as: self.publish_as.as_ref().map(ToString::to_string).unwrap_or_default(),
            max_shard_bytes: self.max_shard_bytes,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(ImportRecords {
            room: room_uid(message.slot, message.room)?,
            records: message.records.into_iter().map(archive::parse).collect::<Result<_, _>>()?,
            publish_as: (!message.publish_as.is_empty()).then(|| message.publish_as.parse()).transpose()?,
            max_shard_bytes: message.max_shard_bytes,
        })
    }
}
