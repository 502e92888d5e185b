//! Converts the times in responses and events from a shard's time to wall clock time, and delivery times back.
//!
//! The API's descriptors say which fields are times, so a new field needs no code here. The conversion encodes a message
//! again, but runs only while the shard has an [`Offset`]. All other fields keep their bytes, also unknown ones.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytes::Bytes;
use conclave_proto::events::EventBatch;
use conclave_proto::methods::Call;
use conclave_proto::time::{timestamp, timestamp_from_protobuf};
use conclave_proto::wire::{Fields, Value};
use conclave_room::{EarliestDelivery, Operation};
use prost::Message;
use prost_types::field_descriptor_proto::Type;
use prost_types::{DescriptorProto, FileDescriptorSet};

use crate::shard::offset::Offset;

const TIMESTAMP: &str = ".google.protobuf.Timestamp";
const EVENT_BATCH: &str = ".conclave.v1.EventBatch";
/// An item as its sender wrote it. Its `deliver_time` is a wall clock time already.
const NEW_ITEM: &str = ".conclave.v1.NewItem";

static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::of_api);

pub fn convert_response<R: Call>(offset: Offset, response: R::Response) -> R::Response {
    if offset.is_zero() {
        return response;
    }
    SCHEMA.responses.get(R::METHOD.path).and_then(|name| convert(offset, name, &response)).unwrap_or(response)
}

pub fn convert_events(offset: Offset, batch: &mut EventBatch) {
    if !offset.is_zero()
        && let Some(converted) = convert(offset, EVENT_BATCH, batch)
    {
        *batch = converted;
    }
}

/// Converts the delivery times that a sender gave to the shard's time.
pub fn convert_delivery_times(offset: Offset, operation: &mut Operation) {
    let Operation::SendItems(send) = operation else { return };
    for (_, options) in &mut send.options {
        if let EarliestDelivery::At(time) = &mut options.not_before {
            *time = offset.to_shard(*time);
        }
    }
}

fn convert<M: Message + Default>(offset: Offset, type_name: &str, message: &M) -> Option<M> {
    M::decode(Bytes::from(convert_encoded(offset, type_name, &message.encode_to_vec())?)).ok()
}

fn convert_encoded(offset: Offset, type_name: &str, encoded: &[u8]) -> Option<Vec<u8>> {
    if type_name == TIMESTAMP {
        let time = timestamp_from_protobuf(&Message::decode(encoded).ok()?)?;
        return Some(timestamp(offset.to_wall(time)).encode_to_vec());
    }
    let nested = SCHEMA.nested.get(type_name)?;
    let mut converted = Vec::with_capacity(encoded.len());
    let mut fields = Fields::of(encoded);
    while fields.remaining() > 0 {
        let start = encoded.len() - fields.remaining();
        let (number, value) = fields.next()?.ok()?;
        match (nested.get(&number), value) {
            (Some(name), Value::Bytes(inner)) => {
                prost::encoding::bytes::encode(number, &convert_encoded(offset, name, inner)?, &mut converted);
            }
            _ => converted.extend_from_slice(&encoded[start..encoded.len() - fields.remaining()]),
        }
    }
    Some(converted)
}

#[derive(Default)]
struct Schema {
    /// Type of each method's response, by gRPC path.
    responses: BTreeMap<String, String>,
    /// For each message type, the types of the fields that are messages, by field number.
    nested: BTreeMap<String, BTreeMap<u32, String>>,
}

impl Schema {
    fn of_api() -> Schema {
        let mut schema = Schema::default();
        for file in FileDescriptorSet::decode(conclave_proto::FILE_DESCRIPTOR_SET).unwrap_or_default().file {
            schema.add_messages(&format!(".{}", file.package()), &file.message_type);
            for service in &file.service {
                for method in &service.method {
                    let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                    schema.responses.insert(path, method.output_type().to_owned());
                }
            }
        }
        schema
    }

    fn add_messages(&mut self, scope: &str, messages: &[DescriptorProto]) {
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            self.add_messages(&name, &message.nested_type);
            let fields = message.field.iter();
            let fields = fields.filter(|field| field.r#type() == Type::Message && field.type_name() != NEW_ITEM);
            let types = fields.map(|field| (field.number() as u32, field.type_name().to_owned()));
            self.nested.insert(name, types.collect());
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::events::EncodedEvent;
    use conclave_proto::methods::METHODS;
    use conclave_proto::v1;
    use conclave_types::Timestamp;

    use super::*;

    const OFFSET: Offset = Offset { shard: Timestamp(9_000_500), wall: Timestamp(5_000_000) };

    #[test]
    fn schema_has_every_response_and_every_nested_type() {
        assert!(METHODS.iter().all(|method| SCHEMA.nested.contains_key(&SCHEMA.responses[method.path])));
        assert!(SCHEMA.nested.values().flat_map(BTreeMap::values).all(|name| SCHEMA.nested.contains_key(name)));
    }

    #[test]
    fn nested_times_are_converted_but_the_senders_own_time_is_not() {
        let response = |time| {
            let time = Some(timestamp(time));
            let failures = vec![v1::FailedDelivery { time, attempt: 2, ..Default::default() }; 2];
            let item = v1::QueueItem {
                content: Some(v1::NewItem { deliver_time: Some(timestamp(OFFSET.shard)), ..Default::default() }),
                lease_end_time: time,
                dead_letter: Some(v1::DeadLetter { time, failures, ..Default::default() }),
                ..Default::default()
            };
            v1::GetItemResponse { item: Some(item), revision: 7 }
        };
        assert_eq!(convert_response::<v1::GetItemRequest>(OFFSET, response(OFFSET.shard)), response(OFFSET.wall));
    }

    #[test]
    fn converted_event_keeps_unknown_fields() {
        let batch = |time| {
            let mut batch = EventBatch::default();
            // The message has only a varint field with the number 60.
            batch.push(&EncodedEvent::message(4, time, "ada", &[0xe0, 0x03, 5], v1::Lane::Durable, &[]));
            batch
        };
        let mut converted = batch(OFFSET.shard);
        convert_events(OFFSET, &mut converted);
        assert_eq!(converted, batch(OFFSET.wall));
    }
}
