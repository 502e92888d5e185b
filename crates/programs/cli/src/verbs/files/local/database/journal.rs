//! Undoes an open transaction in a copy of its database, with the old pages of the rollback journal.
//!
//! The journal is a row of *segments*, each a header of one sector and a counted number of pages. SQLite completes a
//! header before it changes those pages in the database.

use std::fs::File;
use std::os::unix::fs::FileExt;

use anyhow::Result;

use super::{is_page_size, number, read_at, resize};

const MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];

/// The magic, the number of pages, the start of their checksums, the database's former number of pages, and the sizes
/// of a sector and of a page.
type Header = [u8; 28];

/// Returns `None` unless the transaction may have changed the database.
pub fn identity(journal: &File) -> Option<Vec<u8>> {
    first_header(journal).map(|header| header[12..].into())
}

pub fn roll_back(journal: &File, copy: &File) -> Result<()> {
    let Some(first) = first_header(journal) else { return Ok(()) };
    let [pages, sector_bytes, page_bytes] = [4, 5, 6].map(|index| number(&first, index));
    resize(copy, journal, pages, page_bytes)?;
    let end = journal.metadata()?.len();
    // The page's number, the page, and a checksum.
    let mut record = vec![0; page_bytes as usize + 8];
    let mut offset = 0;
    while let Some(header) = header_at(journal, offset).filter(|_| offset < end) {
        offset += u64::from(sector_bytes);
        // A program that never syncs leaves the largest number here.
        for _ in 0..number(&header, 2) {
            if offset >= end || journal.read_exact_at(&mut record, offset).is_err() {
                return Ok(());
            }
            let (page, content) = (number(&record, 0), &record[4..record.len() - 4]);
            let samples = content.iter().rev().skip(199).step_by(200).take((content.len() - 1) / 200);
            let checksum = samples.fold(number(&header, 3), |sum, byte| sum.wrapping_add((*byte).into()));
            if page == 0 || checksum != number(&record, record.len() / 4 - 1) {
                return Ok(());
            }
            if page <= pages {
                copy.write_all_at(content, u64::from(page - 1) * u64::from(page_bytes))?;
            }
            offset += record.len() as u64;
        }
        offset = offset.next_multiple_of(sector_bytes.into());
    }
    Ok(())
}

fn first_header(journal: &File) -> Option<Header> {
    let is_sector_size = |bytes: u32| bytes.is_power_of_two() && (32..=65_536).contains(&bytes);
    header_at(journal, 0).filter(|header| is_sector_size(number(header, 5)) && is_page_size(number(header, 6)))
}

fn header_at(journal: &File, offset: u64) -> Option<Header> {
    read_at(journal, offset).filter(|header: &Header| header.starts_with(&MAGIC))
}
