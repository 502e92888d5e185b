//! Validates the fields of requests to `FileService`.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use bytes::Bytes;
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1;
use conclave_proto::v1::file_condition::Kind;
use conclave_room::operation::UpdateFileLimits;
use conclave_room::{FileAttributes, FileCondition, FilePart, Home, PartBody};
use conclave_types::file::{
    DEFAULT_OBJECT_PART_BYTES, DEFAULT_UPLOAD_TTL_MS, DOWNLOAD_GRACE_RANGE_MS, FILE_BYTES_RANGE, FILE_PART_BYTES,
    MAX_CONTENT_TYPE_BYTES, MAX_FILE_METADATA_BYTES, MAX_FILES_RANGE, MAX_OBJECT_NAME_BYTES, OBJECT_PART_RANGE_BYTES,
    UPLOAD_TTL_RANGE_MS,
};
use conclave_types::{ContentId, Revision, RoomUid};
use sha2::{Digest, Sha256};

use crate::faults::Fault;
use crate::fields;
use crate::shard::Shard;

/// Size up to which content is hashed or read on the serving thread, and not on the worker pool.
pub const INLINE_BYTES: usize = 16 << 10;
const SHA256_DIGITS: usize = 64;

pub fn condition(asked: Option<v1::FileCondition>) -> Result<FileCondition, Fault> {
    let Some(asked) = asked else { return Ok(FileCondition::Always) };
    Ok(match asked.kind.ok_or_else(|| Fault::field_invalid("condition", "must set revision, absent or etag"))? {
        Kind::Revision(revision) => FileCondition::Revision(Revision(revision)),
        Kind::Absent(true) => FileCondition::Revision(Revision(0)),
        Kind::Absent(false) => FileCondition::Present,
        Kind::Etag(etag) => FileCondition::Etag(version(&etag)),
    })
}

/// Parses an etag. Etags are opaque to clients, so any other text is no error, but names a version that no file has.
pub fn version(etag: &str) -> ContentId {
    etag.parse().unwrap_or_default()
}

pub fn upload_id(upload: &str) -> Result<ContentId, Fault> {
    upload.parse().map_err(|_| Fault::field_invalid("upload", "must be the id that CreateUpload returned"))
}

pub fn attributes(content_type: String, metadata: BTreeMap<String, String>) -> Result<Box<FileAttributes>, Fault> {
    check_size("content_type", MAX_CONTENT_TYPE_BYTES, content_type.len())?;
    // The type becomes an HTTP header.
    if !content_type.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
        return Err(Fault::field_invalid("content_type", "must be printable ASCII, such as text/plain"));
    }
    fields::labels("metadata", &metadata)?;
    check_size("metadata", MAX_FILE_METADATA_BYTES, metadata.iter().map(|(key, value)| key.len() + value.len()).sum())?;
    Ok(Box::new(FileAttributes { content_type, metadata }))
}

pub fn check_embedded_data(data: &[u8]) -> Result<(), Fault> {
    check_size("data", FILE_PART_BYTES as usize, data.len())
        .map_err(|fault| Fault { message: format!("{}: upload a larger file in parts", fault.message), ..fault })
}

pub fn check_size(field: &str, limit: usize, actual: usize) -> Result<(), Fault> {
    if actual > limit { Err(Fault::too_large(field, limit, actual)) } else { Ok(()) }
}

pub async fn compute_sha256(shard: &Shard, data: Bytes) -> Result<String, Fault> {
    match data.len() {
        0..=INLINE_BYTES => Ok(sha256_in_hex(&data)),
        _ => shard.workers().request(move || sha256_in_hex(&data)).await,
    }
}

fn sha256_in_hex(data: &[u8]) -> String {
    let hash = Sha256::digest(data);
    hash.iter().flat_map(|byte| [byte >> 4, byte & 15]).filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

pub fn declared_sha256(hex: &str) -> Result<String, Fault> {
    if matches!(hex.len(), 0 | SHA256_DIGITS) && hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(hex.to_ascii_lowercase());
    }
    Err(Fault::field_invalid("sha256", "must be 64 hex digits, or empty"))
}

/// Returns the home of a new upload, and the size of its parts.
pub fn home(store: String, part_bytes: u32) -> Result<(Home, NonZeroU32), Fault> {
    let (home, part_bytes) = match (store.is_empty(), part_bytes) {
        (true, _) => (Home::Embedded, FILE_PART_BYTES),
        (false, 0) => (Home::Objects(object_name("store", store)?), DEFAULT_OBJECT_PART_BYTES),
        (false, asked) => (Home::Objects(object_name("store", store)?), asked),
    };
    let allowed = NonZeroU32::new(part_bytes).filter(|_| OBJECT_PART_RANGE_BYTES.contains(&u64::from(part_bytes)));
    Ok((home, allowed.ok_or_else(|| Fault::field_invalid("part_bytes", "must be 256 KiB to 1 GiB"))?))
}

pub fn part(data: Bytes, stored: Option<v1::StoredPart>) -> Result<FilePart, Fault> {
    match (data.is_empty(), stored) {
        (false, None) => check_embedded_data(&data).map(|()| FilePart::embedded(data)),
        (true, Some(v1::StoredPart { object, size_bytes, crc32c, .. })) => {
            Ok(FilePart { crc32c, body: PartBody::Object { name: object_name("stored.object", object)?, size_bytes } })
        }
        (true, None) => Err(Fault::field_invalid("data", "must not be empty: an empty file has no part")),
        (false, Some(_)) => Err(Fault::field_invalid("stored", "must not be set together with data")),
    }
}

/// Accepts only a name that cannot lead out of the upload's folder in an object store.
fn object_name(field: &str, name: String) -> Result<String, Fault> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    if (1..=MAX_OBJECT_NAME_BYTES).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(name);
    }
    Err(Fault::field_invalid(field, "must be 1 to 64 characters of A-Z, a-z, 0-9, hyphen and underscore"))
}

pub fn ttl_ms(ttl: Option<prost_types::Duration>) -> Result<u64, Fault> {
    let ms = ttl.as_ref().map_or(Some(DEFAULT_UPLOAD_TTL_MS), ms_of_duration);
    ms.filter(|ms| UPLOAD_TTL_RANGE_MS.contains(ms))
        .ok_or_else(|| Fault::field_invalid("ttl", "must be 1 ms to 7 days"))
}

pub fn update_limits(room: RoomUid, limits: Option<v1::FileLimits>) -> Result<UpdateFileLimits, Fault> {
    let limits = limits.ok_or_else(|| Fault::field_invalid("limits", "must be given"))?;
    let checked = |field: &str, asked: u64, range: RangeInclusive<u64>, rule: &str| match asked {
        0 => Ok(None),
        _ if range.contains(&asked) => Ok(Some(asked)),
        _ => Err(Fault::field_invalid(field, rule)),
    };
    let bytes = |field, asked| checked(field, asked, FILE_BYTES_RANGE, "must be at most 1 PiB");
    let grace_ms = limits.download_grace.map_or(0, |grace| ms_of_duration(&grace).unwrap_or(u64::MAX));
    Ok(UpdateFileLimits {
        room,
        max_files: checked("limits.max_files", limits.max_files, MAX_FILES_RANGE, "must be 1 to 10,000,000")?,
        max_embedded_bytes: bytes("limits.max_embedded_bytes", limits.max_embedded_bytes)?,
        max_object_bytes: bytes("limits.max_object_bytes", limits.max_object_bytes)?,
        download_grace_ms: checked(
            "limits.download_grace",
            grace_ms,
            DOWNLOAD_GRACE_RANGE_MS,
            "must be 1 ms to 1 hour",
        )?,
    })
}
