//! Encodes an archive: a sequence of frames, each with one `ArchiveChunk`. Numbers are big-endian.
//!
//! ```text
//! "CVROOM\r\n" version:u16 last:u16 packed:u32 unpacked:u32 │ Zstandard data │ SHA-256
//! ```
//!
//! The checksum covers the previous frame's checksum too, so a missing, repeated or foreign frame is noticed.

use std::io::{self, Read};

use bytes::{Buf, BufMut, Bytes};
use conclave_proto::v1::ArchiveChunk;
use conclave_proto::wire::Fields;
use conclave_records::Result;
use prost::Message;
use sha2::{Digest, Sha256};

use crate::invalid;

const MAGIC: &[u8] = b"CVROOM\r\n";
const VERSION: u16 = 1;
const HEADER_BYTES: usize = 20;
const CHECKSUM_BYTES: usize = 32;
/// Bound on a chunk, packed or not: the largest update of a document fits, and a frame fits into a request.
const MAX_CHUNK_BYTES: usize = 7 << 19;
/// An empty record takes two bytes in a chunk, and hundreds in memory.
const MAX_RECORDS: usize = 8_192;
const ZSTD_LEVEL: i32 = 1;

/// The verified content of a frame.
pub struct Frame {
    pub chunk: ArchiveChunk,
    pub is_last: bool,
}

struct Header {
    is_last: bool,
    packed: usize,
    unpacked: usize,
}

impl Frame {
    /// `previous` is the [`checksum`] of the frame before, and empty for the first.
    pub fn encode(&self, previous: &[u8]) -> Result<Bytes> {
        let plain = self.chunk.encode_to_vec();
        let packed =
            zstd::bulk::compress(&plain, ZSTD_LEVEL).map_err(|error| invalid(format!("cannot be packed: {error}")))?;
        let mut frame = MAGIC.to_vec();
        frame.put_u16(VERSION);
        frame.put_u16(self.is_last.into());
        frame.put_u32(packed.len() as u32);
        frame.put_u32(plain.len() as u32);
        // No export may succeed that an import would refuse.
        Header::parse(&frame)?;
        frame.extend(packed);
        frame.extend(digest(previous, &frame));
        Ok(frame.into())
    }

    pub fn decode(frame: &[u8], previous: &[u8]) -> Result<Frame> {
        let Header { is_last, packed, unpacked } = Header::parse(frame)?;
        if frame.len() != HEADER_BYTES + packed + CHECKSUM_BYTES {
            return Err(invalid("is cut off, or has a frame of the wrong length: copy or export it again"));
        }
        let (body, stated) = frame.split_at(HEADER_BYTES + packed);
        if digest(previous, body) != stated {
            return Err(invalid("has a wrong checksum, so a part is damaged or missing: copy or export it again"));
        }
        let plain =
            zstd::bulk::decompress(&body[HEADER_BYTES..], unpacked).ok().filter(|plain| plain.len() == unpacked);
        let plain = plain.ok_or_else(|| {
            invalid(format!("has a frame that does not unpack to the {unpacked} bytes that it states"))
        })?;
        if Fields::of(&plain).take_while(|field| field.is_ok()).nth(MAX_RECORDS).is_some() {
            return Err(invalid(format!("has a frame with more than {MAX_RECORDS} records")));
        }
        let chunk =
            ArchiveChunk::decode(Bytes::from(plain)).map_err(|error| invalid(format!("is malformed: {error}")))?;
        Ok(Frame { chunk, is_last })
    }
}

/// Returns the checksum that a frame states.
pub fn checksum(frame: &[u8]) -> &[u8] {
    &frame[frame.len().saturating_sub(CHECKSUM_BYTES)..]
}

/// Splits a stream into frames, and verifies each.
pub struct Reader<R> {
    input: R,
    previous: Vec<u8>,
    has_ended: bool,
}

impl<R: Read> Reader<R> {
    pub fn new(input: R) -> Reader<R> {
        Reader { input, previous: Vec::new(), has_ended: false }
    }

    /// Returns the last frame only if nothing follows it.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>> {
        if self.has_ended {
            return Ok(None);
        }
        let mut frame = Vec::new();
        self.read(HEADER_BYTES, &mut frame)?;
        self.read(Header::parse(&frame)?.packed + CHECKSUM_BYTES, &mut frame)?;
        self.has_ended = Frame::decode(&frame, &self.previous)?.is_last;
        if self.has_ended && self.read(1, &mut Vec::new())? > 0 {
            return Err(invalid("has data after its end: copy or export it again"));
        }
        self.previous = checksum(&frame).to_vec();
        Ok(Some(frame.into()))
    }

    fn read(&mut self, bytes: usize, into: &mut Vec<u8>) -> Result<usize> {
        let unreadable = |error: io::Error| invalid(format!("cannot be read: {error}"));
        self.input.by_ref().take(bytes as u64).read_to_end(into).map_err(unreadable)
    }
}

impl Header {
    fn parse(frame: &[u8]) -> Result<Header> {
        if frame.iter().zip(MAGIC).any(|(found, expected)| found != expected) {
            return Err(invalid("is damaged, or was not written by `conclave rooms export`"));
        }
        let mut fields =
            frame.get(MAGIC.len()..HEADER_BYTES).ok_or_else(|| invalid("is cut off: copy or export it again"))?;
        let version = fields.get_u16();
        if version != VERSION {
            return Err(invalid(format!(
                "has format {version}, and this version reads format {VERSION}: upgrade Conclave"
            )));
        }
        let header = Header {
            is_last: fields.get_u16() != 0,
            packed: fields.get_u32() as usize,
            unpacked: fields.get_u32() as usize,
        };
        if header.packed.max(header.unpacked) > MAX_CHUNK_BYTES {
            return Err(invalid(format!("has a frame of more than {MAX_CHUNK_BYTES} bytes")));
        }
        Ok(header)
    }
}

fn digest(previous: &[u8], body: &[u8]) -> [u8; CHECKSUM_BYTES] {
    Sha256::new().chain_update(previous).chain_update(body).finalize().into()
}
