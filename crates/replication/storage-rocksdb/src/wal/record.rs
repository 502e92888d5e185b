//! Format of a WAL record: a length, a checksum, and a RocksDB write batch.
//!
//! A RocksDB batch begins with eight bytes for a sequence number. RocksDB fills in those bytes only when it applies the
//! batch. The WAL uses the eight bytes for two four-byte values of its own:
//! - the low 32 bits of the record's number
//! - the number of earlier records that were still unsynced when this record was written
//!
//! Conclave 0.1.0 wrote zeros in the batch's first eight bytes, so its records carry neither of these two values.

/// Size of the length and checksum that precede the batch in each record.
const HEAD_BYTES: usize = 8;
/// Size of the header of a RocksDB write batch: sequence number and operation count.
const BATCH_HEAD_BYTES: usize = 12;
const MARK_BYTES: usize = 8;

/// A complete record with a valid checksum.
pub struct Record<'a> {
    pub number: u64,
    pub batch: &'a [u8],
}

/// Iterates over a segment's records, up to the first invalid one.
pub struct Records<'a> {
    segment: u64,
    end: u64,
    rest: &'a [u8],
}

impl<'a> Records<'a> {
    pub fn new(header: super::Header, content: &'a [u8]) -> Self {
        Records { segment: header.segment, end: header.records, rest: content }
    }

    /// Returns the number of the last valid record read.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// True if the first invalid record had been synced, which means that it is corrupt and not a torn write. Searches
    /// the rest of the file for a valid record that was written after that sync.
    pub fn first_invalid_record_was_synced(&self) -> bool {
        let missing = self.end + 1;
        (1..self.rest.len()).any(|at| {
            let Some((head, behind)) = self.rest[at..].split_first_chunk::<HEAD_BYTES>() else { return false };
            let Some((number, unsynced)) = mark(behind) else { return false };
            // If a record starts at offset `at`, `distance` is the number of records from the invalid record up to that
            // one. Records have a minimum size, so only a limited number of them fit before `at`. A larger `distance`
            // proves that no real record starts at `at`. This check rejects most offsets without computing a checksum.
            let distance = number.wrapping_sub(missing as u32);
            let is_synced = unsynced < distance && distance as usize <= at / (HEAD_BYTES + BATCH_HEAD_BYTES);
            is_synced && self.whole(head, behind, missing + u64::from(distance)).is_some()
        })
    }

    fn whole(&self, head: &[u8; HEAD_BYTES], behind: &'a [u8], number: u64) -> Option<(&'a [u8], &'a [u8])> {
        let length = u32::from_le_bytes(*head.first_chunk()?) as usize;
        let (batch, behind) = behind.split_at_checked(length)?;
        (head[4..] == checksum(self.segment, number, batch).to_le_bytes()).then_some((batch, behind))
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Record<'a>;

    fn next(&mut self) -> Option<Record<'a>> {
        let (head, behind) = self.rest.split_first_chunk::<HEAD_BYTES>()?;
        let (batch, behind) = self.whole(head, behind, self.end + 1)?;
        self.end += 1;
        self.rest = behind;
        Some(Record { number: self.end, batch })
    }
}

/// Encodes `batch` as WAL record `number` of `segment`, and appends the record to `bytes`. `synced` is the number of
/// records synced so far.
pub fn append(bytes: &mut Vec<u8>, segment: u64, number: u64, synced: u64, batch: &[u8]) {
    let begin = bytes.len();
    bytes.reserve(HEAD_BYTES + batch.len());
    bytes.extend_from_slice(&(batch.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&[0; HEAD_BYTES - 4]);
    bytes.extend_from_slice(batch);
    if let Some(mark) = bytes[begin + HEAD_BYTES..].first_chunk_mut::<BATCH_HEAD_BYTES>() {
        let unsynced = u32::try_from(number - 1 - synced).unwrap_or(u32::MAX);
        mark[..4].copy_from_slice(&(number as u32).to_le_bytes());
        mark[4..MARK_BYTES].copy_from_slice(&unsynced.to_le_bytes());
    }
    let checksum = checksum(segment, number, &bytes[begin + HEAD_BYTES..]);
    bytes[begin + 4..begin + HEAD_BYTES].copy_from_slice(&checksum.to_le_bytes());
}

/// Recomputes the checksums of the WAL records in `bytes` for the segment with the number `segment`. A checksum covers
/// the segment number and the record number. `first` is the number of the first record.
pub fn recompute_checksums_for_segment(bytes: &mut [u8], segment: u64, first: u64) {
    let (mut rest, mut number) = (bytes, first);
    while let Some((head, behind)) = rest.split_first_chunk_mut::<HEAD_BYTES>() {
        let length = u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize;
        let (batch, behind) = behind.split_at_mut(length);
        head[4..].copy_from_slice(&checksum(segment, number, batch).to_le_bytes());
        rest = behind;
        number += 1;
    }
}

/// Returns two values from the start of a WAL record's batch: the low 32 bits of the record's number, and the count of
/// earlier records that were not yet synced when it was written.
fn mark(batch: &[u8]) -> Option<(u32, u32)> {
    let head = batch.first_chunk::<BATCH_HEAD_BYTES>()?;
    Some((u32::from_le_bytes(*head.first_chunk()?), u32::from_le_bytes(*head[4..].first_chunk()?)))
}

fn checksum(segment: u64, number: u64, batch: &[u8]) -> u32 {
    let mut place = [0; 16];
    place[..8].copy_from_slice(&segment.to_le_bytes());
    place[8..].copy_from_slice(&number.to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c(&place), batch)
}
