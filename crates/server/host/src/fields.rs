//! Validates fields that many requests share. Each error names the field and the rule or limit that it violates.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::items::check_request_id;
use conclave_types::limits::{
    DEFAULT_PAGE_SIZE, MAX_BATCH_ITEMS, MAX_LABEL_KEY_BYTES, MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_PAGE_SIZE,
};

use crate::faults::Fault;

/// Checks a `metadata` or `annotations` map against the limits on entry count, key size and value size.
pub fn labels(field: &'static str, labels: &BTreeMap<String, String>) -> Result<(), Fault> {
    if labels.len() > MAX_LABELS {
        return Err(Fault::too_large(field, MAX_LABELS, labels.len()));
    }
    for (key, value) in labels {
        if key.is_empty() {
            return Err(Fault::field_invalid(field, "has an empty key"));
        }
        if key.len() > MAX_LABEL_KEY_BYTES {
            return Err(Fault::too_large(field, MAX_LABEL_KEY_BYTES, key.len()));
        }
        if value.len() > MAX_LABEL_VALUE_BYTES {
            return Err(Fault::too_large(field, MAX_LABEL_VALUE_BYTES, value.len()));
        }
    }
    Ok(())
}

/// Validates a request id. Returns `None` if it is empty.
pub fn request_id(id: &str) -> Result<Option<Bytes>, Fault> {
    check_request_id(id)?;
    Ok((!id.is_empty()).then(|| Bytes::copy_from_slice(id.as_bytes())))
}

/// Validates a page size; 0 selects the default.
pub fn page_size(asked: u32) -> Result<usize, Fault> {
    match asked {
        0 => Ok(DEFAULT_PAGE_SIZE as usize),
        1..=MAX_PAGE_SIZE => Ok(asked as usize),
        _ => Err(Fault::field_invalid("page_size", "must be 1 to 1000")),
    }
}

pub fn check_batch_size(field: &'static str, size: usize) -> Result<(), Fault> {
    match size {
        0 => Err(Fault::field_invalid(field, "must hold at least 1")),
        1..=MAX_BATCH_ITEMS => Ok(()),
        actual => Err(Fault::too_large(field, MAX_BATCH_ITEMS, actual)),
    }
}

pub fn milliseconds(field: &'static str, duration: prost_types::Duration) -> Result<u64, Fault> {
    let duration = Duration::try_from(duration).map_err(|_| Fault::field_invalid(field, "must not be negative"))?;
    Ok(duration.as_millis().min(u64::MAX as u128) as u64)
}
