//! Converts between protobuf times and durations and the milliseconds used internally.

use conclave_types::Timestamp;

const MS_PER_SECOND: u64 = 1_000;
const NANOS_PER_MS: i32 = 1_000_000;

pub fn timestamp(time: Timestamp) -> prost_types::Timestamp {
    let (seconds, nanos) = split(time.0);
    prost_types::Timestamp { seconds, nanos }
}

pub fn duration_of_ms(ms: u64) -> prost_types::Duration {
    let (seconds, nanos) = split(ms);
    prost_types::Duration { seconds, nanos }
}

/// Converts a timestamp to milliseconds, clamping times before the epoch to 0. `None` if it is invalid.
pub fn timestamp_from_protobuf(time: &prost_types::Timestamp) -> Option<Timestamp> {
    let nanos = u64::try_from(time.nanos).ok().filter(|nanos| *nanos < 1_000_000_000)?;
    let Ok(seconds) = u64::try_from(time.seconds) else { return Some(Timestamp(0)) };
    Some(Timestamp(seconds.checked_mul(MS_PER_SECOND)?.checked_add(nanos / NANOS_PER_MS as u64)?))
}

/// Converts a duration to milliseconds, rounding up so that a non-zero wait never becomes zero. `None` if it is
/// negative or too large.
pub fn ms_of_duration(duration: &prost_types::Duration) -> Option<u64> {
    let seconds = u64::try_from(duration.seconds).ok()?;
    let nanos = u64::try_from(duration.nanos).ok()?;
    seconds.checked_mul(MS_PER_SECOND)?.checked_add(nanos.div_ceil(NANOS_PER_MS as u64))
}

fn split(ms: u64) -> (i64, i32) {
    // The remainder is below 1,000 ms. In nanoseconds that is below 2^30, so it fits in an `i32`.
    ((ms / MS_PER_SECOND) as i64, (ms % MS_PER_SECOND) as i32 * NANOS_PER_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_round_trip_and_round_up_to_milliseconds() {
        for ms in [0, 1, 999, 1_000, 43_200_000, 1_700_000_000_123] {
            assert_eq!(ms_of_duration(&duration_of_ms(ms)), Some(ms));
        }
        assert_eq!(ms_of_duration(&prost_types::Duration { seconds: 0, nanos: 1 }), Some(1));
        assert_eq!(ms_of_duration(&prost_types::Duration { seconds: -1, nanos: 0 }), None);
        assert_eq!(ms_of_duration(&prost_types::Duration { seconds: i64::MAX, nanos: 0 }), None);
        assert_eq!(timestamp(Timestamp(u64::MAX)).seconds, 18_446_744_073_709_551);
    }
}
