//! Lets a change require that a record's settings are as the caller has read them.
//!
//! An etag is computed and never stored, so the records of earlier releases have one too.

use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use prost::Message;

use crate::Result;

/// Returns the etag of the record `uid`. `settings` leaves out what changes without a caller.
pub fn of(uid: &str, settings: Option<&impl Message>) -> String {
    conclave_auth::digest(&[uid.as_bytes(), &settings.map(Message::encode_to_vec).unwrap_or_default()])
}

/// Checks a request's etag. An empty one passes.
pub fn check(required: &str, present: &str) -> Result<()> {
    if required.is_empty() || required == present {
        return Ok(());
    }
    Err(refusal(ApiError::new(ErrorReason::EtagMismatch, "the etag is outdated: read the record again")))
}
