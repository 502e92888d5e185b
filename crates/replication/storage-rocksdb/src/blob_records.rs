//! Reads the records of a blob file from the file itself, to verify their checksums or to list their keys.
//!
//! A scan of the keys is not enough: it takes a value from the cache if it can, and skips deleted values.
//!
//! ```text
//! file:   header (30) | record | record | ... | footer (28) | checksum of the footer (4)
//! record: key length (8) | value length (8) | expiry (8) | their checksum (4) | checksum of the rest (4) | key | value
//! ```
//!
//! The file's header has no checksum. RocksDB checks the fields that it uses when it opens the file.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Buf;

const HEADER_BYTES: u64 = 30;
/// Size of a record's fixed fields, and also of the footer.
const FIELDS_BYTES: u64 = 32;

/// A position among the records of one blob file.
pub(crate) struct BlobRecords {
    position: u64,
    length: u64,
}

impl BlobRecords {
    /// Begins with a file whose length should be `length`.
    pub fn new(length: u64) -> BlobRecords {
        BlobRecords { position: HEADER_BYTES, length }
    }

    pub fn is_finished(&self) -> bool {
        self.position >= self.length
    }

    /// Verifies the next record or the footer, and returns its size. A wrong checksum gives [`ErrorKind::InvalidData`].
    /// Does not keep the file open, which would keep the space of a deleted file in use.
    pub fn verify_next(&mut self, path: &Path) -> io::Result<u64> {
        let file = File::open(path)?;
        let mut fields = [0; FIELDS_BYTES as usize];
        file.read_exact_at(&mut fields, self.position)?;
        let left = self.length.saturating_sub(self.position + FIELDS_BYTES);
        let mut content = Vec::new();
        if left == 0 {
            self.check(&fields[..28], &fields[28..])?;
        } else {
            self.check(&fields[..24], &fields[24..28])?;
            let mut lengths = &fields[..];
            content.resize(lengths.get_u64_le().saturating_add(lengths.get_u64_le()).min(left) as usize, 0);
            file.read_exact_at(&mut content, self.position + FIELDS_BYTES)?;
            self.check(&content, &fields[28..])?;
        }
        let bytes = FIELDS_BYTES + content.len() as u64;
        self.position += bytes;
        Ok(bytes)
    }

    /// Passes the next record without reading its value. Returns the first `N` bytes of its key, padded with zeros, and
    /// its size. Returns `None` at the footer.
    pub fn skip_next<const N: usize>(&mut self, file: &File) -> io::Result<Option<([u8; N], u64)>> {
        if self.position + FIELDS_BYTES >= self.length {
            return Ok(None);
        }
        let mut head = vec![0; FIELDS_BYTES as usize + N];
        file.read_exact_at(&mut head, self.position)?;
        let (mut fields, key) = head.split_at(FIELDS_BYTES as usize);
        self.check(&fields[..24], &fields[24..28])?;
        let key_bytes = fields.get_u64_le();
        let bytes = FIELDS_BYTES + key_bytes + fields.get_u64_le();
        self.position += bytes;
        Ok(Some((std::array::from_fn(|at| if (at as u64) < key_bytes { key[at] } else { 0 }), bytes)))
    }

    fn check(&self, content: &[u8], stored: &[u8]) -> io::Result<()> {
        // RocksDB stores a CRC-32C in this masked form.
        let checksum = crc32c::crc32c(content).rotate_right(15).wrapping_add(0xa282_ead8);
        if checksum.to_le_bytes() == stored {
            return Ok(());
        }
        Err(io::Error::new(ErrorKind::InvalidData, format!("the record at byte {} fails its checksum", self.position)))
    }
}
