//! Assigns a token for one room to one life of that room's name.
//!
//! A gateway reads the token's time here, and passes it on in the claims. The room's shard knows when rooms of that name
//! were deleted, so its leader gives the verdict.

use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use conclave_types::{RoomName, Timestamp};
use serde_json::Value;

use crate::{AccessibleRooms, Claims, issue_time};

/// The claim in which a token that was passed on has the time of the original, in milliseconds since the Unix epoch.
pub const ORIGIN_CLAIM: &str = "conclave_origin_ms";

/// Distance by which the clock that writes an `iat` may be behind.
const CLOCK_LAG_MS: u64 = 100;
/// Distance from which an `iat` in the future is a mistake, such as milliseconds for seconds.
const MAX_LEAD_MS: u64 = 60_000;
/// The time of a token that does not say when it was issued.
const UNDATED: Timestamp = Timestamp(0);

/// The only room of a token, and the latest time at which the token may have been issued.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct IssuedFor {
    pub room: RoomName,
    pub time: Timestamp,
}

impl IssuedFor {
    /// Returns `None` unless `rooms` is a single room. A token without a time is older than every deletion.
    pub fn of(rooms: &AccessibleRooms, time: Option<Timestamp>) -> Option<IssuedFor> {
        let AccessibleRooms::One(room) = rooms else { return None };
        Some(IssuedFor { room: room.clone(), time: time.unwrap_or(UNDATED) })
    }

    /// Returns the error for a token that has ended with its room.
    pub fn refusal(&self) -> ApiError {
        let room = &self.room;
        let message = if self.time == UNDATED {
            format!("a room {room} was deleted, and the token may be older: sign one with `iat`, in seconds since 1970")
        } else {
            format!("the token is older than the deletion of a room {room}: get a new one, or check the signer's clock")
        };
        ApiError::new(ErrorReason::TokenRevoked, message).with("revoked", "access to a deleted room")
    }
}

impl Claims {
    /// Returns the token's time if a deletion of `room` ends these claims.
    pub fn issued_for_room(&self, room: &RoomName) -> Option<&IssuedFor> {
        self.issued_for.as_ref().filter(|issued| issued.room == *room)
    }
}

/// Returns the time of a participant token. The times that Conclave writes are exact.
pub fn time_of_token(claims: &Value, now: Timestamp) -> Option<Timestamp> {
    let origin = claims[ORIGIN_CLAIM].as_u64().map(Timestamp);
    origin.or_else(|| issue_time::written_by_conclave(claims)).or_else(|| time_of_iat(&claims["iat"], now))
}

/// Returns the latest time that an `iat` can stand for, so that a token from just after a deletion works.
pub fn time_of_iat(iat: &Value, now: Timestamp) -> Option<Timestamp> {
    let seconds = iat.as_f64().filter(|seconds| *seconds > 0.0)?;
    let time = Timestamp((seconds * 1_000.0) as u64);
    let rest_of_second_ms = if seconds.fract() == 0.0 { 999 } else { 0 };
    (time <= now.plus_ms(MAX_LEAD_MS)).then(|| time.plus_ms(rest_of_second_ms + CLOCK_LAG_MS))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn times_of_conclave_are_exact_and_an_iat_counts_as_late_as_it_can_be() {
        let now = 1_700_000_005_000;
        for (claims, expected) in [
            (json!({"jti": "1700000000123", "version": "0.4.0"}), Some(1_700_000_000_123)),
            (json!({issue_time::ISSUED_CLAIM: 7, "iat": 1_700_000_000}), Some(7)),
            (json!({issue_time::ISSUED_CLAIM: 7, ORIGIN_CLAIM: 5}), Some(5)),
            (json!({"iat": 1_700_000_000}), Some(1_700_000_001_099)),
            (json!({"iat": 1_700_000_000.5}), Some(1_700_000_000_600)),
            (json!({"iat": now}), None),
            (json!({"iat": "1700000000"}), None),
            (json!({"iat": -1}), None),
            (json!({"jti": "1700000000123"}), None),
        ] {
            assert_eq!(time_of_token(&claims, Timestamp(now)), expected.map(Timestamp), "{claims}");
        }
    }
}
