//! Checks the size of a commit.

use conclave_proto::v1;
use conclave_proto::v1::commit_write::Kind;
use conclave_types::limits::{
    MAX_BATCH_ITEMS, MAX_COMMIT_BYTES, MAX_COMMIT_CONDITIONS, MAX_COMMIT_NACKS, MAX_COMMIT_RECORDS, MAX_COMMIT_WRITES,
};
use prost::Message;

use crate::faults::Fault;

/// Refuses a commit that is empty or exceeds a limit. The error's `index` names the first condition or write that does
/// not fit.
pub(super) fn check(request: &v1::CommitRequest) -> Result<(), Fault> {
    let v1::CommitRequest { conditions, writes, .. } = request;
    if writes.is_empty() {
        return Err(Fault::field_invalid("writes", "must hold at least 1"));
    }
    check_total_within_limit("conditions", "conditions", MAX_COMMIT_CONDITIONS, 0, conditions.iter().map(|_| 1))?;
    check_total_within_limit("writes", "writes", MAX_COMMIT_WRITES, 0, writes.iter().map(|_| 1))?;
    let condition_bytes = conditions.iter().map(Message::encoded_len).sum();
    check_total_within_limit(
        "writes",
        "bytes",
        MAX_COMMIT_BYTES,
        condition_bytes,
        writes.iter().map(Message::encoded_len),
    )?;
    check_total_within_limit("writes", "records", MAX_COMMIT_RECORDS, conditions.len(), writes.iter().map(records))?;
    check_total_within_limit(
        "writes",
        "nacked deliveries",
        MAX_COMMIT_NACKS,
        0,
        writes.iter().map(count_nacked_deliveries),
    )
}

/// Checks that `start` plus the sum of `amounts` is at most `limit`. `amounts` has one number for each element of the
/// request's list `field`.
fn check_total_within_limit(
    field: &str,
    unit: &str,
    limit: usize,
    start: usize,
    amounts: impl Iterator<Item = usize>,
) -> Result<(), Fault> {
    let (mut actual, mut first_excess) = (start, None);
    for (index, amount) in amounts.enumerate() {
        actual += amount;
        first_excess = first_excess.or((actual > limit).then_some(index));
    }
    let Some(index) = first_excess else { return Ok(()) };
    let message = format!("the commit has {actual} {unit}, and the limit is {limit}: split it before {field}[{index}]");
    Err(Fault { message, ..Fault::too_large(field, limit, actual) }.with("index", index))
}

/// Returns the number of records that one write of a commit touches, capped at `MAX_BATCH_ITEMS`. Thanks to the cap, a
/// write with too many items is refused by its own validation and not by the commit's limit on records. That gives a
/// better error, which names the list that is too long.
fn records(write: &v1::CommitWrite) -> usize {
    let count = match &write.kind {
        Some(Kind::SendItems(send)) => send.items.len(),
        Some(Kind::AckDeliveries(ack)) => ack.deliveries.len(),
        Some(Kind::NackDeliveries(nack)) => nack.deliveries.len(),
        _ => 1,
    };
    count.min(MAX_BATCH_ITEMS)
}

fn count_nacked_deliveries(write: &v1::CommitWrite) -> usize {
    if matches!(write.kind, Some(Kind::NackDeliveries(_))) { records(write) } else { 0 }
}
