//! Throttles client writes while the store is behind with flushes and compactions.
//!
//! A write's delay is proportional to the write's size, and grows as the store falls further behind. Heavy writers are
//! slowed, small writes are barely affected, and the write rate settles at what the store can sustain. The throttle
//! does not apply to the host's own commands, Raft votes, heartbeats, or log entries from other hosts.

use std::sync::Arc;
use std::time::Duration;

use conclave_storage::Engine;
use conclave_telemetry::instruments::HostInstruments;

/// This constant and `STEEPNESS` determine how long the host delays a write. The delay grows with the store's pressure,
/// which measures how far RocksDB is behind with flushes and compactions. A write of 64 KiB waits 1 ms at a pressure of
/// 0.1, 30 ms at 0.5, and one second at 1.
const WAIT_MS_PER_BYTE: f64 = 1.0 / 65_536.0;
const STEEPNESS: f64 = 7.0;
/// Maximum time for which the host delays a write. If the computed delay is longer, the host refuses the call and tells
/// the client to retry after the computed delay.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// Maximum retry delay suggested to the client of a refused call.
const LONGEST_RETRY: Duration = Duration::from_secs(10);

/// Delays client writes while the store is behind with flushes and compactions.
pub struct WriteThrottle {
    engine: Arc<dyn Engine>,
    instruments: Arc<HostInstruments>,
}

/// Error for a write whose delay would exceed the maximum.
pub struct Overloaded {
    pub retry_after: Duration,
}

impl WriteThrottle {
    pub fn new(engine: Arc<dyn Engine>, instruments: Arc<HostInstruments>) -> Arc<WriteThrottle> {
        Arc::new(WriteThrottle { engine, instruments })
    }

    /// Delays a write of size `bytes` as long as the store's load requires. Fails with [`Overloaded`] if the delay
    /// would exceed the maximum.
    pub async fn admit(&self, bytes: usize) -> Result<(), Overloaded> {
        let wait = throttle_delay(bytes, self.engine.pressure());
        if wait > LONGEST_WAIT {
            self.instruments.writes_refused.add(1);
            return Err(Overloaded { retry_after: wait.min(LONGEST_RETRY) });
        }
        if !wait.is_zero() {
            self.instruments.writes_slowed.record_duration(wait);
            tokio::time::sleep(wait).await;
        }
        Ok(())
    }

    /// Returns how long the host should stop reading frames from a session that has just written `bytes`, so that the
    /// store can catch up.
    pub fn session_pause_after_write(&self, bytes: usize) -> Duration {
        let pause = throttle_delay(bytes, self.engine.pressure()).min(LONGEST_WAIT);
        if !pause.is_zero() {
            self.instruments.writes_slowed.record_duration(pause);
        }
        pause
    }
}

fn throttle_delay(bytes: usize, pressure: f64) -> Duration {
    let wait_ms = bytes as f64 * WAIT_MS_PER_BYTE * (STEEPNESS * pressure.clamp(0.0, 2.0)).exp_m1();
    // Skip waits below 1 ms, which is the timer's resolution.
    if wait_ms < 1.0 { Duration::ZERO } else { Duration::from_secs_f64(wait_ms / 1e3) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_not_delayed_without_store_pressure() {
        assert_eq!(throttle_delay(64 << 20, 0.0), Duration::ZERO);
    }

    #[test]
    fn writes_wait_in_proportion_to_their_bytes_and_longer_with_more_pressure() {
        let (small, large) = (throttle_delay(64 << 10, 0.5), throttle_delay(640 << 10, 0.5));
        assert!(large.abs_diff(10 * small) < Duration::from_micros(1), "{small:?} {large:?}");
        let waits = [0.1, 0.3, 0.5, 0.7, 0.9, 1.0, 1.5].map(|pressure| throttle_delay(64 << 10, pressure));
        assert!(waits.is_sorted() && waits[0] < Duration::from_millis(2) && waits[5] > LONGEST_WAIT, "{waits:?}");
        assert!(
            throttle_delay(256, 1.0) < Duration::from_millis(5),
            "a small write passes where large ones are refused"
        );
    }
}
