//! Encodes and decodes session frames for tonic.
//!
//! A frame's body is encoded once, when the caller submits the frame. The fields `sequence` and `acknowledged` are
//! encoded each time the frame is sent, because `acknowledged` may be higher when the frame is resent. The encoder
//! writes these two fields in front of the encoded body. Protobuf parses the concatenated bytes as one message.

use bytes::BufMut;
use conclave_proto::envelope::body::CALL_BATCH;
use conclave_proto::v1::{CallBatch, ServerFrame};
use prost::Message;
use prost::encoding::{message, uint64};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::window::Outgoing;

/// Two sizes for tonic's encode buffer: the initial capacity, and the fill level at which tonic passes the buffer to
/// the connection. Many small frames share one buffer. The initial capacity is small to save memory when there are many
/// idle sessions.
const BUFFERS: (usize, usize) = (2 << 10, 32 << 10);

/// A value that the session passes to the encoder of its gRPC stream: a frame to send, or an order to reset the stream.
#[derive(Debug)]
pub enum Sent {
    Frame(Outgoing),
    /// Frames of calls. Their payloads are copied only once, into the connection's buffer.
    Calls(CallBatch),
    /// Tells the encoder to reset this stream, because the session continues on a newer stream. Ending the stream
    /// cleanly would tell the server that the client is leaving the room.
    Abandoned,
}

#[derive(Debug, Default)]
pub struct FrameCodec;

#[derive(Debug)]
pub struct FrameEncoder;

#[derive(Debug)]
pub struct FrameDecoder;

impl Codec for FrameCodec {
    type Encode = Sent;
    type Decode = ServerFrame;
    type Encoder = FrameEncoder;
    type Decoder = FrameDecoder;

    fn encoder(&mut self) -> FrameEncoder {
        FrameEncoder
    }

    fn decoder(&mut self) -> FrameDecoder {
        FrameDecoder
    }
}

impl Encoder for FrameEncoder {
    type Item = Sent;
    type Error = Status;

    fn encode(&mut self, sent: Sent, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        match sent {
            Sent::Frame(frame) => write(&frame, buffer),
            Sent::Calls(batch) => {
                buffer.reserve(message::encoded_len(CALL_BATCH, &batch));
                message::encode(CALL_BATCH, &batch, buffer);
            }
            // Returning an error from the encoder makes tonic reset the stream.
            Sent::Abandoned => return Err(Status::cancelled("the session goes on with another stream")),
        }
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFERS.0, BUFFERS.1)
    }
}

impl Decoder for FrameDecoder {
    type Item = ServerFrame;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<ServerFrame>, Status> {
        ServerFrame::decode(buffer).map(Some).map_err(|error| Status::internal(format!("not a frame: {error}")))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFERS.0, BUFFERS.1)
    }
}

fn write(frame: &Outgoing, buffer: &mut impl BufMut) {
    if frame.sequence > 0 {
        uint64::encode(1, &frame.sequence, buffer);
    }
    if frame.acknowledged > 0 {
        uint64::encode(2, &frame.acknowledged, buffer);
    }
    buffer.put_slice(&frame.body);
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::{ClientFrame, Ping, client_frame};

    use super::*;

    #[test]
    fn sequence_fields_followed_by_a_pre_encoded_body_decode_as_one_client_frame() {
        let body = Some(client_frame::Body::Ping(Ping::default()));
        let encoded = ClientFrame { body: body.clone(), ..Default::default() }.encode_to_vec();
        let mut bytes = Vec::new();
        write(&Outgoing { sequence: 300, acknowledged: 7, body: encoded.into() }, &mut bytes);
        let seen = ClientFrame::decode(&bytes[..]).unwrap();
        assert_eq!(seen, ClientFrame { sequence: 300, acknowledged: 7, subscription: 0, body });
    }
}
