//! Applies the commits of a write-ahead log to a copy of its database.
//!
//! The log is a header and *frames*, each with one page. A checksum runs through all of them, and a frame that ends a
//! commit names the database's size.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;

use anyhow::Result;

use super::{is_page_size, number, read_at, resize};

/// With the lowest bit set, the checksum reads the highest byte first.
const MAGIC: u32 = 0x377f_0682;
const HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;

type Checksum = [u32; 2];

/// Returns `None` unless the file has a valid header.
pub fn identity(log: &File) -> Option<Vec<u8>> {
    let header: [u8; HEADER_BYTES] = read_at(log, 0)?;
    let is_valid = number(&header, 0) & !1 == MAGIC
        && is_page_size(number(&header, 2))
        && extend(&header, [0, 0], &header[..24]) == [number(&header, 6), number(&header, 7)];
    is_valid.then(|| header.into())
}

/// Reads the log as far as it has grown by now. Frames up to a commit stay as they are until the log starts anew.
pub fn apply(log: &File, copy: &File) -> Result<()> {
    let Some(header) = identity(log) else { return Ok(()) };
    let page_bytes = number(&header, 2);
    let mut frame = vec![0; FRAME_HEADER_BYTES + page_bytes as usize];
    let mut checksum = [number(&header, 6), number(&header, 7)];
    let (mut committed, mut open) = (BTreeMap::new(), Vec::new());
    let mut pages = 0;
    for offset in (HEADER_BYTES as u64..log.metadata()?.len()).step_by(frame.len()) {
        if log.read_exact_at(&mut frame, offset).is_err() || frame[8..16] != header[16..24] {
            break;
        }
        checksum = extend(&header, extend(&header, checksum, &frame[..8]), &frame[FRAME_HEADER_BYTES..]);
        if checksum != [number(&frame, 4), number(&frame, 5)] || number(&frame, 0) == 0 {
            break;
        }
        open.push((number(&frame, 0), offset));
        if number(&frame, 1) != 0 {
            pages = number(&frame, 1);
            committed.extend(open.drain(..));
        }
    }
    if pages == 0 {
        return Ok(());
    }
    resize(copy, log, pages, page_bytes)?;
    for (page, offset) in committed.range(..=pages) {
        log.read_exact_at(&mut frame, *offset)?;
        copy.write_all_at(&frame[FRAME_HEADER_BYTES..], u64::from(page - 1) * u64::from(page_bytes))?;
    }
    Ok(())
}

fn extend(header: &[u8], [mut first, mut second]: Checksum, bytes: &[u8]) -> Checksum {
    let word = if number(header, 0) & 1 == 1 { u32::from_be_bytes } else { u32::from_le_bytes };
    for &[a, b, c, d, e, f, g, h] in bytes.as_chunks().0 {
        first = first.wrapping_add(word([a, b, c, d])).wrapping_add(second);
        second = second.wrapping_add(word([e, f, g, h])).wrapping_add(first);
    }
    [first, second]
}
