//! Decompresses requests that a client sends with gzip. Hosts never see compressed messages.
//!
//! The gateway does not use tonic's decoder, which reports a cancelled request as one that ended normally. A session
//! must tell these two cases apart. After a normal end, the participant leaves the room immediately. After a
//! cancellation, the participant stays present until its lease expires.

use std::io::Read;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{BufMut, Bytes, BytesMut};
use conclave_budget::{Charge, Footprint};
use conclave_proto::status::ApiError;
use conclave_types::limits::MAX_UNARY_BYTES;
use flate2::bufread::GzDecoder;
use http::{HeaderMap, HeaderName};
use http_body::{Body as _, Frame};
use http_body_util::BodyExt;
use http_body_util::combinators::Fuse;
use tonic::Status;
use tonic::body::Body;

use crate::frames::PREFIX_BYTES;

const GRPC_ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
/// Value of the first byte of a gRPC message's prefix if the message is compressed.
const COMPRESSED: u8 = 1;

/// Says whether a method's request consists of one message or a stream of messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Messages {
    /// The request has one message, which the gateway decompresses only after the client has ended the request.
    /// Decompressing earlier would let a client tie up 4 MiB by sending a few compressed kilobytes and never ending the
    /// request.
    One,
    Many,
}

/// Returns the body with all messages uncompressed. A body may mix compressed and uncompressed messages, because gRPC
/// clients do not compress small ones.
pub fn inflate(headers: &HeaderMap, body: Body, messages: Messages, footprint: &Footprint) -> Body {
    match headers.get(GRPC_ENCODING) {
        Some(encoding) if encoding == "gzip" => {
            let received = BytesMut::with_capacity(PREFIX_BYTES);
            Body::new(DecompressingBody { body: body.fuse(), received, charge: footprint.waiting(), messages })
        }
        _ => body,
    }
}

/// A request body that decompresses one message at a time. A few compressed kilobytes may hold many large messages, so
/// decompressing them together could use too much memory.
struct DecompressingBody {
    body: Fuse<Body>,
    /// Bytes that were read from `body` and have not been passed on yet.
    received: BytesMut,
    charge: Charge,
    messages: Messages,
}

impl DecompressingBody {
    /// Returns true if the buffered messages may be decompressed now. A request with a single message normally has to
    /// arrive completely first.
    fn may_decompress_now(&self) -> bool {
        // Stop waiting for the end of the request once the buffered data exceeds the size of the largest allowed
        // message. Pass the data on to the `Deframer` that reads this body, which rejects the request.
        let is_too_long = self.received.len() > PREFIX_BYTES + MAX_UNARY_BYTES;
        self.messages == Messages::Many || self.body.is_end_stream() || is_too_long
    }
}

impl http_body::Body for DecompressingBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            let buffered_bytes = self.received.len();
            if let Err(holder) = self.charge.try_set(buffered_bytes) {
                return Poll::Ready(Some(Err(ApiError::memory_used(holder).into())));
            }
            if self.may_decompress_now()
                && let Some(message) = next_message(&mut self.received)
            {
                if self.received.is_empty() {
                    // An idle session must not keep the memory of its largest frame.
                    self.received = BytesMut::new();
                    self.charge.set(0);
                }
                return Poll::Ready(Some(Ok(Frame::data(message))));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                // Ignore frames without data. Only trailers have no data, and gRPC requests have no trailers.
                Some(Ok(frame)) => self.received.put(frame.into_data().unwrap_or_default()),
                None if !self.received.is_empty() => {
                    return Poll::Ready(Some(Ok(Frame::data(next_message_after_body_end(&mut self.received)))));
                }
                end => return Poll::Ready(end),
            }
        }
    }
}

/// Byte that replaces the last message of a request body if that message is incomplete. One byte is too short for
/// gRPC's message header, so the `Deframer` that reads the body reports a truncated message.
const INCOMPLETE: [u8; 1] = [0];

/// Removes and returns the next message in `received`, after the request body has ended. Returns `INCOMPLETE` if only
/// part of a message remains.
fn next_message_after_body_end(received: &mut BytesMut) -> Bytes {
    next_message(received).unwrap_or_else(|| {
        received.clear();
        Bytes::from_static(&INCOMPLETE)
    })
}

/// Removes the next message from `received` and decompresses it. Returns `None` until the message has arrived
/// completely.
///
/// This function reports no errors. Instead it returns bytes that the next reader, a `Deframer`, rejects:
/// - for an oversized message, only the length prefix;
/// - for invalid gzip data, a message whose compression flag is still set.
fn next_message(received: &mut BytesMut) -> Option<Bytes> {
    let length = u32::from_be_bytes(received.get(1..PREFIX_BYTES)?.try_into().ok()?);
    if length as usize > MAX_UNARY_BYTES {
        received.clear();
        return Some(prefix(length).to_vec().into());
    }
    if received.len() < PREFIX_BYTES + length as usize {
        return None;
    }
    let message = received.split_to(PREFIX_BYTES + length as usize).freeze();
    if message[0] != COMPRESSED {
        return Some(message);
    }
    let mut inflated = prefix(0).to_vec();
    let decoder = GzDecoder::new(&message[PREFIX_BYTES..]);
    let read = decoder.take(MAX_UNARY_BYTES as u64 + 1).read_to_end(&mut inflated);
    match read {
        Ok(length) => {
            inflated[..PREFIX_BYTES].copy_from_slice(&prefix(length as u32));
            Some(inflated.into())
        }
        Err(_) => Some(message),
    }
}

/// Returns the prefix of an uncompressed message of this length.
fn prefix(length: u32) -> [u8; PREFIX_BYTES] {
    let [a, b, c, d] = length.to_be_bytes();
    [0, a, b, c, d]
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::bufread::GzEncoder;
    use futures::FutureExt;
    use http::HeaderValue;
    use http_body_util::StreamBody;

    use super::*;
    use crate::frames::{Deframer, FrameError};
    use crate::wire::{self, Part};

    const KINDS: [Messages; 2] = [Messages::One, Messages::Many];

    fn gzip() -> HeaderMap {
        HeaderMap::from_iter([(GRPC_ENCODING, HeaderValue::from_static("gzip"))])
    }

    fn compressed(payload: &[u8]) -> Vec<u8> {
        let mut message = vec![0; PREFIX_BYTES];
        GzEncoder::new(payload, Compression::default()).read_to_end(&mut message).unwrap();
        let length = (message.len() - PREFIX_BYTES) as u32;
        message[..PREFIX_BYTES].copy_from_slice(&prefix(length));
        message[0] = COMPRESSED;
        message
    }

    /// Reads the messages of a body that arrives in chunks of this size.
    async fn read(body: &[u8], size: usize, messages: Messages) -> Result<Vec<Vec<u8>>, FrameError> {
        let chunks: Vec<_> =
            body.chunks(size).map(|chunk| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(chunk)))).collect();
        let mut body = inflate(
            &gzip(),
            Body::new(StreamBody::new(futures::stream::iter(chunks))),
            messages,
            &Footprint::default(),
        );
        let mut deframer = Deframer::new(MAX_UNARY_BYTES);
        let mut payloads = Vec::new();
        while let wire::Read::Data(bytes) = wire::read(&mut body).await {
            let run = deframer.push(bytes)?;
            payloads.extend(run.messages().map(|message| run.payload(message).to_vec()));
        }
        deframer.finish().map(|()| payloads)
    }

    #[tokio::test]
    async fn gzip_messages_are_decompressed_for_any_chunk_size() {
        let text = b"text ".repeat(2_000);
        let small = [&prefix(5)[..], b"small"].concat();
        let body = [compressed(&text), small, compressed(b"")].concat();
        for size in [1, 4, 7, 100, body.len()] {
            for kind in KINDS {
                let read = read(&body, size, kind).await.unwrap();
                assert_eq!(read, [&text[..], b"small", b""], "chunks of {size}, {kind:?}");
            }
        }
    }

    #[tokio::test]
    async fn oversized_truncated_and_invalid_messages_are_refused() {
        let limit = MAX_UNARY_BYTES;
        let large = compressed(&vec![0; 2 * limit]);
        assert!(large.len() < limit / 100);
        let whole = compressed(b"cut off");
        let mut other = compressed(b"not gzip");
        other[PREFIX_BYTES] = 0;
        for (body, error) in [
            (&large[..], FrameError::TooLarge { limit, actual: limit + 1 }),
            (&[COMPRESSED, 1, 0, 0, 0][..], FrameError::TooLarge { limit, actual: 1 << 24 }),
            (&whole[..whole.len() - 1], FrameError::Truncated),
            (&other[..], FrameError::Compressed),
        ] {
            for kind in KINDS {
                assert_eq!(read(body, 1_000, kind).await.as_ref(), Err(&error), "{kind:?}");
            }
        }
    }

    #[tokio::test]
    async fn unary_request_is_not_decompressed_until_the_client_ends_it() {
        let (client, body) = wire::written();
        let mut body = inflate(&gzip(), body, Messages::One, &Footprint::default());
        client.send(Part::Data(compressed(b"text").into())).await.unwrap();
        assert!(wire::read(&mut body).now_or_never().is_none());
        client.send(Part::End).await.unwrap();
        let wire::Read::Data(message) = wire::read(&mut body).await else { panic!("a message") };
        assert_eq!(message[PREFIX_BYTES..], *b"text");
    }
}
