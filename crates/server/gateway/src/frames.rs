//! Splits raw gRPC bodies into messages.
//!
//! A gRPC body is a sequence of messages, each with a five-byte prefix: a compression flag and a length. The gateway
//! forwards messages undecoded and with their prefixes. The body arrives in chunks, and a message is copied only if it
//! spans several chunks.

use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};
use conclave_budget::Charge;

/// Bytes before each message: compression flag, big-endian length.
pub const PREFIX_BYTES: usize = 5;
/// Size of the messages from which a deframer does not keep the buffer in which it has joined them.
const KEPT_BUFFER_BYTES: usize = 16 << 10;

/// The reason why a body could not be split into gRPC messages.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("message of {actual} bytes is over the limit of {limit} bytes")]
    TooLarge { limit: usize, actual: usize },
    #[error("message is compressed; no compression was agreed")]
    Compressed,
    #[error("body ended inside a message")]
    Truncated,
}

/// Turns the arbitrarily split chunks of a body into batches ([`Run`]) of complete messages.
#[derive(Debug)]
pub struct Deframer {
    /// The buffered start of an incomplete message.
    carry: BytesMut,
    limit: usize,
    charge: Option<Charge>,
}

impl Deframer {
    /// Creates a deframer. `limit` is the maximum message size in bytes, excluding the prefix.
    pub fn new(limit: usize) -> Self {
        Deframer { carry: BytesMut::new(), limit, charge: None }
    }

    /// Makes the start of an incomplete message count in `charge`.
    pub fn counted(self, charge: Charge) -> Self {
        Deframer { charge: Some(charge), ..self }
    }

    /// Returns the whole size of the incomplete message, as far as it is known.
    pub fn announced_bytes(&self) -> usize {
        if self.carry.len() < PREFIX_BYTES { self.carry.len() } else { PREFIX_BYTES + message_length(&self.carry) }
    }

    /// Consumes a chunk and returns the completed messages. Buffers the remainder until the next chunk.
    pub fn push(&mut self, mut chunk: Bytes) -> Result<Run, FrameError> {
        if self.carry.is_empty() {
            let whole = complete_messages_len(&chunk, self.limit)?;
            let run = chunk.split_to(whole);
            self.buffer(&chunk);
            return Ok(Run(run));
        }
        self.buffer(&chunk);
        let whole = complete_messages_len(&self.carry, self.limit)?;
        Ok(self.take_buffered(whole))
    }

    /// Like [`push`](Self::push), but avoids copying the messages that lie entirely within `chunk`. Returns two batches
    /// of messages, either of which may be empty. The first holds the message that began in an earlier chunk, and the
    /// second holds the remaining complete messages. Use this method for HTTP bodies whose chunks usually end inside a
    /// message.
    pub fn push_without_copying(&mut self, mut chunk: Bytes) -> Result<[Run; 2], FrameError> {
        let mut begun = Run::default();
        if !self.carry.is_empty() {
            self.fill_partial_message_buffer(PREFIX_BYTES, &mut chunk);
            complete_messages_len(&self.carry, self.limit)?;
            if self.carry.len() >= PREFIX_BYTES {
                self.fill_partial_message_buffer(PREFIX_BYTES + message_length(&self.carry), &mut chunk);
            }
            if complete_messages_len(&self.carry, self.limit)? == 0 {
                return Ok([begun, Run::default()]);
            }
            begun = self.take_buffered(self.carry.len());
        }
        Ok([begun, self.push(chunk)?])
    }

    /// Moves bytes from the chunk to the buffer until the buffer has `until` bytes or the chunk is empty.
    fn fill_partial_message_buffer(&mut self, until: usize, chunk: &mut Bytes) {
        let missing = until.saturating_sub(self.carry.len()).min(chunk.len());
        self.buffer(&chunk.split_to(missing));
    }

    fn buffer(&mut self, bytes: &[u8]) {
        self.carry.put_slice(bytes);
        self.charge.iter_mut().for_each(|charge| charge.set(self.carry.len()));
    }

    fn take_buffered(&mut self, bytes: usize) -> Run {
        if bytes == 0 {
            return Run::default();
        }
        let run = Run(self.carry.split_to(bytes).freeze());
        if bytes >= KEPT_BUFFER_BYTES {
            // An idle stream must not keep the memory of its largest message.
            self.carry = BytesMut::from(&self.carry[..]);
        }
        self.charge.iter_mut().for_each(|charge| charge.set(self.carry.len()));
        run
    }

    /// Checks that the body did not end inside a message.
    pub fn finish(&self) -> Result<(), FrameError> {
        if self.carry.is_empty() { Ok(()) } else { Err(FrameError::Truncated) }
    }
}

/// A batch of complete gRPC messages, each with its prefix, stored one after the other in one buffer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Run(Bytes);

impl Run {
    /// Returns a run of one encoded message.
    pub fn of_message(message: &[u8]) -> Run {
        Run(prefixed(message))
    }

    /// Returns a run for each encoded message. The runs share one allocation.
    pub fn of_each<'a>(messages: impl Iterator<Item = &'a [u8]> + Clone) -> Vec<Run> {
        let mut bytes = BytesMut::with_capacity(messages.clone().map(|message| PREFIX_BYTES + message.len()).sum());
        let run = |message| {
            put_prefixed(message, &mut bytes);
            Run(bytes.split().freeze())
        };
        messages.map(run).collect()
    }

    /// Makes the messages count in `charge` until they are dropped.
    pub fn counted(self, charge: Charge) -> Run {
        Run(charge.attach(self.0))
    }

    /// Returns all messages with their prefixes.
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn into_bytes(self) -> Bytes {
        self.0
    }

    /// Iterates over the byte range of each message, including its prefix.
    pub fn messages(&self) -> Messages<'_> {
        Messages { bytes: &self.0, at: 0 }
    }

    /// Returns one message with its prefix. A small message is copied, because a slice would keep the whole receive
    /// buffer alive.
    pub fn retain(&self, message: Range<usize>) -> Bytes {
        const COPY_UP_TO_BYTES: usize = 4 << 10;
        if message.len() <= COPY_UP_TO_BYTES { Bytes::copy_from_slice(&self.0[message]) } else { self.0.slice(message) }
    }

    /// Returns the messages for whose payload `keep` returns true. If all messages are kept, no bytes are copied.
    pub fn filter(self, mut keep: impl FnMut(&[u8]) -> bool) -> Run {
        let kept: Vec<_> = self.messages().filter(|message| keep(self.payload(message.clone()))).collect();
        if kept.iter().map(Range::len).sum::<usize>() == self.0.len() {
            return self;
        }
        Run(kept.into_iter().map(|message| &self.0[message]).collect::<Vec<_>>().concat().into())
    }

    /// Splits this batch at the byte at which one of its messages starts.
    pub fn split_at_message(mut self, start: usize) -> (Run, Run) {
        (Run(self.0.split_to(start)), self)
    }

    /// Splits this batch into its first message and the remaining messages.
    pub fn split_first(mut self) -> (Run, Run) {
        let end = self.messages().next().map_or(0, |message| message.end);
        let first = self.0.split_to(end);
        (Run(first), self)
    }

    /// Returns the payload of the first message. Meant for batches of one message. Returns an empty slice if the batch
    /// is empty.
    pub fn single(&self) -> &[u8] {
        self.messages().next().map(|message| self.payload(message)).unwrap_or_default()
    }

    /// Copies all messages, with their prefixes, into a new buffer.
    pub fn copied(&self) -> Bytes {
        Bytes::copy_from_slice(&self.0)
    }

    /// Returns the payload of one message as a shared slice of the receive buffer.
    pub fn payload_bytes(&self, message: Range<usize>) -> Bytes {
        self.0.slice(message.start + PREFIX_BYTES..message.end)
    }

    /// Returns the payload of one message.
    pub fn payload(&self, message: Range<usize>) -> &[u8] {
        &self.0[message.start + PREFIX_BYTES..message.end]
    }
}

/// Iterator over the gRPC messages in a [`Run`], a buffer of complete messages. Their lengths were already validated
/// when the buffer was read from the stream.
#[derive(Debug)]
pub struct Messages<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Iterator for Messages<'_> {
    type Item = Range<usize>;

    fn next(&mut self) -> Option<Range<usize>> {
        let rest = self.bytes.get(self.at..).filter(|rest| rest.len() >= PREFIX_BYTES)?;
        let start = self.at;
        self.at += PREFIX_BYTES + message_length(rest);
        Some(start..self.at)
    }
}

/// Adds the gRPC prefix to an encoded message.
pub fn prefixed(message: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    put_prefixed(message, &mut bytes);
    bytes.freeze()
}

fn put_prefixed(message: &[u8], bytes: &mut BytesMut) {
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(message.len()).expect("a message is far below 4 GiB"));
    bytes.put_slice(message);
}

/// Encodes a protobuf message with its gRPC prefix.
pub fn framed(message: &impl prost::Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + length);
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(length).expect("the gateway's own messages are small"));
    message.encode_raw(&mut bytes);
    bytes.freeze()
}

fn message_length(prefixed: &[u8]) -> usize {
    u32::from_be_bytes([prefixed[1], prefixed[2], prefixed[3], prefixed[4]]) as usize
}

/// Returns the total length of the complete messages at the start of `bytes`.
fn complete_messages_len(bytes: &[u8], limit: usize) -> Result<usize, FrameError> {
    let mut at = 0;
    while bytes.len() - at >= PREFIX_BYTES {
        if bytes[at] != 0 {
            return Err(FrameError::Compressed);
        }
        let length = message_length(&bytes[at..]);
        if length > limit {
            return Err(FrameError::TooLarge { limit, actual: length });
        }
        if bytes.len() - at < PREFIX_BYTES + length {
            break;
        }
        at += PREFIX_BYTES + length;
    }
    Ok(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(payloads: &[&[u8]]) -> Bytes {
        let mut bytes = BytesMut::new();
        for payload in payloads {
            bytes.put_u8(0);
            bytes.put_u32(payload.len() as u32);
            bytes.put_slice(payload);
        }
        bytes.freeze()
    }

    fn payloads(run: &Run) -> Vec<Vec<u8>> {
        run.messages().map(|message| run.payload(message).to_vec()).collect()
    }

    #[test]
    fn deframed_messages_do_not_depend_on_chunk_boundaries() {
        let parts: [&[u8]; 4] = [b"one", b"", b"three", &[7; 300]];
        let whole = body(&parts);
        for size in 1..whole.len() {
            let mut deframer = Deframer::new(1_000);
            let mut seen = Vec::new();
            for start in (0..whole.len()).step_by(size) {
                let run = deframer.push(whole.slice(start..(start + size).min(whole.len()))).unwrap();
                seen.extend(payloads(&run));
            }
            assert_eq!(seen, parts.map(<[u8]>::to_vec), "chunks of {size}");
            assert_eq!(deframer.finish(), Ok(()));
            let mut seen = Vec::new();
            for start in (0..whole.len()).step_by(size) {
                let runs = deframer.push_without_copying(whole.slice(start..(start + size).min(whole.len()))).unwrap();
                seen.extend(runs.iter().flat_map(payloads));
            }
            assert_eq!(seen, parts.map(<[u8]>::to_vec), "chunks of {size}, apart");
            assert_eq!(deframer.finish(), Ok(()));
        }
    }

    #[test]
    fn a_chunk_of_whole_messages_is_not_copied() {
        let whole = body(&[b"one", b"two"]);
        let run = Deframer::new(10).push(whole.clone()).unwrap();
        assert_eq!(run.into_bytes().as_ptr(), whole.as_ptr());
    }

    #[test]
    fn reassembling_a_message_does_not_copy_the_other_messages_in_the_chunk() {
        let whole = body(&[b"one", b"two", b"three", b"four"]);
        let mut deframer = Deframer::new(10);
        assert!(deframer.push_without_copying(whole.slice(..6)).unwrap().iter().all(Run::is_empty));
        let [begun, others] = deframer.push_without_copying(whole.slice(6..whole.len() - 1)).unwrap();
        assert_eq!(
            (payloads(&begun), payloads(&others)),
            (vec![b"one".to_vec()], vec![b"two".to_vec(), b"three".to_vec()])
        );
        assert_eq!(others.into_bytes().as_ptr(), whole[8..].as_ptr());
        let [begun, others] = deframer.push_without_copying(whole.slice(whole.len() - 1..)).unwrap();
        assert_eq!((payloads(&begun), others), (vec![b"four".to_vec()], Run::default()));
    }

    #[test]
    fn oversized_message_is_rejected_as_soon_as_its_length_prefix_arrives() {
        let mut deframer = Deframer::new(10);
        let error = deframer.push(Bytes::from_static(&[0, 0, 0, 0, 11])).unwrap_err();
        assert_eq!(error, FrameError::TooLarge { limit: 10, actual: 11 });
        assert_eq!(error.to_string(), "message of 11 bytes is over the limit of 10 bytes");
        let mut deframer = Deframer::new(10);
        deframer.push_without_copying(Bytes::from_static(&[0, 0])).unwrap();
        assert_eq!(deframer.push_without_copying(Bytes::from_static(&[0, 0, 11])).unwrap_err(), error);
    }

    #[test]
    fn compressed_and_truncated_messages_are_rejected() {
        assert_eq!(Deframer::new(10).push(Bytes::from_static(&[1, 0, 0, 0, 0])), Err(FrameError::Compressed));
        let mut deframer = Deframer::new(10);
        assert!(deframer.push(Bytes::from_static(&[0, 0, 0, 0, 3, 1])).unwrap().is_empty());
        assert_eq!(deframer.finish(), Err(FrameError::Truncated));
    }

    #[test]
    fn retained_small_message_does_not_pin_its_receive_buffer() {
        let run = Deframer::new(100).push(body(&[b"one", b"two"])).unwrap();
        let message = run.messages().nth(1).unwrap();
        let kept = run.retain(message.clone());
        assert_eq!(kept, run.0.slice(message.clone()));
        assert_ne!(kept.as_ptr(), run.0[message].as_ptr());
    }
}
