//! The id of a file's content, and the limits of files.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::NameError;

/// Size of an embedded part, and of the largest file that one call writes. A part fills one log entry.
pub const FILE_PART_BYTES: u32 = 256 << 10;
/// Size up to which a file stays embedded although the cluster has an object store.
pub const SMALL_FILE_BYTES: u64 = 1 << 20;
/// Default size of a part in an object store; it fits into a unary request.
pub const DEFAULT_OBJECT_PART_BYTES: u32 = 2 << 20;
/// Allowed sizes of a part in an object store.
pub const OBJECT_PART_RANGE_BYTES: RangeInclusive<u64> = 256 << 10..=1 << 30;
/// Maximum length of the name of an object store, and of a part's object.
pub const MAX_OBJECT_NAME_BYTES: usize = 64;
/// Number of parts, from the first missing one, that an upload accepts. Its record lists those that came early.
pub const UPLOAD_WINDOW_PARTS: u64 = 64;
/// Maximum number of unfinished uploads in a room.
pub const MAX_UPLOADS: u64 = 10_000;
/// Default time without a new part after which an upload is removed.
pub const DEFAULT_UPLOAD_TTL_MS: u64 = 60 * 60 * 1_000;
/// Allowed range for that time.
pub const UPLOAD_TTL_RANGE_MS: RangeInclusive<u64> = 1..=7 * 24 * 60 * 60 * 1_000;
/// Default length of a read.
pub const DEFAULT_READ_BYTES: u32 = 1 << 20;
/// Maximum length of a read; gRPC clients accept messages of up to 4 MiB.
pub const MAX_READ_BYTES: u32 = 2 << 20;
/// Maximum length of a file's media type.
pub const MAX_CONTENT_TYPE_BYTES: usize = 255;
/// Maximum total size of a file's metadata, which every list and read returns.
pub const MAX_FILE_METADATA_BYTES: usize = 4 << 10;
/// Default limit on the number of a room's files.
pub const DEFAULT_MAX_FILES: u64 = 1_000_000;
/// Allowed range for that limit.
pub const MAX_FILES_RANGE: RangeInclusive<u64> = 1..=10_000_000;
/// Default limit on a room's embedded content.
pub const DEFAULT_MAX_EMBEDDED_BYTES: u64 = 2 << 30;
/// Default limit on a shard's embedded content. Moving or rebuilding a replica copies all of it.
pub const DEFAULT_MAX_SHARD_FILE_BYTES: u64 = 8 << 30;
/// Default limit on a room's content in object stores.
pub const DEFAULT_MAX_OBJECT_BYTES: u64 = 1 << 40;
/// Allowed range for a room's limits on content.
pub const FILE_BYTES_RANGE: RangeInclusive<u64> = 1..=1 << 50;
/// Default time for which a replaced, moved or deleted version stays readable.
pub const DEFAULT_DOWNLOAD_GRACE_MS: u64 = 60_000;
/// Allowed range for that time.
pub const DOWNLOAD_GRACE_RANGE_MS: RangeInclusive<u64> = 1..=60 * 60 * 1_000;
/// Longest time for which downloads keep such a version, so that a reader cannot prevent a deletion.
pub const MAX_RETIRED_MS: u64 = 6 * 60 * 60 * 1_000;
/// Number of recent changes of files that a room keeps for watchers that reconnect.
pub const MAX_FILE_CHANGES: u64 = 10_000;

/// Identifies an upload and the file version that it becomes; never reused in a room. Its text is the file's etag.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContentId(pub u64);

impl fmt::Display for ContentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl FromStr for ContentId {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let id = u64::from_str_radix(text, 16).ok().map(ContentId).filter(|id| id.to_string() == text);
        id.ok_or(NameError { field: "etag", rule: "must be an id that the room returned" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_id_has_one_text() {
        assert_eq!(ContentId(0x1f).to_string().parse(), Ok(ContentId(0x1f)));
        for text in ["", "1F", "01f", "+1f", "x", "10000000000000000"] {
            assert!(text.parse::<ContentId>().is_err(), "{text}");
        }
    }
}
