//! Unpacks gzip and ZIP within a limit. No size that a file states is trusted.

use std::io::{self, Cursor, Read};

use flate2::read::MultiGzDecoder;
use zip::ZipArchive;

use super::{MAX_TEXT_BYTES, invalid, listed};
use crate::{Error, Result};

pub const GZIP_START: &[u8] = b"\x1f\x8b";
pub const ZIP_START: &[u8] = b"PK\x03\x04";
/// Maximum size of all parts of a workbook or document. Their XML is several times as long as their text.
const MAX_PARTS_BYTES: u64 = 512 << 20;

pub fn gunzip(packed: &[u8]) -> Result<Vec<u8>> {
    read_bounded(MultiGzDecoder::new(packed))
}

/// Returns the name and the content of an archive's only file, or of the one that is `wanted`.
pub fn unzip(packed: &[u8], wanted: Option<&str>) -> Result<(String, Vec<u8>)> {
    let mut archive = ZipArchive::new(Cursor::new(packed)).map_err(damaged)?;
    let mut files = Vec::new();
    for index in 0..archive.len() {
        let entry = archive.by_index_raw(index).map_err(damaged)?;
        let name = entry.name().map_err(damaged)?;
        // macOS adds a hidden file for each real one.
        let is_hidden = name.rsplit('/').next().is_some_and(|last| last.starts_with('.'));
        files.extend((entry.is_file() && !is_hidden).then(|| (index, name.into_owned())));
    }
    let mut matching = files.iter().filter(|(_, name)| wanted.is_none_or(|wanted| name.to_lowercase() == wanted));
    let (Some((index, name)), None) = (matching.next(), matching.next()) else {
        let names = listed(files.iter().map(|(_, name)| name.as_str()));
        return Err(invalid(format!("holds the files {names}; name one, as in the format `zip;file=NAME`")));
    };
    Ok((name.clone(), read_bounded(archive.by_index(*index).map_err(damaged)?)?))
}

/// Unpacks a workbook or document on trial, before a library keeps its parts in memory.
pub fn check_parts(packed: &[u8]) -> Result<(), String> {
    let damaged = |cause: &dyn std::error::Error| format!("is damaged, cut off or encrypted: {cause}");
    let mut archive = ZipArchive::new(Cursor::new(packed)).map_err(|cause| damaged(&cause))?;
    let mut left = MAX_PARTS_BYTES;
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(|cause| damaged(&cause))?;
        let size = match part.size() {
            stated if stated > left => stated,
            _ => io::copy(&mut part.take(left + 1), &mut io::sink()).map_err(|cause| damaged(&cause))?,
        };
        left = left.checked_sub(size).ok_or(format!("unpacks to more than {} MiB", MAX_PARTS_BYTES >> 20))?;
    }
    Ok(())
}

fn read_bounded(source: impl Read) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(MAX_TEXT_BYTES + 1).read_to_end(&mut bytes).map_err(damaged)?;
    super::check_size(bytes.len() as u64)?;
    Ok(bytes)
}

fn damaged(cause: impl std::fmt::Display) -> Error {
    invalid(format!("cannot be unpacked, and may be cut off or encrypted: {cause}"))
}
