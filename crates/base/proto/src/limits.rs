//! Builds the limits that `Welcome` and `GetLimits` report to clients.

use conclave_types::limits::{
    MAX_BATCH_ITEMS, MAX_DOCUMENT_BYTES, MAX_ENTRY_BYTES, MAX_FRAME_BYTES, MAX_ITEM_BYTES, MAX_MESSAGE_BYTES,
    MAX_SUBSCRIPTIONS, MAX_UNACKNOWLEDGED_BYTES, MAX_UNACKNOWLEDGED_FRAMES, MAX_UNARY_BYTES, MAX_UPDATE_BYTES,
    SESSION_EXPIRY_MS,
};

use crate::time;
use crate::v1::{GetLimitsResponse, Limits};

/// Returns the limits, which in this version are the same for every client.
pub fn limits() -> Limits {
    Limits {
        max_frame_bytes: MAX_FRAME_BYTES as u32,
        max_unacknowledged_frames: MAX_UNACKNOWLEDGED_FRAMES as u32,
        max_unacknowledged_bytes: MAX_UNACKNOWLEDGED_BYTES as u32,
        max_item_bytes: MAX_ITEM_BYTES as u32,
        max_batch_items: MAX_BATCH_ITEMS as u32,
        session_expiry: Some(time::duration_of_ms(SESSION_EXPIRY_MS)),
        max_update_bytes: MAX_UPDATE_BYTES as u32,
        max_message_bytes: MAX_MESSAGE_BYTES as u32,
        max_subscriptions: MAX_SUBSCRIPTIONS as u32,
        max_request_bytes: MAX_UNARY_BYTES as u32,
        max_document_bytes: MAX_DOCUMENT_BYTES,
        max_entry_bytes: MAX_ENTRY_BYTES as u32,
    }
}

/// Returns the response to `GetLimits`.
pub fn told() -> GetLimitsResponse {
    GetLimitsResponse { limits: Some(limits()) }
}
