//! Encodes and decodes session frames for tonic.
//!
//! A frame's body is encoded once, when the caller submits it. The fields `sequence` and `acknowledged` are encoded
//! each time the frame is sent, because `acknowledged` may have grown in the meantime. They are simply written in front
//! of the body: protobuf parses concatenated fields as one message.

use bytes::BufMut;
use conclave_proto::v1::ServerFrame;
use prost::Message;
use prost::encoding::uint64;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::window::Outgoing;

/// Initial size of tonic's encode buffer, and the size at which tonic passes the buffer to the connection. Many small
/// frames share one buffer. It starts small to save memory when there are many idle sessions.
const BUFFERS: (usize, usize) = (2 << 10, 32 << 10);

/// An item for the stream's encoder.
#[derive(Debug)]
pub enum Sent {
    Frame(Outgoing),
    /// Resets this stream, because the session continues on another one. The stream must not end cleanly, since the
    /// server would take that to mean that the client is leaving the room.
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
            // An error resets the stream.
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
    fn envelope_prepended_to_an_encoded_body_decodes_as_one_frame() {
        let body = Some(client_frame::Body::Ping(Ping {}));
        let encoded = ClientFrame { body: body.clone(), ..Default::default() }.encode_to_vec();
        let mut bytes = Vec::new();
        write(&Outgoing { sequence: 300, acknowledged: 7, body: encoded.into() }, &mut bytes);
        let seen = ClientFrame::decode(&bytes[..]).unwrap();
        assert_eq!(seen, ClientFrame { sequence: 300, acknowledged: 7, subscription: 0, body });
    }
}
