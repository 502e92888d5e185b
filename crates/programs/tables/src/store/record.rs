//! Writes and replays records. A record is a list of blocks, each of which overwrites a range of a database's file.
//!
//! This is a stored format. A block has these fields, with big-endian numbers:
//!
//! | bytes | content |
//! | --- | --- |
//! | 4 | size of the body |
//! | 4 | CRC-32C of the body |
//! | 8 | body: offset in the file |
//! | rest | body: the range's size (4 bytes, little-endian), and its bytes as an LZ4 block |

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, Read, Write};
use std::os::unix::fs::FileExt;

/// Size of a snapshot's ranges.
const RANGE_BYTES: usize = 256 << 10;
/// Number of blocks between two reports of progress.
const BLOCKS_PER_REPORT: usize = 64;
/// Sizes from <https://www.sqlite.org/fileformat2.html#the_write_ahead_log>.
const WAL_HEADER_BYTES: u64 = 32;
const FRAME_HEADER_BYTES: u64 = 24;

type Progress<'a> = &'a mut dyn FnMut() -> io::Result<()>;

/// Writes the whole file.
pub fn write_snapshot(file: &File, record: &mut dyn Write, progress: Progress<'_>) -> io::Result<()> {
    let size = file.metadata()?.len();
    for (count, offset) in (0..size).step_by(RANGE_BYTES).enumerate() {
        let mut range = vec![0; RANGE_BYTES.min((size - offset) as usize)];
        file.read_exact_at(&mut range, offset)?;
        write_block(offset, &range, record)?;
        report(count, progress)?;
    }
    Ok(())
}

/// Writes the last image of each page that the WAL's only transaction has committed.
pub fn write_changes(wal: &File, record: &mut dyn Write, progress: Progress<'_>) -> io::Result<()> {
    let number_at = |offset| {
        let mut bytes = [0; 4];
        wal.read_exact_at(&mut bytes, offset).map(|()| u64::from(u32::from_be_bytes(bytes)))
    };
    let page_bytes = number_at(8)?;
    let mut images = BTreeMap::new();
    let mut page_count = 0;
    for frame in (WAL_HEADER_BYTES..wal.metadata()?.len()).step_by((FRAME_HEADER_BYTES + page_bytes) as usize) {
        images.insert(number_at(frame)?, frame + FRAME_HEADER_BYTES);
        // Only the commit frame has a page count. Frames after it are left from a savepoint that was rolled back.
        page_count = number_at(frame + 4)?;
        if page_count > 0 {
            break;
        }
    }
    let mut image = vec![0; page_bytes as usize];
    for (count, (page, offset)) in images.range(1..page_count + 1).enumerate() {
        wal.read_exact_at(&mut image, *offset)?;
        write_block((page - 1) * page_bytes, &image, record)?;
        report(count, progress)?;
    }
    Ok(())
}

/// Applies any number of records to `file`.
pub fn replay(records: &mut impl BufRead, file: &File, progress: Progress<'_>) -> io::Result<()> {
    let damaged = || io::Error::other("a stored record of the database is damaged");
    for count in 0.. {
        if records.fill_buf()?.is_empty() {
            break;
        }
        let mut header = [[0; 4]; 2];
        records.read_exact(header.as_flattened_mut())?;
        let [size, checksum] = header.map(u32::from_be_bytes);
        let mut body = Vec::new();
        Read::take(&mut *records, size.into()).read_to_end(&mut body)?;
        let parts = body.split_first_chunk::<8>().filter(|_| crc32c::crc32c(&body) == checksum);
        let (offset, compressed) = parts.ok_or_else(damaged)?;
        let range = lz4_flex::block::decompress_size_prepended(compressed).map_err(|_| damaged())?;
        file.write_all_at(&range, u64::from_be_bytes(*offset))?;
        report(count, progress)?;
    }
    Ok(())
}

fn write_block(offset: u64, range: &[u8], record: &mut dyn Write) -> io::Result<()> {
    let body = [&offset.to_be_bytes()[..], &lz4_flex::block::compress_prepend_size(range)].concat();
    record.write_all([body.len() as u32, crc32c::crc32c(&body)].map(u32::to_be_bytes).as_flattened())?;
    record.write_all(&body)
}

fn report(count: usize, progress: Progress<'_>) -> io::Result<()> {
    if (count + 1).is_multiple_of(BLOCKS_PER_REPORT) { progress() } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_keeps_its_format_and_damage_is_noticed() {
        let mut record = Vec::new();
        write_block(2, b"abc", &mut record).unwrap();
        assert_eq!(hex::encode(&record[8..]), "00000000000000020300000030616263");
        let file = tempfile::tempfile().unwrap();
        replay(&mut record.as_slice(), &file, &mut || Ok(())).unwrap();
        assert_eq!(io::read_to_string(&file).unwrap(), "\0\0abc");
        for position in 4..record.len() {
            let mut damaged = record.clone();
            damaged[position] ^= 1;
            assert!(replay(&mut damaged.as_slice(), &file, &mut || Ok(())).is_err());
            assert!(replay(&mut &record[..position], &file, &mut || Ok(())).is_err());
        }
    }
}
