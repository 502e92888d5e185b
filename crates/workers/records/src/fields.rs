//! Checks and converts the fields that the requests of several services share.

use std::collections::BTreeMap;

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::time::{timestamp, timestamp_from_protobuf};
use conclave_types::QueueName;
use conclave_types::limits::MAX_LABEL_KEY_BYTES;
use prost_types::Timestamp;

use crate::Result;

const MAX_LABELS: usize = 32;
const MAX_LABELS_BYTES: usize = 4 << 10;

pub fn invalid(field: &str, rule: &str) -> ClientError {
    refusal(ApiError::field_invalid(field, rule))
}

pub fn check_size(field: &str, limit: usize, actual: usize) -> Result<()> {
    if actual > limit { Err(refusal(ApiError::too_large(field, limit, actual))) } else { Ok(()) }
}

/// Checks the number and the size of annotations or headers.
pub fn check_labels(field: &str, labels: &BTreeMap<String, String>) -> Result<()> {
    check_size(field, MAX_LABELS, labels.len())?;
    if labels.keys().any(|key| key.is_empty() || key.len() > MAX_LABEL_KEY_BYTES) {
        return Err(invalid(field, &format!("must have keys of 1 to {MAX_LABEL_KEY_BYTES} bytes")));
    }
    check_size(field, MAX_LABELS_BYTES, labels.iter().map(|(key, value)| key.len() + value.len()).sum())
}

/// Requires that the caller may itself send to the queue to which its record sends.
pub fn check_queue(ctx: &ServiceContext, queue: &str) -> Result<()> {
    check_queue_field(ctx, "settings.queue", queue)
}

pub fn check_queue_field(ctx: &ServiceContext, field: &str, queue: &str) -> Result<()> {
    let queue = queue.parse::<QueueName>().map_err(|error| invalid(field, error.rule))?;
    if ctx.claims.may_send_to_queue(&queue) { Ok(()) } else { Err(refusal(ApiError::scope_missing("queues.send"))) }
}

pub fn unknown_path(path: &str) -> ClientError {
    invalid("update_mask", &format!("names `{path:.64}`, which is no setting that can be changed"))
}

/// Converts milliseconds since the Unix epoch.
pub fn time_of(ms: u64) -> Timestamp {
    timestamp(conclave_types::Timestamp(ms))
}

/// Returns the milliseconds since the Unix epoch; `None` if the time is unset or invalid.
pub fn ms_of(time: Option<Timestamp>) -> Option<u64> {
    Some(timestamp_from_protobuf(&time?)?.0)
}
