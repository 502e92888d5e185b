//! Lets a gateway read a few fields of a request without decoding the rest. From a request, it reads the resource name
//! (field 1). From a session frame, it reads the envelope (the numeric header fields) and the kind of the body.
//!
//! The parser copies nothing and skips payloads by their length. A gateway can therefore forward frames whose bodies
//! are newer than its own version. The host later decodes the same bytes with generated code. The parser rejects a
//! frame with two bodies, because gateway and host could interpret such a frame differently.

mod again;

use crate::wire::{Fields, Malformed};

pub use again::{override_after_revision, resubscribe, with_added_credit, without_sequence};

/// Name of the gRPC header in which a gateway sends its id for a client's server stream. The gateway sends the same id
/// when it reopens the stream, so that hosts can recognise the stream.
pub const STREAM_HEADER: &str = "conclave-stream";

/// Header by which a gateway asks for **marks** in a server stream. A mark follows each response after which the watcher
/// has all published events. It is a `Live` with [`MARK_VECTOR`], whose `revision` counts those events.
pub const MARKS_HEADER: &str = "conclave-marks";

/// The `state_vector` of a mark. No document has it.
pub const MARK_VECTOR: &[u8] = b"\0m";

/// The encoding of `create: false`, field 4 of `OpenDocumentRequest` and of `Subscribe`. A gateway appends these bytes
/// when it resends a request to resume a stream. The resent request then cannot recreate a document that was deleted in
/// the meantime. The appended field overrides the client's value, because protobuf keeps a field's last value.
pub const NO_CREATE: [u8; 2] = [4 << 3, 0];

/// Field numbers of a frame's body. A reply uses the same number as its request.
pub mod body {
    pub const HELLO: u32 = 10;
    pub const PING: u32 = 11;
    pub const SUBSCRIBE: u32 = 12;
    pub const UNSUBSCRIBE: u32 = 13;
    pub const CREDIT: u32 = 14;

    pub const WELCOME: u32 = 10;
    pub const STATUS: u32 = 11;
    pub const EVENT_BATCH: u32 = 12;
    pub const GAP: u32 = 13;
    pub const LIVE: u32 = 14;
    pub const GO_AWAY: u32 = 15;
    pub const PONG: u32 = 16;
    pub const SUBSCRIBED: u32 = 17;

    /// Has the same number in both directions.
    pub const CALL_BATCH: u32 = 18;

    // Field numbers, within a session frame, of the few requests that gateways or hosts inspect without decoding the
    // whole frame. `crate::methods` has the field numbers of all requests.
    pub const SEND_ITEMS: u32 = 21;
    pub const ATTACH_PARTICIPANT: u32 = 68;
    pub const DETACH_PARTICIPANT: u32 = 69;

    /// Lowest field number of a frame's body. Lower numbers are header fields, such as the sequence number.
    pub(super) const FIRST: u32 = 10;
    /// Field numbers reserved for current and future write requests (durable frames). The host applies a write once,
    /// and stores the write's result until the client acknowledges the reply.
    pub(super) const DURABLE: std::ops::Range<u32> = 20..60;
}

/// The undecoded body of a frame: the number of the oneof field that is set, and that field's bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Body<'a> {
    /// Protobuf field number of the body: a constant from [`body`], or a number that a later version added.
    pub field: u32,
    pub message: &'a [u8],
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClientEnvelope<'a> {
    pub sequence: u64,
    pub acknowledged: u64,
    pub subscription: u64,
    /// `None` for a frame that only acknowledges replies.
    pub body: Option<Body<'a>>,
}

impl<'a> ClientEnvelope<'a> {
    /// Reads the envelope of a `ClientFrame`.
    pub fn peek(frame: &'a [u8]) -> Result<Self, Malformed> {
        let ([sequence, acknowledged, subscription], body) = peek(frame)?;
        Ok(ClientEnvelope { sequence, acknowledged, subscription, body })
    }

    /// True if the frame is a write. The host must apply a write only once, and the client must acknowledge the write's
    /// reply. All other frames are safe to resend.
    pub fn is_durable(&self) -> bool {
        self.body.is_some_and(|body| body::DURABLE.contains(&body.field))
    }

    /// Returns the encoded `Hello` if that is the frame's body. Use [`peek_resource_name`] on it to get the room.
    pub fn hello(&self) -> Option<&'a [u8]> {
        self.message(body::HELLO)
    }

    /// Returns the encoded `Subscribe` if that is the frame's body. The subscription number is not part of the body,
    /// but a field of the frame itself.
    pub fn subscribe(&self) -> Option<&'a [u8]> {
        self.message(body::SUBSCRIBE)
    }

    /// True if the frame is an `Unsubscribe`.
    pub fn is_unsubscribe(&self) -> bool {
        self.message(body::UNSUBSCRIBE).is_some()
    }

    /// Returns the encoded `AttachParticipantRequest` if that is the frame's body.
    pub fn attach_participant(&self) -> Option<&'a [u8]> {
        self.message(body::ATTACH_PARTICIPANT)
    }

    /// Returns the encoded `DetachParticipantRequest` if that is the frame's body.
    pub fn detach_participant(&self) -> Option<&'a [u8]> {
        self.message(body::DETACH_PARTICIPANT)
    }

    fn message(&self, field: u32) -> Option<&'a [u8]> {
        self.body.filter(|body| body.field == field).map(|body| body.message)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ServerEnvelope<'a> {
    pub reply_to: u64,
    pub revision: u64,
    pub subscription: u64,
    pub body: Option<Body<'a>>,
}

impl<'a> ServerEnvelope<'a> {
    /// Reads only those fields of an encoded `ServerFrame` that a gateway needs in order to forward it.
    pub fn peek(frame: &'a [u8]) -> Result<Self, Malformed> {
        let ([reply_to, revision, subscription], body) = peek(frame)?;
        Ok(ServerEnvelope { reply_to, revision, subscription, body })
    }
}

/// Returns field 1 of a request, which holds the resource name. Returns `None` if the field is absent, which in
/// protobuf means an empty name.
pub fn peek_resource_name(request: &[u8]) -> Result<Option<&str>, Malformed> {
    let mut resource = None;
    for field in Fields::of(request) {
        if let (1, value) = field? {
            // If field 1 occurs several times, the last value wins, as in the generated protobuf decoder.
            resource = Some(value.text()?);
        }
    }
    Ok(resource)
}

/// Protobuf field number of `after_revision` in `Subscribe` and in requests that open a server stream. The field
/// `revision` in the responses of a server stream has the same number.
const REVISION: u32 = 2;

/// Returns the `revision` field of one encoded response of a server stream, or 0 if the field is absent.
pub fn peek_revision(element: &[u8]) -> Result<u64, Malformed> {
    let mut revision = 0;
    for field in Fields::of(element) {
        if let (REVISION, value) = field? {
            revision = value.uint()?;
        }
    }
    Ok(revision)
}

/// Parses the top-level fields of a client or server frame, without decoding the body. Both kinds of frame have three
/// integers in fields 1 to 3, and a body in field 10 or above.
fn peek(frame: &[u8]) -> Result<([u64; 3], Option<Body<'_>>), Malformed> {
    let (mut numbers, mut body) = ([0; 3], None);
    for field in Fields::of(frame) {
        match field? {
            (number @ 1..=3, value) => numbers[number as usize - 1] = value.uint()?,
            (field, value) if field >= body::FIRST => {
                let message = value.bytes()?;
                if body.replace(Body { field, message }).is_some() {
                    return Err(Malformed("a frame has two bodies"));
                }
            }
            _ => {}
        }
    }
    Ok((numbers, body))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message;

    use super::*;
    use crate::v1::{self, client_frame, server_frame};

    fn arbitrary_client_frame_body() -> impl Strategy<Value = client_frame::Body> {
        prop_oneof![
            ("[a-z/]{0,80}", prop::collection::vec(any::<u8>(), 0..300), any::<u64>()).prop_map(
                |(room, token, sent_sequence)| client_frame::Body::Hello(v1::Hello {
                    room,
                    resume_token: token.into(),
                    sent_sequence,
                    ..Default::default()
                })
            ),
            Just(client_frame::Body::Ping(v1::Ping::default())),
            ("[a-zä]{0,80}", prop::collection::vec(any::<u8>(), 0..300)).prop_map(|(parent, body)| {
                let item = v1::NewItem { body: body.into(), ..Default::default() };
                client_frame::Body::SendItems(v1::SendItemsRequest { parent, items: vec![item], ..Default::default() })
            }),
            "[a-z]{0,80}".prop_map(|parent| client_frame::Body::ListQueues(v1::ListQueuesRequest {
                parent,
                ..Default::default()
            })),
        ]
    }

    fn body_field_number_and_bytes(body: &client_frame::Body) -> (u32, Vec<u8>) {
        match body {
            client_frame::Body::Hello(hello) => (body::HELLO, hello.encode_to_vec()),
            client_frame::Body::Ping(ping) => (body::PING, ping.encode_to_vec()),
            client_frame::Body::SendItems(request) => (body::SEND_ITEMS, request.encode_to_vec()),
            client_frame::Body::ListQueues(request) => (63, request.encode_to_vec()),
            other => panic!("not generated here: {other:?}"),
        }
    }

    /// An unknown varint field (number 9), as a later version might send.
    const UNKNOWN_FIELD: [u8; 2] = [0x48, 0x07];
    /// An unknown varint field (number 127) for `Subscribe`. `UNKNOWN_FIELD` cannot be used there, because `Subscribe`
    /// defines field 9.
    const UNKNOWN_SUBSCRIBE_FIELD: [u8; 3] = [0xf8, 0x07, 0x07];

    fn client_frame_with_body(body: client_frame::Body) -> v1::ClientFrame {
        v1::ClientFrame { sequence: 5, acknowledged: 4, subscription: 3, body: Some(body) }
    }

    fn contains(bytes: &[u8], part: &[u8]) -> bool {
        bytes.windows(part.len()).any(|window| window == part)
    }

    #[test]
    fn repeated_credits_add_up_in_the_rewritten_subscribe_frame() {
        let subscribe = v1::Subscribe { resource: "rooms/a/queues/b".into(), window: 5, ..Default::default() };
        let body = Some(client_frame::Body::Subscribe(subscribe.clone()));
        let mut frame = v1::ClientFrame { subscription: 3, body, ..Default::default() }.encode_to_vec();
        let mut lengths = Vec::new();
        for _ in 0..2 {
            frame = with_added_credit(&frame, &v1::Credit { events: 7 }.encode_to_vec()).expect("a subscription");
            lengths.push(frame.len());
        }
        assert_eq!(lengths[0], lengths[1], "what was said before is gone");
        let again = v1::ClientFrame::decode(&frame[..]).expect("a frame");
        let expected = client_frame::Body::Subscribe(v1::Subscribe { credit: 14, ..subscribe });
        assert_eq!((again.subscription, again.body), (3, Some(expected)));
    }

    proptest! {
        #[test]
        fn resubscribe_sets_the_revision_and_keeps_unknown_fields(first: u64, after_revision: u64, state_vector: Vec<u8>, topics: bool) {
            let mut subscribe = v1::Subscribe {
                resource: "rooms/a".into(),
                after_revision: first,
                state_vector: state_vector.into(),
                create: Some(false),
                topics: if topics { vec![v1::Topic::Queues.into()] } else { vec![] },
                ..Default::default()
            };
            // Add unknown fields both inside the `Subscribe` and after it.
            let mut inner = subscribe.encode_to_vec();
            inner.extend_from_slice(&UNKNOWN_SUBSCRIBE_FIELD);
            let mut frame = v1::ClientFrame { sequence: 9, subscription: 3, ..Default::default() }.encode_to_vec();
            prost::encoding::bytes::encode(body::SUBSCRIBE, &inner, &mut frame);
            frame.extend_from_slice(&UNKNOWN_FIELD);
            let again = resubscribe(&frame, after_revision).expect("it subscribes");
            let decoded = v1::ClientFrame::decode(&again[..]).expect("a frame");
            if after_revision != 0 {
                subscribe.after_revision = after_revision;
            }
            let expected = v1::ClientFrame {
                subscription: 3,
                body: Some(client_frame::Body::Subscribe(subscribe)),
                ..Default::default()
            };
            prop_assert_eq!(decoded, expected);
            prop_assert!(again.ends_with(&UNKNOWN_FIELD));
            let inner = ClientEnvelope::peek(&again).expect("a frame").subscribe().expect("it subscribes");
            prop_assert!(contains(inner, &UNKNOWN_SUBSCRIBE_FIELD));
        }

        #[test]
        fn with_after_revision_overrides_only_the_revision(first: u64, after_revision: u64) {
            let request = v1::FollowMessagesRequest { parent: "rooms/a".into(), after_revision: first };
            let mut bytes = request.encode_to_vec();
            bytes.extend_from_slice(&UNKNOWN_FIELD);
            let again = override_after_revision(&bytes, after_revision);
            let decoded = v1::FollowMessagesRequest::decode(again.clone()).expect("a request");
            let wanted = if after_revision == 0 { first } else { after_revision };
            prop_assert_eq!((decoded.parent, decoded.after_revision), (request.parent, wanted));
            prop_assert!(again.starts_with(&bytes));
        }

        #[test]
        fn peek_revision_matches_generated_code(revision: u64, bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            let live = v1::Live { revision: 7, ..Default::default() };
            let body = Some(v1::watch_room_response::Body::Live(live));
            let element = v1::WatchRoomResponse { revision, body }.encode_to_vec();
            prop_assert_eq!(peek_revision(&element), Ok(revision));
            if let (Ok(peeked), Ok(decoded)) = (peek_revision(&bytes), v1::WatchRoomResponse::decode(&bytes[..])) {
                prop_assert_eq!(peeked, decoded.revision);
            }
        }

        #[test]
        fn rewriting_arbitrary_bytes_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..60), revision: u64) {
            let _ = resubscribe(&bytes, revision);
            if let Ok(again) = without_sequence(&bytes) {
                prop_assert!(again.len() <= bytes.len());
            }
        }

        #[test]
        fn peeking_at_an_encoded_client_frame_returns_its_header_fields_and_body(numbers: [u64; 3], sent in prop::option::of(arbitrary_client_frame_body())) {
            let [sequence, acknowledged, subscription] = numbers;
            let frame = v1::ClientFrame { sequence, acknowledged, subscription, body: sent.clone() }.encode_to_vec();
            let seen = ClientEnvelope::peek(&frame).expect("a frame");
            prop_assert_eq!([seen.sequence, seen.acknowledged, seen.subscription], numbers);
            let body = seen.body.map(|body| (body.field, body.message.to_vec()));
            prop_assert_eq!(body, sent.as_ref().map(body_field_number_and_bytes));
            if let Some(client_frame::Body::Hello(hello)) = sent {
                let room = peek_resource_name(seen.hello().expect("hello")).expect("text").unwrap_or_default();
                prop_assert_eq!(room, hello.room);
            }
        }

        #[test]
        fn peeking_at_an_encoded_server_frame_returns_its_header_fields_and_body(reply_to: u64, revision: u64, first_item: u64) {
            let response = v1::SendItemsResponse { first_item, revision, duplicates: vec![] };
            let body = Some(server_frame::Body::SendItems(response.clone()));
            let frame = v1::ServerFrame { reply_to, revision, subscription: 0, body }.encode_to_vec();
            let seen = ServerEnvelope::peek(&frame).expect("a frame");
            prop_assert_eq!((seen.reply_to, seen.revision), (reply_to, revision));
            let expected = Body { field: body::SEND_ITEMS, message: &response.encode_to_vec() };
            prop_assert_eq!(seen.body, Some(expected));
        }

        /// On arbitrary bytes, the `peek` functions and the generated decoder read the same values whenever both
        /// succeed.
        #[test]
        fn peek_functions_and_generated_decoder_read_the_same_fields_from_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..80)) {
            let (peeked, decoded) = (ClientEnvelope::peek(&bytes), v1::ClientFrame::decode(&bytes[..]));
            if let (Ok(peeked), Ok(decoded)) = (peeked, decoded) {
                prop_assert_eq!(peeked.sequence, decoded.sequence);
                prop_assert_eq!(peeked.acknowledged, decoded.acknowledged);
            }
            let (peeked, decoded) = (peek_resource_name(&bytes), v1::GetRoomRequest::decode(&bytes[..]));
            if let (Ok(peeked), Ok(decoded)) = (peeked, decoded) {
                prop_assert_eq!(peeked.unwrap_or_default(), decoded.name);
            }
            let _ = ServerEnvelope::peek(&bytes);
        }
    }

    #[test]
    fn stripping_the_sequence_number_from_a_frame_keeps_all_other_fields() {
        let attach = v1::AttachParticipantRequest { parent: "rooms/a".into(), ..Default::default() };
        let frame = client_frame_with_body(client_frame::Body::AttachParticipant(attach));
        let mut bytes = frame.encode_to_vec();
        bytes.extend_from_slice(&UNKNOWN_FIELD);
        let again = without_sequence(&bytes).expect("a frame");
        let decoded = v1::ClientFrame::decode(&again[..]).expect("a frame");
        assert_eq!(decoded, v1::ClientFrame { sequence: 0, ..frame });
        assert!(again.ends_with(&UNKNOWN_FIELD));
        assert!(without_sequence(&bytes[..bytes.len() - 1]).is_err());
    }

    #[test]
    fn envelope_identifies_subscription_and_participant_frames() {
        let subscribe = client_frame_with_body(client_frame::Body::Subscribe(v1::Subscribe::default())).encode_to_vec();
        let unsubscribe = client_frame_with_body(client_frame::Body::Unsubscribe(v1::Unsubscribe {})).encode_to_vec();
        let attach = client_frame_with_body(client_frame::Body::AttachParticipant(Default::default())).encode_to_vec();
        let detach = client_frame_with_body(client_frame::Body::DetachParticipant(Default::default())).encode_to_vec();
        let ping = client_frame_with_body(client_frame::Body::Ping(v1::Ping::default())).encode_to_vec();
        let kinds = [&subscribe, &unsubscribe, &attach, &detach, &ping].map(|frame| {
            let seen = ClientEnvelope::peek(frame).expect("a frame");
            let kinds = [seen.subscribe(), seen.attach_participant(), seen.detach_participant()].map(|is| is.is_some());
            (kinds, seen.is_unsubscribe(), seen.is_durable())
        });
        let expected = [
            ([true, false, false], false, false),
            ([false; 3], true, false),
            ([false, true, false], false, false),
            ([false, false, true], false, false),
            ([false; 3], false, false),
        ];
        assert_eq!(kinds, expected);
        for other in [unsubscribe, ping] {
            assert!(resubscribe(&other, 5).is_err());
        }
    }

    #[test]
    fn appending_an_encoded_create_false_to_a_request_overrides_its_create_field() {
        let asked = v1::OpenDocumentRequest { name: "x".to_owned(), create: Some(true), ..Default::default() };
        let again = [asked.encode_to_vec(), NO_CREATE.to_vec()].concat();
        let expected = v1::OpenDocumentRequest { create: Some(false), ..asked };
        assert_eq!(v1::OpenDocumentRequest::decode(&again[..]), Ok(expected));
    }

    #[test]
    fn a_frame_with_two_bodies_is_refused() {
        let ping = v1::ClientFrame { body: Some(client_frame::Body::Ping(v1::Ping::default())), ..Default::default() };
        let twice = [ping.encode_to_vec(), ping.encode_to_vec()].concat();
        assert!(ClientEnvelope::peek(&twice).is_err());
    }

    #[test]
    fn frame_with_an_unknown_body_is_accepted() {
        // A frame with sequence 5 and a three-byte body in field 59, which this version does not define.
        let seen = ClientEnvelope::peek(&[0x08, 0x05, 0xda, 0x03, 0x03, 1, 2, 3]).expect("a frame");
        assert_eq!(seen.sequence, 5);
        assert_eq!(seen.body, Some(Body { field: 59, message: &[1, 2, 3] }));
        assert!(seen.is_durable());
    }
}
