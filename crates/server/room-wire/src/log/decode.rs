//! Decodes a batch without copying payloads: items, updates, messages and request ids stay slices of the entry.
//!
//! The decoder is stricter than protobuf: an unknown field is an error, because skipping data written by another
//! version would make replicas diverge.

mod again;
mod commit;
mod conditional;
mod documents;
mod origins;
mod queues;

use std::collections::BTreeMap;
use std::str::FromStr;

use bytes::Bytes;
use conclave_proto::wire::{Fields, Malformed, Value};
use conclave_room::operation::{
    AckDeliveries, AttachSession, CreateRoom, DeleteRoom, LeaseItems, MergedSends, SendItems, UpdateRoom,
};
use conclave_room::{Advance, Command, MessageRetention, Operation, Receiver, Stamp};
use conclave_types::{
    AttachmentNumber, DeliveryId, DocumentPath, FeatureLevel, NameError, ParticipantName, ProjectId, QueueName,
    RoomUid, Sequence, SessionId, Timestamp,
};

use super::{
    DecodeBatchError, Decoded, RecentNames, feature_level_of_schema, rare, room_uid, schema_of, slot, unknown,
};
use again::PreviousCommands;

pub(super) fn batch(entry: &Bytes, names: &mut RecentNames) -> Decoded<(Stamp, Vec<Command>)> {
    let mut decoder =
        Decoder { entry, commands: Vec::with_capacity(EXPECTED_COMMANDS), before: PreviousCommands::default(), names };
    let (mut schema, mut time) = (0, Timestamp(0));
    for field in Fields::of(entry) {
        match field? {
            (1, value) => schema = decode_u32_field(value)?,
            (2, value) => time = Timestamp(value.uint()?),
            // Field 3 is a command. The encoder writes the schema number before the commands, so `schema` is already
            // set. Decode the command only if this software version supports the schema.
            (3, value) if feature_level_of_schema(schema).is_some() => decoder.take(value.bytes()?)?,
            (3, _) => break,
            (number, _) => return Err(unknown("Batch", number)),
        }
    }
    let known = schema_of(FeatureLevel::LATEST);
    let level = feature_level_of_schema(schema).ok_or(DecodeBatchError::UnknownSchema { found: schema, known })?;
    Ok((Stamp { time, level }, decoder.commands))
}

/// Initial capacity of the list of decoded commands. Over many rooms, a section rarely has more.
const EXPECTED_COMMANDS: usize = 4;

/// Decoder for the commands of one log entry.
struct Decoder<'a> {
    entry: &'a Bytes,
    /// Commands decoded so far.
    commands: Vec<Command>,
    /// Indexes into `commands`. They identify the earlier commands from which a later command may take the fields that
    /// its encoding omits.
    before: PreviousCommands,
    names: &'a mut RecentNames,
}

impl Decoder<'_> {
    fn take(&mut self, message: &[u8]) -> Decoded<()> {
        let command = self.command(message)?;
        self.before.note(self.commands.len(), &command);
        self.commands.push(command);
        Ok(())
    }

    fn command(&mut self, message: &[u8]) -> Decoded<Command> {
        let (mut origin, mut operation) = (None, None);
        for field in Fields::of(message) {
            let (number, value) = field?;
            let body = value.bytes()?;
            match number {
                1..=5 if origin.is_some() => return Err(Malformed("two origins").into()),
                1..=5 => origin = Some(self.origin(number, body)?),
                _ if operation.is_some() => return Err(Malformed("two operations").into()),
                _ => operation = Some(self.operation(number, body)?),
            }
        }
        let origin = origin.ok_or(DecodeBatchError::Missing { message: "Command", field: "origin" })?;
        let operation = operation.ok_or(DecodeBatchError::Missing { message: "Command", field: "operation" })?;
        Ok(Command { origin, operation })
    }

    fn operation(&mut self, kind: u32, body: &[u8]) -> Decoded<Operation> {
        match kind {
            10 => self.create_room(body),
            11 => self.update_room(body),
            12 => delete_room(body),
            13 => self.attach_session(body),
            14 => self.send_items(body),
            15 => self.decode_lease_items(body),
            16 => self.ack_deliveries(body),
            17 => advance(body),
            19 => self.push_update(body),
            22 => self.post_message(body),
            23 => self.nack_deliveries(body),
            24 => self.extend_leases(body),
            25 => self.configure_queue(body),
            29 => self.send_again(body),
            30 => self.push_again(body),
            34 => self.decode_merged_sends(body),
            commit::FIELD => self.commit(body),
            conditional::FIELD => self.conditional(body),
            _ => rare::decode(kind, body),
        }
    }

    fn create_room(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut slot_number, mut project, mut room) = (0, "", "");
        let (mut metadata, mut annotations) = (BTreeMap::new(), BTreeMap::new());
        for field in Fields::of(body) {
            match field? {
                (1, value) => slot_number = value.uint()?,
                (2, value) => project = value.text()?,
                (3, value) => room = value.text()?,
                (4, value) => metadata = labels(value)?,
                (5, value) => annotations = labels(value)?,
                (number, _) => return Err(unknown("CreateRoomOperation", number)),
            }
        }
        Ok(Operation::CreateRoom(CreateRoom {
            slot: slot(slot_number)?,
            project: self.project(project)?,
            room: room.parse()?,
            metadata,
            annotations,
        }))
    }

    fn update_room(&self, body: &[u8]) -> Decoded<Operation> {
        let (mut room, mut expected_etag) = (RoomUidFields::default(), None);
        let (mut metadata, mut annotations, mut retention) = (None, None, None);
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => metadata = Some(labels(value)?),
                (4, value) => annotations = Some(labels(value)?),
                (5, value) => expected_etag = Some(value.uint()?),
                (6, value) => retention = Some(message_retention(value.bytes()?)?),
                (number, _) => return Err(unknown("UpdateRoomOperation", number)),
            }
        }
        Ok(Operation::UpdateRoom(UpdateRoom { room: room.uid()?, metadata, annotations, retention, expected_etag }))
    }

    fn attach_session(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut room, mut session, mut owner) = (RoomUidFields::default(), None, "");
        let (mut presented, mut issued, mut unacknowledged) = (0, 0, false);
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => session = Some(decode_session_id(value)?),
                (4, value) => owner = value.text()?,
                (5, value) => presented = value.uint()?,
                (6, value) => issued = value.uint()?,
                (7, value) => unacknowledged = value.flag()?,
                (number, _) => return Err(unknown("AttachSessionOperation", number)),
            }
        }
        Ok(Operation::AttachSession(AttachSession {
            room: room.uid()?,
            session: session
                .ok_or(DecodeBatchError::Missing { message: "AttachSessionOperation", field: "session" })?,
            owner: self.participant(owner)?,
            presented: AttachmentNumber(presented),
            issued: Timestamp(issued),
            unacknowledged,
        }))
    }

    fn send_items(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut room, mut queue, mut create, mut sender) = (RoomUidFields::default(), "", false, "");
        let (mut items, mut options) = (Vec::with_capacity(1), Vec::new());
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => queue = value.text()?,
                (4, value) => create = value.flag()?,
                (5, value) => sender = value.text()?,
                (6, value) => items.push(self.shared(value)?),
                (7, value) => options.push(self.item_options(value.bytes()?)?),
                (number, _) => return Err(unknown("SendItemsOperation", number)),
            }
        }
        Ok(Operation::SendItems(SendItems {
            room: room.uid()?,
            queue: self.queue(queue)?,
            create,
            sender: self.participant(sender)?,
            items,
            options,
        }))
    }

    /// Decodes a `MergedSends`: several queue sends of one session, combined into one command. A `MergedSends` uses the
    /// same protobuf message as `SendItems`, with one item per send.
    fn decode_merged_sends(&mut self, body: &[u8]) -> Decoded<Operation> {
        match self.send_items(body)? {
            Operation::SendItems(SendItems { room, queue, create, sender, items, options }) if options.is_empty() => {
                Ok(Operation::MergedSends(MergedSends { room, queue, create, sender, items }))
            }
            _ => Err(Malformed("an item of a run asks for something").into()),
        }
    }

    fn decode_lease_items(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut room, mut queue, mut create, mut again) = (RoomUidFields::default(), "", false, false);
        let (mut max_items, mut lease_ms, mut consumer) = (0, 0, "");
        let (mut receiver, mut take, mut window) = (Receiver::Unnamed, false, 0);
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => queue = value.text()?,
                (4, value) => create = value.flag()?,
                (5, value) => max_items = decode_u32_field(value)?,
                (6, value) => lease_ms = value.uint()?,
                (7, value) => consumer = value.text()?,
                (8, value) => receiver = decode_session_receiver(value.bytes()?)?,
                (9, value) => receiver = self.decode_unary_call_receiver(value.bytes()?)?,
                (10, value) => again = value.flag()?,
                (11, value) => take = value.flag()?,
                (12, value) => window = decode_u32_field(value)?,
                (13, value) => receiver = self.consumer_receiver(value.bytes()?)?,
                (number, _) => return Err(unknown("LeaseItemsOperation", number)),
            }
        }
        Ok(Operation::LeaseItems(LeaseItems {
            room: room.uid()?,
            queue: self.queue(queue)?,
            create,
            max_items,
            lease_ms,
            consumer: consumer.to_owned(),
            receiver,
            again,
            take,
            window,
        }))
    }

    fn decode_unary_call_receiver(&mut self, body: &[u8]) -> Decoded<Receiver> {
        let (mut participant, mut request_id) = ("", Bytes::new());
        for field in Fields::of(body) {
            match field? {
                (1, value) => participant = value.text()?,
                (2, value) => request_id = self.shared(value)?,
                (number, _) => return Err(unknown("RequestReceiver", number)),
            }
        }
        Ok(Receiver::Request { participant: self.participant(participant)?, request_id })
    }

    fn ack_deliveries(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut room, mut queue) = (RoomUidFields::default(), "");
        let mut deliveries = Vec::with_capacity(1);
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => queue = value.text()?,
                (4, value) => deliveries.push(acked(value.bytes()?)?),
                (number, _) => return Err(unknown("AckDeliveriesOperation", number)),
            }
        }
        Ok(Operation::AckDeliveries(AckDeliveries { room: room.uid()?, queue: self.queue(queue)?, deliveries }))
    }

    /// Returns the bytes of a field as a slice of the encoded log entry, without copying.
    fn shared(&self, value: Value<'_>) -> Decoded<Bytes> {
        Ok(self.entry.slice_ref(value.bytes()?))
    }

    fn participant(&mut self, text: &str) -> Decoded<ParticipantName> {
        parse_name_or_reuse_previous(&mut self.names.participant, text, ParticipantName::as_str)
    }

    fn project(&mut self, text: &str) -> Decoded<ProjectId> {
        parse_name_or_reuse_previous(&mut self.names.project, text, ProjectId::as_str)
    }

    fn queue(&mut self, text: &str) -> Decoded<QueueName> {
        parse_name_or_reuse_previous(&mut self.names.queue, text, QueueName::as_str)
    }

    fn document(&mut self, text: &str) -> Decoded<DocumentPath> {
        parse_name_or_reuse_previous(&mut self.names.document, text, DocumentPath::as_str)
    }
}

fn parse_name_or_reuse_previous<N>(last: &mut Option<N>, text: &str, as_str: impl Fn(&N) -> &str) -> Decoded<N>
where
    N: Clone + FromStr<Err = NameError>,
{
    match last {
        Some(name) if as_str(name) == text => Ok(name.clone()),
        _ => Ok(last.insert(text.parse()?).clone()),
    }
}

fn message_retention(body: &[u8]) -> Decoded<MessageRetention> {
    let mut retention = MessageRetention { max_messages: 0, max_bytes: 0, max_age_ms: None };
    for field in Fields::of(body) {
        match field? {
            (1, value) => retention.max_messages = value.uint()?,
            (2, value) => retention.max_bytes = value.uint()?,
            (3, value) => retention.max_age_ms = Some(value.uint()?),
            (number, _) => return Err(unknown("LogRetention", number)),
        }
    }
    Ok(retention)
}

fn delete_room(body: &[u8]) -> Decoded<Operation> {
    let (mut room, mut expected_etag, mut tokens_end) = (RoomUidFields::default(), None, None);
    let (mut trash, mut ignores_lock) = (None, false);
    for field in Fields::of(body) {
        match field? {
            (1, value) => room.slot = value.uint()?,
            (2, value) => room.number = value.uint()?,
            (3, value) => expected_etag = Some(value.uint()?),
            (4, value) => tokens_end = Some(Timestamp(value.uint()?)),
            (5, value) => {
                let terms = super::rare::decode_rejecting_unknown_fields("TrashTerms", value.bytes()?)?;
                trash = Some(Box::new(super::rare::trash::terms_from_message(terms)?));
            }
            (6, value) => ignores_lock = value.uint()? != 0,
            (number, _) => return Err(unknown("DeleteRoomOperation", number)),
        }
    }
    Ok(Operation::DeleteRoom(DeleteRoom { room: room.uid()?, expected_etag, tokens_end, trash, ignores_lock }))
}

fn decode_session_receiver(body: &[u8]) -> Decoded<Receiver> {
    let (mut session, mut sequence) = (None, 0);
    for field in Fields::of(body) {
        match field? {
            (1, value) => session = Some(decode_session_id(value)?),
            (2, value) => sequence = value.uint()?,
            (number, _) => return Err(unknown("SessionReceiver", number)),
        }
    }
    let session = session.ok_or(DecodeBatchError::Missing { message: "SessionReceiver", field: "session" })?;
    Ok(Receiver::Session { session, sequence: Sequence(sequence) })
}

fn acked(body: &[u8]) -> Decoded<DeliveryId> {
    let mut delivery = DeliveryId { item: 0, attempt: 0 };
    for field in Fields::of(body) {
        match field? {
            (1, value) => delivery.item = value.uint()?,
            (2, value) => delivery.attempt = decode_u32_field(value)?,
            (number, _) => return Err(unknown("AckedDelivery", number)),
        }
    }
    Ok(delivery)
}

fn advance(body: &[u8]) -> Decoded<Operation> {
    let mut limit = 0;
    for field in Fields::of(body) {
        match field? {
            (1, value) => limit = decode_u32_field(value)?,
            (number, _) => return Err(unknown("AdvanceOperation", number)),
        }
    }
    Ok(Operation::Advance(Advance { limit }))
}

fn labels(value: Value<'_>) -> Decoded<BTreeMap<String, String>> {
    let mut entries = BTreeMap::new();
    for field in Fields::of(value.bytes()?) {
        let (key, value) = match field? {
            (1, entry) => label(entry.bytes()?)?,
            (number, _) => return Err(unknown("Labels", number)),
        };
        entries.insert(key, value);
    }
    Ok(entries)
}

fn label(entry: &[u8]) -> Decoded<(String, String)> {
    let (mut key, mut text) = ("", "");
    for field in Fields::of(entry) {
        match field? {
            (1, value) => key = value.text()?,
            (2, value) => text = value.text()?,
            (number, _) => return Err(unknown("Labels.entries", number)),
        }
    }
    Ok((key.to_owned(), text.to_owned()))
}

#[derive(Default)]
struct RoomUidFields {
    slot: u64,
    number: u64,
}

impl RoomUidFields {
    fn uid(self) -> Decoded<RoomUid> {
        room_uid(self.slot, self.number)
    }
}

fn decode_session_id(value: Value<'_>) -> Decoded<SessionId> {
    let bytes = value.bytes()?.try_into().map_err(|_| Malformed("a session id has not 16 bytes"))?;
    Ok(SessionId(bytes))
}

fn decode_u32_field(value: Value<'_>) -> Decoded<u32> {
    Ok(u32::try_from(value.uint()?).map_err(|_| Malformed("a number is over 32 bits"))?)
}
