//! Encodes outgoing events once and shares the bytes among all recipients.
//!
//! [`EventBatch`] replaces `conclave.v1.EventBatch` in the generated code. A batch holds already encoded events in
//! shared buffers. A host puts the same buffers into the frames of all recipients. Sending a batch to a recipient
//! therefore only copies the encoded bytes. A recipient decodes the batch with [`EventBatch::events`].

use bytes::{Buf, BufMut, Bytes};
use conclave_types::Timestamp;
use prost::DecodeError;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, encode_key, encode_varint, encoded_len_varint, key_len, skip_field};

use crate::time::timestamp;
use crate::v1;

/// Field number of `EventBatch.events`.
const EVENTS: u32 = 1;
/// Field numbers of `Event`.
const REVISION: u32 = 1;
const TIME: u32 = 2;
const PARTICIPANT: u32 = 3;
const COMMIT_REVISION: u32 = 4;
const MESSAGE: u32 = 10;
const DOCUMENT_UPDATE: u32 = 11;
/// Field numbers of `DocumentUpdate`.
const DOCUMENT: u32 = 1;
const UPDATE: u32 = 2;
const STATE: u32 = 3;
const PART: u32 = 4;
const MORE: u32 = 5;

/// One encoded `Event` message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedEvent(Bytes);

impl EncodedEvent {
    pub fn of(event: &v1::Event) -> Self {
        EncodedEvent(event.encode_to_vec().into())
    }

    /// Returns a copy of the event with `commit_revision` set. If `revision` is 0, returns the event itself without
    /// copying.
    pub fn with_commit_revision(self, revision: u64) -> Self {
        if revision == 0 {
            return self;
        }
        let mut bytes = Vec::with_capacity(self.0.len() + encoded_uint_field_len(COMMIT_REVISION, revision));
        bytes.extend_from_slice(&self.0);
        put_uint(&mut bytes, COMMIT_REVISION, revision);
        EncodedEvent(bytes.into())
    }

    /// Encodes a message event. The sender's encoded `NewMessage` is embedded unchanged, including unknown fields.
    pub fn message(
        revision: u64,
        time: Timestamp,
        participant: &str,
        sent: &[u8],
        lane: v1::Lane,
        to: &[String],
    ) -> Self {
        // Append the fields that `Message` has in addition to the sender's `NewMessage`. Protobuf parses the
        // concatenated bytes as one message.
        let added = v1::Message { lane: lane.into(), to: to.to_vec(), ..Default::default() };
        let kind = Kind { field: MESSAGE, len: sent.len() + added.encoded_len() };
        encoded(revision, Some(time), participant, kind, |bytes| {
            bytes.put_slice(sent);
            added.encode_raw(bytes);
        })
    }

    /// Encodes a `DocumentUpdate` event that carries `update` in one piece. Copies `update` once. `state` is true for a
    /// catch-up update, which brings the client's copy of the document up to the event's revision. It is false for a
    /// single update that a client pushed.
    pub fn document_update(
        revision: u64,
        time: Timestamp,
        participant: &str,
        path: &str,
        update: &[u8],
        state: bool,
    ) -> Self {
        let part = UpdatePart { document: path, update, state, part: 0, more: false };
        Self::encode_document_update_part(revision, Some(time), participant, &part)
    }

    /// Encodes a `DocumentUpdate` event that carries one part of a Yjs update. Copies the part's bytes only once.
    pub fn encode_document_update_part(
        revision: u64,
        time: Option<Timestamp>,
        participant: &str,
        part: &UpdatePart<'_>,
    ) -> Self {
        encoded(revision, time, participant, Kind { field: DOCUMENT_UPDATE, len: part.len() }, |bytes| part.put(bytes))
    }

    /// Returns the number of bytes that this event adds to a batch.
    #[inline]
    pub fn len(&self) -> usize {
        encoded_message_field_len(EVENTS, self.0.len())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The fields of a `DocumentUpdate`, borrowed.
#[derive(Debug, Clone, Copy)]
pub struct UpdatePart<'a> {
    pub document: &'a str,
    pub update: &'a [u8],
    pub state: bool,
    pub part: u32,
    pub more: bool,
}

impl UpdatePart<'_> {
    fn len(&self) -> usize {
        encoded_bytes_field_len(DOCUMENT, self.document.as_bytes())
            + encoded_bytes_field_len(UPDATE, self.update)
            + encoded_uint_field_len(STATE, self.state.into())
            + encoded_uint_field_len(PART, self.part.into())
            + encoded_uint_field_len(MORE, self.more.into())
    }

    fn put(&self, out: &mut Vec<u8>) {
        put_bytes(out, DOCUMENT, self.document.as_bytes());
        put_bytes(out, UPDATE, self.update);
        put_uint(out, STATE, self.state.into());
        put_uint(out, PART, self.part.into());
        put_uint(out, MORE, self.more.into());
    }
}

/// The `kind` oneof of an event: the number of the field that is set, and the length of its encoded message.
#[derive(Clone, Copy)]
struct Kind {
    field: u32,
    len: usize,
}

/// Encodes an event into an exactly sized buffer; `content` writes the event's kind-specific message.
fn encoded(
    revision: u64,
    time: Option<Timestamp>,
    participant: &str,
    kind: Kind,
    content: impl FnOnce(&mut Vec<u8>),
) -> EncodedEvent {
    let time = time.map(timestamp);
    let event_len = encoded_uint_field_len(REVISION, revision)
        + time.map_or(0, |time| encoded_message_field_len(TIME, time.encoded_len()))
        + encoded_bytes_field_len(PARTICIPANT, participant.as_bytes())
        + encoded_message_field_len(kind.field, kind.len);
    let mut bytes = Vec::with_capacity(event_len);
    put_uint(&mut bytes, REVISION, revision);
    if let Some(time) = time {
        put_key_and_length(&mut bytes, TIME, time.encoded_len());
        time.encode_raw(&mut bytes);
    }
    put_bytes(&mut bytes, PARTICIPANT, participant.as_bytes());
    put_key_and_length(&mut bytes, kind.field, kind.len);
    content(&mut bytes);
    debug_assert_eq!(bytes.len(), bytes.capacity(), "the lengths are those of what is put");
    EncodedEvent(bytes.into())
}

/// Returns the encoded size of a nested message, including its field key and length prefix. Key and prefix are written
/// even for an empty message.
#[inline]
fn encoded_message_field_len(field: u32, len: usize) -> usize {
    key_len(field) + encoded_len_varint(len as u64) + len
}

/// Returns the encoded size of a bytes field; 0 for an empty value, which is omitted.
fn encoded_bytes_field_len(field: u32, value: &[u8]) -> usize {
    if value.is_empty() { 0 } else { encoded_message_field_len(field, value.len()) }
}

fn encoded_uint_field_len(field: u32, value: u64) -> usize {
    if value == 0 { 0 } else { key_len(field) + encoded_len_varint(value) }
}

fn put_key_and_length(out: &mut Vec<u8>, field: u32, len: usize) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(len as u64, out);
}

fn put_bytes(out: &mut Vec<u8>, field: u32, value: &[u8]) {
    if !value.is_empty() {
        put_key_and_length(out, field, value.len());
        out.extend_from_slice(value);
    }
}

fn put_uint(out: &mut Vec<u8>, field: u32, value: u64) {
    if value != 0 {
        encode_key(field, WireType::Varint, out);
        encode_varint(value, out);
    }
}

/// An ordered list of already encoded events.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct EventBatch {
    events: Vec<EncodedEvent>,
    len: usize,
}

impl EventBatch {
    pub fn of(events: &[v1::Event]) -> Self {
        let mut batch = EventBatch::default();
        events.iter().for_each(|event| batch.push(&EncodedEvent::of(event)));
        batch
    }

    #[inline]
    pub fn push(&mut self, event: &EncodedEvent) {
        self.len += event.len();
        self.events.push(event.clone());
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the total encoded size of the events.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of events without decoding them.
    pub fn count(&self) -> usize {
        self.events.len()
    }

    /// Decodes the events. Their payloads share the memory of the batch.
    pub fn events(&self) -> Result<Vec<v1::Event>, DecodeError> {
        let mut events = Vec::with_capacity(self.events.len());
        for event in &self.events {
            events.push(v1::Event::decode(event.0.clone())?);
        }
        Ok(events)
    }

    /// Returns the encoded `Event` messages, for a reader that needs only a few of their fields.
    pub fn encoded_events(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.events.iter().map(|event| &event.0[..])
    }
}

impl Message for EventBatch {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        for EncodedEvent(event) in &self.events {
            encode_key(EVENTS, WireType::LengthDelimited, buffer);
            encode_varint(event.len() as u64, buffer);
            buffer.put_slice(event);
        }
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        if tag != EVENTS || wire_type != WireType::LengthDelimited {
            return skip_field(wire_type, tag, buffer, context);
        }
        let mut event = Bytes::new();
        prost::encoding::bytes::merge(wire_type, &mut event, buffer, context)?;
        let event = EncodedEvent(event);
        self.len += event.len();
        self.events.push(event);
        Ok(())
    }

    fn encoded_len(&self) -> usize {
        self.len
    }

    fn clear(&mut self) {
        *self = EventBatch::default();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn document_update_event_encoding_matches_generated_code(
            revision in prop_oneof![Just(0), any::<u64>()],
            time in prop::option::of(prop_oneof![Just(0), Just(1_000), 0..u64::MAX / 2].prop_map(Timestamp)),
            participant in "[a-zä]{0,20}",
            document in "[a-z/]{0,200}",
            update in prop_oneof![prop::collection::vec(any::<u8>(), 0..200), Just(vec![7; 20_000])],
            state: bool,
            part in prop_oneof![Just(0), any::<u32>()],
            more: bool,
        ) {
            let whole = part == 0 && !more && time.is_some();
            let encoded = match time {
                Some(time) if whole => {
                    EncodedEvent::document_update(revision, time, &participant, &document, &update, state)
                }
                time => {
                    let part = UpdatePart { document: &document, update: &update, state, part, more };
                    EncodedEvent::encode_document_update_part(revision, time, &participant, &part)
                }
            };
            let update = v1::DocumentUpdate { document, update: update.into(), state, part, more };
            let kind = Some(v1::event::Kind::DocumentUpdate(update));
            let event = v1::Event { revision, time: time.map(timestamp), participant, kind, commit_revision: 0 };
            prop_assert_eq!(encoded, EncodedEvent::of(&event));
        }

        #[test]
        fn message_event_encoding_matches_generated_code(
            revision in prop_oneof![Just(0), any::<u64>()],
            body in prop::collection::vec(any::<u8>(), 0..200),
            to in prop::collection::vec("[a-z]{1,9}", 0..3),
        ) {
            let (body, r#type) = (Bytes::from(body), "chat".to_owned());
            let sent = v1::NewMessage { r#type: r#type.clone(), body: body.clone(), ..Default::default() };
            let (time, lane) = (Timestamp(5_001), v1::Lane::Durable);
            let encoded = EncodedEvent::message(revision, time, "ada", &sent.encode_to_vec(), lane, &to);
            let message = v1::Message { r#type, body, lane: lane.into(), to, ..Default::default() };
            let kind = Some(v1::event::Kind::Message(message));
            let event = v1::Event { revision, time: Some(timestamp(time)), participant: "ada".into(), kind, commit_revision: 0 };
            prop_assert_eq!(encoded, EncodedEvent::of(&event));
        }
    }

    fn event(revision: u64) -> v1::Event {
        let message = v1::Message { body: Bytes::from(vec![7; revision as usize]), lane: 1, ..Default::default() };
        v1::Event { revision, kind: Some(v1::event::Kind::Message(message)), ..Default::default() }
    }

    fn frame(batch: EventBatch) -> v1::ServerFrame {
        let body = Some(v1::server_frame::Body::EventBatch(batch));
        v1::ServerFrame { revision: 9, subscription: 3, reply_to: 0, body }
    }

    #[test]
    fn frame_with_an_event_batch_round_trips() {
        let events = [event(1), event(300)];
        let sent = frame(EventBatch::of(&events));
        let received = v1::ServerFrame::decode(Bytes::from(sent.encode_to_vec())).expect("a frame");
        assert_eq!(received, sent);
        let Some(v1::server_frame::Body::EventBatch(batch)) = received.body else { panic!("a batch") };
        assert_eq!(batch.count(), 2);
        assert_eq!(batch.events().expect("events"), events);
    }

    #[test]
    fn batch_yields_the_protobuf_encoding_of_each_event() {
        let events = [event(1), event(300)];
        let batch = EventBatch::of(&events);
        assert_eq!(batch.encoded_events().collect::<Vec<_>>(), events.each_ref().map(Message::encode_to_vec));
    }

    #[test]
    fn commit_revision_can_be_added_to_an_encoded_event() {
        let mut batch = EventBatch::default();
        batch.push(&EncodedEvent::of(&event(3)).with_commit_revision(300));
        assert_eq!(batch.events().expect("events"), [v1::Event { commit_revision: 300, ..event(3) }]);
        assert_eq!(batch.len(), batch.encode_to_vec().len());
    }

    #[test]
    fn message_event_preserves_the_senders_bytes() {
        let sent = v1::NewMessage { r#type: "chat".into(), body: Bytes::from_static(b"hi"), ..Default::default() };
        let mut sent = sent.encode_to_vec();
        // An unknown varint field (number 60), as a later version might send.
        sent.extend_from_slice(&[0xe0, 0x03, 5]);
        let mut batch = EventBatch::default();
        let to = ["bob".to_owned()];
        batch.push(&EncodedEvent::message(4, Timestamp(1_000), "alice", &sent, v1::Lane::Ephemeral, &to));
        let events = batch.events().expect("events");
        let [v1::Event { revision: 4, participant, kind: Some(v1::event::Kind::Message(message)), .. }] = &events[..]
        else {
            panic!("{events:?}")
        };
        assert_eq!((participant.as_str(), message.r#type.as_str(), &message.body[..]), ("alice", "chat", &b"hi"[..]));
        assert_eq!((message.lane(), &message.to[..]), (v1::Lane::Ephemeral, &to[..]));
        assert!(batch.events[0].0.windows(3).any(|bytes| bytes == [0xe0, 0x03, 5]));
    }
}
