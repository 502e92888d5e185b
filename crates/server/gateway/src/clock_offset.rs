//! Measures how far the gateway's wall clock is from the clocks of a majority of the hosts.
//!
//! The gateway's clock decides whether a credential has expired, and dates new tokens and revocations. With a clock
//! that is far off, the gateway therefore refuses calls, and names the clock as the cause.

use std::time::Duration;

use conclave_auth::MAX_AGE_MS;
use conclave_proto::internal::v1::GetTimeResponse;
use conclave_proto::status::ApiError;
use conclave_types::Timestamp;
use parking_lot::RwLock;
use tracing::{info, warn};

use crate::auth::Authority;
use crate::core::Core;

/// Time between two measurements. Between them, hosts still refuse the calls of a gateway whose clock has jumped.
const INTERVAL: Duration = Duration::from_secs(10);
/// Time between two measurements while the gateway refuses calls, so that it serves soon after its clock is corrected.
const INTERVAL_WHILE_REFUSING: Duration = Duration::from_secs(1);
/// Time after which the gateway asks the next host.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// Offset above which the gateway logs a warning. Delays between hosts can explain a smaller one.
const WARN_ABOVE_MS: u64 = 3_000;

/// The latest measurement, in milliseconds by which the gateway's clock is ahead.
#[derive(Debug, Default)]
pub struct ClockOffset(RwLock<Option<i64>>);

impl ClockOffset {
    /// Returns `None` if no host told its time.
    pub fn ahead_ms(&self) -> Option<i64> {
        *self.0.read()
    }

    /// Fails if the clock is so far off that hosts refuse the claims that this gateway signs.
    pub fn check(&self) -> Result<(), ApiError> {
        match self.ahead_ms() {
            Some(ms) if ms.unsigned_abs() > MAX_AGE_MS => Err(ApiError::clock_skew(ms, MAX_AGE_MS)),
            _ => Ok(()),
        }
    }

    fn record(&self, measured: Option<i64>) {
        let before = std::mem::replace(&mut *self.0.write(), measured).unwrap_or_default();
        let Some(ahead_ms) = measured else { return };
        let limits_exceeded = |ms: i64| [WARN_ABOVE_MS, MAX_AGE_MS].map(|limit| ms.unsigned_abs() > limit);
        match limits_exceeded(ahead_ms) {
            same if same == limits_exceeded(before) => {}
            [_, true] => warn!(ahead_ms, "this gateway's clock is far from the hosts'; refusing calls until it is set"),
            [true, _] => warn!(ahead_ms, "this gateway's clock is far from the hosts'; synchronise it"),
            _ => info!("this gateway's clock agrees with the hosts' again"),
        }
    }
}

/// Keeps the gateway's [`ClockOffset`] up to date. Never returns.
pub async fn keep_measuring(core: &Core, authority: &Authority) {
    core.router.wait_for_newer_map(None).await;
    loop {
        core.clock_offset.record(measure(core, authority).await);
        tokio::time::sleep(if core.clock_offset.check().is_ok() { INTERVAL } else { INTERVAL_WHILE_REFUSING }).await;
    }
}

async fn measure(core: &Core, authority: &Authority) -> Option<i64> {
    let table = authority.table().ok()?;
    let addresses: Vec<_> = table.nodes_not_removed().map(|node| node.address.clone()).collect();
    for address in addresses {
        let asked = core.clock.wall();
        if let Ok(Ok(hosts)) = tokio::time::timeout(ANSWER_WITHIN, authority.meta().time(&address)).await {
            return Some(smallest_offset_ms(asked, core.clock.wall(), &hosts));
        }
    }
    None
}

/// Returns the smallest offset that explains a host's answer, so that a slow answer never looks like a wrong clock.
fn smallest_offset_ms(asked: Timestamp, answered: Timestamp, hosts: &GetTimeResponse) -> i64 {
    let ahead = asked.min(answered).ahead_of_ms(Timestamp(hosts.latest_ms)).max(0);
    let behind = asked.max(answered).ahead_of_ms(Timestamp(hosts.earliest_ms)).min(0);
    ahead + behind
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_answer_or_disagreement_among_hosts_is_no_offset() {
        let hosts = GetTimeResponse { earliest_ms: 500, latest_ms: 700 };
        for (asked, answered, expected) in [(100, 900, 0), (600, 601, 0), (800, 900, 100), (100, 200, -300)] {
            assert_eq!(smallest_offset_ms(Timestamp(asked), Timestamp(answered), &hosts), expected);
        }
    }

    #[test]
    fn calls_are_refused_only_while_the_clock_is_known_to_be_over_a_minute_off() {
        let offset = ClockOffset::default();
        for (measured, serves) in [(Some(60_001), false), (Some(60_000), true), (Some(-60_001), false), (None, true)] {
            offset.record(measured);
            assert_eq!(offset.check().is_ok(), serves, "{measured:?}");
        }
    }
}
