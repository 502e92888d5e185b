//! Fuzzes the parser with which the gateway reads a few fields of a session frame. For every input, that parser must
//! either fail or agree with the generated protobuf code.

use bytes::Bytes;
use conclave_proto::envelope::{
    ClientEnvelope, ServerEnvelope, override_after_revision, peek_resource_name, peek_revision, resubscribe,
    with_added_credit, without_sequence,
};
use conclave_proto::events::EventBatch;
use conclave_proto::v1::{self, client_frame, event, server_frame};
use prost::Message;

use super::{Outcome, Target};
use crate::input::Input;
use crate::mutate::put_number;
use crate::random::Random;

pub struct Frames;

impl Target for Frames {
    fn seeds(&self) -> Vec<Input> {
        let hello = v1::Hello { room: "rooms/r".into(), sent_sequence: 9, ..Default::default() };
        let subscribe = v1::Subscribe { resource: "rooms/r/documents/d".into(), window: 5, ..Default::default() };
        let push = v1::PushUpdateRequest { update: Bytes::from_static(&[0, 0]), ..Default::default() };
        let bodies = [
            client_frame::Body::Hello(hello),
            client_frame::Body::Subscribe(subscribe),
            client_frame::Body::PushUpdate(push),
            client_frame::Body::Ping(v1::Ping::default()),
            client_frame::Body::AttachParticipant(Default::default()),
        ];
        let client = |body| v1::ClientFrame { sequence: 300, acknowledged: 4, subscription: 3, body: Some(body) };
        let message = v1::Message { body: Bytes::from_static(b"hello"), ..Default::default() };
        let told = v1::Event { revision: 7, kind: Some(event::Kind::Message(message)), ..Default::default() };
        let bodies_of_server = [
            server_frame::Body::EventBatch(EventBatch::of(&[told.clone(), told])),
            server_frame::Body::Live(v1::Live { revision: 1 << 40, state_vector: Bytes::from_static(&[0]) }),
            server_frame::Body::PushUpdate(v1::PushUpdateResponse { revision: 2 }),
        ];
        let server = |body| v1::ServerFrame { reply_to: 5, revision: 6, subscription: 1, body: Some(body) };
        let frames = bodies.map(client).map(|frame| frame.encode_to_vec()).into_iter();
        let frames = frames.chain(bodies_of_server.map(server).map(|frame| frame.encode_to_vec()));
        frames.map(|frame| Input { parts: vec![Bytes::from(frame), Bytes::from_static(&[8, 7])] }).collect()
    }

    fn make(&self, random: &mut Random) -> Input {
        let mut frame = Vec::new();
        for _ in 0..random.below(5) {
            let field = random.pick(&[1, 2, 3, 4, 9, 10, 12, 14, 15, 23, 68, 1 << 20]);
            let wire_type = random.pick(&[0_u64, 0, 0, 1, 2, 2, 2, 3, 5]);
            put_number(&mut frame, field << 3 | wire_type);
            match wire_type {
                0 => put_number(&mut frame, random.number() >> random.below(64)),
                2 => {
                    let length = random.below(6);
                    put_number(&mut frame, length as u64);
                    frame.extend((0..length).map(|_| random.byte() & 0x7f));
                }
                _ => frame.extend([0; 8]),
            }
        }
        Input { parts: vec![Bytes::from(frame), Bytes::from_static(&[8, 7])] }
    }

    fn run(&self, input: &Input) -> Outcome {
        let frame = input.first();
        let credit = input.parts.get(1).map_or(&[][..], |part| part);
        let client = check_client_frame_parsing(frame);
        let server = check_server_frame_parsing(frame);
        if let (Ok(peeked), Ok(decoded)) = (peek_resource_name(frame), v1::GetRoomRequest::decode(frame)) {
            assert_eq!(peeked.unwrap_or_default(), decoded.name, "another resource");
        }
        if let (Ok(peeked), Ok(decoded)) = (peek_revision(frame), v1::WatchRoomResponse::decode(frame)) {
            assert_eq!(peeked, decoded.revision, "another revision");
        }
        check_rewritten_frame_parses(frame, credit);
        if client || server { Outcome::Passed } else { Outcome::Refused }
    }
}

fn check_client_frame_parsing(frame: &[u8]) -> bool {
    let (Ok(peeked), decoded) = (ClientEnvelope::peek(frame), v1::ClientFrame::decode(frame)) else { return false };
    let Ok(decoded) = decoded else { return true };
    let numbers = [decoded.sequence, decoded.acknowledged, decoded.subscription];
    assert_eq!([peeked.sequence, peeked.acknowledged, peeked.subscription], numbers, "other numbers");
    assert!(peeked.body.is_some() || decoded.body.is_none(), "a body is not seen");
    if let (Some(hello), Some(client_frame::Body::Hello(read))) = (peeked.hello(), &decoded.body) {
        assert_eq!(v1::Hello::decode(hello).as_ref(), Ok(read), "another hello");
    }
    true
}

fn check_server_frame_parsing(frame: &[u8]) -> bool {
    let (Ok(peeked), decoded) = (ServerEnvelope::peek(frame), v1::ServerFrame::decode(frame)) else { return false };
    let Ok(decoded) = decoded else { return true };
    let numbers = [decoded.reply_to, decoded.revision, decoded.subscription];
    assert_eq!([peeked.reply_to, peeked.revision, peeked.subscription], numbers, "other numbers");
    assert!(peeked.body.is_some() || decoded.body.is_none(), "a body is not seen");
    if let Some(server_frame::Body::EventBatch(batch)) = decoded.body {
        let _ = batch.events();
    }
    true
}

/// The gateway rewrites a client frame before resending it, for example by removing the sequence number. Checks that a
/// valid frame still parses after each kind of rewrite.
fn check_rewritten_frame_parses(frame: &[u8], credit: &[u8]) {
    let Ok(peeked) = ClientEnvelope::peek(frame) else { return };
    let again = without_sequence(frame).expect("a frame that was read");
    let expected = ClientEnvelope { sequence: 0, ..peeked };
    assert_eq!(ClientEnvelope::peek(&again), Ok(expected), "without its sequence it is another frame");
    if let Some(subscribe) = peeked.subscribe() {
        for changed in [resubscribe(frame, 77), with_added_credit(frame, credit)].into_iter().flatten() {
            let changed = ClientEnvelope::peek(&changed).expect("what was changed is a frame");
            assert!(changed.subscribe().is_some(), "it does not subscribe any more");
        }
        let _ = override_after_revision(subscribe, 77);
    }
}
