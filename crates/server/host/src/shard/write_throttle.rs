//! Throttles client writes while the store is behind with flushes and compactions, or while they threaten to outrun a
//! snapshot that the group is sending.
//!
//! A write's delay is proportional to the write's size, and grows as the store falls further behind. Heavy writers are
//! slowed, small writes are barely affected, and the write rate settles at what the store can sustain. The throttle
//! does not apply to the host's own commands, Raft votes, heartbeats, or log entries from other hosts.

use std::sync::Arc;
use std::time::Duration;

use conclave_telemetry::instruments::HostInstruments;
use tokio::time::{Instant, sleep};

/// This constant and `STEEPNESS` determine how long the host delays a write. The delay grows with the store's pressure,
/// which measures how far RocksDB is behind with flushes and compactions. A write of 64 KiB waits 1 ms at a pressure of
/// 0.1, 30 ms at 0.5, and one second at 1.
const WAIT_MS_PER_BYTE: f64 = 1.0 / 65_536.0;
const STEEPNESS: f64 = 7.0;
const LONGEST_SESSION_PAUSE: Duration = Duration::from_secs(1);
/// Maximum delay of a unary write while the pressure is below 1.
const LONGEST_WAIT_BELOW_LIMIT: Duration = Duration::from_millis(500);
/// Time after which a unary write that still has to wait is refused.
const REFUSE_AFTER: Duration = Duration::from_millis(1_500);
/// Interval at which a waiting write reads the pressure again. The end of one flush can remove all of it.
const RECHECK_INTERVAL: Duration = Duration::from_millis(25);
/// Retry delay suggested to the client of a refused call. It is short, because the retry waits here again.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// Delays client writes while the store is behind with flushes and compactions.
pub struct WriteThrottle {
    pressure: Box<dyn Fn() -> f64 + Send + Sync>,
    instruments: Arc<HostInstruments>,
}

/// Error for a write that has waited too long.
pub struct Overloaded {
    pub retry_after: Duration,
}

impl WriteThrottle {
    pub fn new(
        pressure: impl Fn() -> f64 + Send + Sync + 'static,
        instruments: Arc<HostInstruments>,
    ) -> Arc<WriteThrottle> {
        Arc::new(WriteThrottle { pressure: Box::new(pressure), instruments })
    }

    /// Waits until the write has been delayed as long as the current pressure requires, or until it is refused.
    pub async fn admit(&self, bytes: usize) -> Result<(), Overloaded> {
        let mut left = self.unary_delay(bytes);
        if left.is_zero() {
            return Ok(());
        }
        let began = Instant::now();
        while !left.is_zero() {
            if began.elapsed() >= REFUSE_AFTER {
                self.instruments.writes_refused.add(1);
                return Err(Overloaded { retry_after: RETRY_AFTER });
            }
            sleep(left.min(RECHECK_INTERVAL)).await;
            left = self.unary_delay(bytes).saturating_sub(began.elapsed());
        }
        self.instruments.writes_slowed.record_duration(began.elapsed());
        Ok(())
    }

    fn unary_delay(&self, bytes: usize) -> Duration {
        let pressure = (self.pressure)();
        let delay = throttle_delay(bytes, pressure);
        if pressure < 1.0 { delay.min(LONGEST_WAIT_BELOW_LIMIT) } else { delay }
    }

    /// Returns how long the host should stop reading frames from a session that has just written `bytes`, so that the
    /// store can catch up.
    pub fn session_pause_after_write(&self, bytes: usize) -> Duration {
        let pause = throttle_delay(bytes, (self.pressure)()).min(LONGEST_SESSION_PAUSE);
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
    use conclave_storage::{Engine, MemoryEngine};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn large_write_goes_on_when_the_pressure_ends_and_is_refused_only_at_the_limit() {
        for (first, later, expected) in [(110, 0, (true, 325)), (95, 95, (true, 500)), (110, 100, (false, 1_500))] {
            let engine = Arc::new(MemoryEngine::new());
            engine.set_pressure(first);
            let store = engine.clone();
            let (throttle, began) = (WriteThrottle::new(move || store.pressure(), Arc::default()), Instant::now());
            let (admitted, ()) = tokio::join!(throttle.admit(400_000), async {
                sleep(Duration::from_millis(310)).await;
                engine.set_pressure(later);
            });
            assert_eq!((admitted.is_ok(), began.elapsed().as_millis()), expected, "from {first} to {later}");
        }
    }

    #[test]
    fn writes_are_not_delayed_without_store_pressure() {
        assert_eq!(throttle_delay(64 << 20, 0.0), Duration::ZERO);
    }

    #[test]
    fn writes_wait_in_proportion_to_their_bytes_and_longer_with_more_pressure() {
        let (small, large) = (throttle_delay(64 << 10, 0.5), throttle_delay(640 << 10, 0.5));
        assert!(large.abs_diff(10 * small) < Duration::from_micros(1), "{small:?} {large:?}");
        let waits = [0.1, 0.3, 0.5, 0.7, 0.9, 1.0, 1.5].map(|pressure| throttle_delay(64 << 10, pressure));
        assert!(
            waits.is_sorted() && waits[0] < Duration::from_millis(2) && waits[5] > LONGEST_SESSION_PAUSE,
            "{waits:?}"
        );
        assert!(
            throttle_delay(256, 1.0) < Duration::from_millis(5),
            "a small write passes where large ones are refused"
        );
    }
}
