//! The header of a WAL segment. It holds the segment's number, and the number of records in earlier segments.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use conclave_storage::EngineError;

use super::{damaged, failed};

/// Bytes reserved for the header at the start of a WAL file, so that the header shares its disk block with no record.
/// The header fits in one sector, and disks write a sector atomically. A power cut therefore leaves either the old or
/// the new header.
pub const HEADER_BLOCK: u64 = 4096;
/// Size of the encoded header. Its fields, with integers in little-endian order:
/// - the format identifier
/// - the segment number
/// - the number of records in earlier segments
/// - `needs_previous`
/// - a checksum
pub const HEADER_BYTES: usize = 29;
const CONTENT_BYTES: usize = HEADER_BYTES - 4;
const FORMAT: [u8; 8] = *b"CONCWAL1";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    pub segment: u64,
    /// Number of records in all earlier segments.
    pub records: u64,
    /// True if recovery must also read the previous segment, because some of that segment's records may not be in SST
    /// files yet.
    pub needs_previous: bool,
}

impl Header {
    /// Reads a file's header. Returns `None` if no segment was ever started in the file.
    pub fn read(file: &File, path: &Path) -> Result<Option<Header>, EngineError> {
        let mut bytes = [0; HEADER_BYTES];
        let length = read_until_full_or_eof(file, &mut bytes).map_err(|error| failed("read", &error))?;
        if bytes[..length].iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        match Header::decode(&bytes) {
            Some(header) => Ok(Some(header)),
            None if has_valid_checksum(&bytes) => Err(EngineError::Open(format!(
                "{} was written by another version, in a format that this one does not know",
                path.display()
            ))),
            None => Err(damaged(format!("the header of {} fails its checksum", path.display()))),
        }
    }

    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..8].copy_from_slice(&FORMAT);
        bytes[8..16].copy_from_slice(&self.segment.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.records.to_le_bytes());
        bytes[24] = self.needs_previous.into();
        let checksum = crc32c::crc32c(&bytes[..CONTENT_BYTES]);
        bytes[CONTENT_BYTES..].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; HEADER_BYTES]) -> Option<Header> {
        let number = |at: usize| Some(u64::from_le_bytes(*bytes[at..].first_chunk()?));
        let header = Header { segment: number(8)?, records: number(16)?, needs_previous: bytes[24] != 0 };
        (*bytes == header.encode()).then_some(header)
    }
}

fn has_valid_checksum(bytes: &[u8; HEADER_BYTES]) -> bool {
    bytes[CONTENT_BYTES..] == crc32c::crc32c(&bytes[..CONTENT_BYTES]).to_le_bytes()
}

fn read_until_full_or_eof(file: &File, bytes: &mut [u8]) -> io::Result<usize> {
    let mut length = 0;
    while length < bytes.len() {
        match file.read_at(&mut bytes[length..], length as u64)? {
            0 => break,
            read => length += read,
        }
    }
    Ok(length)
}
