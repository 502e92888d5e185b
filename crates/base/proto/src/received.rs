//! Decodes client frames on a host, with a fast path for simple sends.
//!
//! A busy sender mostly sends `SendItems` frames whose items have no options. The fast path parses these frames in
//! place, and keeps each item as the bytes that the sender encoded. The generated decoder handles all other frames,
//! including invalid ones. This module also includes a generated `SessionService` server that receives
//! [`ReceivedFrame`]s.

use bytes::{Buf, Bytes};
use conclave_types::limits::MAX_CALL_BATCH_FRAMES;
use prost::{DecodeError, Message};

use crate::codec::FromMessage;
use crate::envelope::body::{CALL_BATCH, SEND_ITEMS};
use crate::items::SendWithoutOptions;
use crate::v1::{ClientFrame, client_frame};
use crate::wire::{Fields, Value};

include!(concat!(env!("OUT_DIR"), "/received/conclave.v1.rs"));

/// A [`ClientFrame`] as received by a host.
#[derive(Debug, Clone, PartialEq)]
pub struct ReceivedFrame {
    pub sequence: u64,
    pub acknowledged: u64,
    pub subscription: u64,
    pub body: Option<ReceivedBody>,
    /// Length of the whole frame.
    pub bytes: usize,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ReceivedBody {
    SendWithoutOptions(SendWithoutOptions),
    Asked(Box<client_frame::Body>),
    /// A `CallBatch` with this many frames, which is over the limit. Decoding it could take a hundred times its size.
    OversizedCallBatch(usize),
}

impl ReceivedFrame {
    /// Parses a `SendItems` frame that qualifies as a [`SendWithoutOptions`]. Returns `None` for any other frame.
    fn parse_send_without_options(frame: &Bytes) -> Option<ReceivedFrame> {
        let (mut sequence, mut acknowledged, mut send) = (0, 0, None);
        for field in Fields::of(frame) {
            match field.ok()? {
                (1, value) => sequence = value.uint().ok()?,
                (2, value) => acknowledged = value.uint().ok()?,
                (SEND_ITEMS, value) if send.is_none() => {
                    send = Some(SendWithoutOptions::read(frame, value.bytes().ok()?)?)
                }
                _ => return None,
            }
        }
        let body = Some(ReceivedBody::SendWithoutOptions(send?));
        Some(ReceivedFrame { sequence, acknowledged, subscription: 0, body, bytes: frame.len() })
    }
}

fn count_call_frames(frame: &[u8]) -> usize {
    let count = |field| match field {
        Ok((CALL_BATCH, Value::Bytes(batch))) => Fields::of(batch).count(),
        _ => 0,
    };
    Fields::of(frame).map(count).sum()
}

impl FromMessage for ReceivedFrame {
    fn from_message(mut message: impl Buf) -> Result<Self, DecodeError> {
        let frame = message.copy_to_bytes(message.remaining());
        if let Some(send) = ReceivedFrame::parse_send_without_options(&frame) {
            return Ok(send);
        }
        let bytes = frame.len();
        let call_frames = count_call_frames(&frame);
        if call_frames > MAX_CALL_BATCH_FRAMES {
            let body = Some(ReceivedBody::OversizedCallBatch(call_frames));
            return Ok(ReceivedFrame { sequence: 0, acknowledged: 0, subscription: 0, body, bytes });
        }
        let ClientFrame { sequence, acknowledged, subscription, body } = ClientFrame::decode(frame)?;
        let body = body.map(|body| ReceivedBody::Asked(Box::new(body)));
        Ok(ReceivedFrame { sequence, acknowledged, subscription, body, bytes })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::v1::{NewItem, SendItemsRequest};

    fn send_items_frame(request: SendItemsRequest) -> ClientFrame {
        let body = Some(client_frame::Body::SendItems(request));
        ClientFrame { sequence: 7, acknowledged: 300, subscription: 0, body }
    }

    fn received(frame: &ClientFrame) -> ReceivedFrame {
        ReceivedFrame::from_message(Bytes::from(frame.encode_to_vec())).expect("a frame")
    }

    #[test]
    fn only_plain_send_items_frames_are_parsed_without_the_generated_decoder() {
        let item = NewItem { body: "hi".into(), ..Default::default() };
        let request =
            SendItemsRequest { parent: "rooms/a/queues/b".into(), items: vec![item; 2], ..Default::default() };
        let plain = received(&send_items_frame(request.clone()));
        let Some(ReceivedBody::SendWithoutOptions(send)) = plain.body else { panic!("{plain:?}") };
        assert_eq!((plain.sequence, plain.acknowledged, send.items.len()), (7, 300, 2));

        let named = send_items_frame(SendItemsRequest { request_id: "once".into(), ..request.clone() });
        assert_eq!(received(&named).body, named.body.map(|body| ReceivedBody::Asked(Box::new(body))));
        let subscribed = ClientFrame { subscription: 1, ..send_items_frame(request) };
        assert_eq!(received(&subscribed).subscription, 1);
        assert_eq!(received(&ClientFrame { sequence: 1, ..Default::default() }).body, None);
    }

    proptest! {
        #[test]
        fn received_frame_accepts_the_same_bytes_as_generated_code(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
            let (received, generated) =
                (ReceivedFrame::from_message(&bytes[..]), ClientFrame::decode(&bytes[..]));
            prop_assert_eq!(received.is_ok(), generated.is_ok());
        }
    }
}
