//! Tells when a token was issued, so that it can be assigned to one life of a project and be revoked with its room.

use conclave_types::Timestamp;
use serde_json::Value;

/// The claim in which edges and workers write the time, in milliseconds since the Unix epoch.
pub const ISSUED_CLAIM: &str = "conclave_issued_ms";

/// Number of digits of such a time, until the year 2286.
const TIME_DIGITS: usize = 13;

/// Returns the time in a token's claims. A token that does not say counts as issued in 1970.
pub fn of(claims: &Value) -> Timestamp {
    let standard = || claims["iat"].as_f64().map(|seconds| Timestamp((seconds * 1_000.0) as u64));
    written_by_conclave(claims).or_else(standard).unwrap_or(Timestamp(0))
}

/// Returns the time of a token that Conclave has signed.
pub(crate) fn written_by_conclave(claims: &Value) -> Option<Timestamp> {
    // `mint` writes the time as `jti`, beside its version.
    let minted = claims["jti"].as_str().filter(|id| id.len() == TIME_DIGITS && claims["version"].is_string());
    claims[ISSUED_CLAIM].as_u64().or_else(|| minted?.parse().ok()).map(Timestamp)
}
