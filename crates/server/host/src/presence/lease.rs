//! A participant's lease: the time for which the participant stays attached without activity.
//!
//! Every frame of the participant's session renews the lease, so renewals must be cheap. A renewal takes no lock, and
//! is skipped if the previous renewal was very recent.
//!
//! An expired lease is never renewed, because a client may already have listed the room's participants and seen that
//! this participant is gone.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use conclave_types::Timestamp;

/// Minimum interval between renewals of a lease; a renewal that comes sooner is skipped. Every lease lasts this much
/// longer than requested, so that a skipped renewal never makes a lease expire early.
pub const RENEWAL_GRAIN_MS: u64 = 100;

#[derive(Debug)]
pub struct Lease {
    length_ms: AtomicU64,
    renewed: AtomicU64,
    /// Monotonic clock reading at the last renewal, in milliseconds.
    renewed_steady_ms: AtomicU64,
    /// Number of open streams that keep the lease from expiring.
    holds: AtomicU32,
    /// True once the participant has been removed.
    ended: AtomicBool,
}

impl Lease {
    pub fn new(length_ms: u64, now: Timestamp) -> Self {
        Lease {
            length_ms: length_ms.into(),
            renewed: now.0.into(),
            renewed_steady_ms: 0.into(),
            holds: 0.into(),
            ended: false.into(),
        }
    }

    pub fn length_ms(&self) -> u64 {
        self.length_ms.load(Ordering::Relaxed)
    }

    /// Returns the time at which the lease expires unless it is renewed.
    pub fn end(&self, now: Timestamp) -> Timestamp {
        let renewed = match self.holds.load(Ordering::Acquire) {
            0 => Timestamp(self.renewed.load(Ordering::Relaxed)),
            _ => now,
        };
        renewed.plus_ms(self.length_ms() + RENEWAL_GRAIN_MS)
    }

    pub fn is_over(&self, now: Timestamp) -> bool {
        self.ended.load(Ordering::Acquire) || self.end(now) <= now
    }

    /// Restarts the lease with a new length.
    pub fn set(&self, length_ms: u64, now: Timestamp) {
        self.length_ms.store(length_ms, Ordering::Relaxed);
        self.renewed.fetch_max(now.0, Ordering::Relaxed);
    }

    pub fn renew(&self, now: Timestamp) {
        if !self.is_over(now) {
            self.renewed.fetch_max(now.0, Ordering::Relaxed);
        }
    }

    /// Calls [`Lease::renew`] unless the last renewal was very recent. That check uses `steady`, a monotonic clock
    /// reading, so a skipped renewal avoids the more expensive call of `now`.
    pub fn renew_unless_recently_renewed(&self, steady: Duration, now: impl FnOnce() -> Timestamp) {
        let steady_ms = steady.as_millis() as u64;
        let last = self.renewed_steady_ms.load(Ordering::Relaxed);
        if last == 0 || steady_ms.saturating_sub(last) >= RENEWAL_GRAIN_MS {
            self.renewed_steady_ms.store(steady_ms, Ordering::Relaxed);
            self.renew(now());
        }
    }

    pub fn finish(&self) {
        self.ended.store(true, Ordering::Release);
    }

    /// Keeps the lease from expiring until [`Lease::release`] is called.
    pub fn hold(&self) {
        self.holds.fetch_add(1, Ordering::AcqRel);
    }

    /// Undoes one call of [`Lease::hold`]. After the last release, the lease expires one lease length after `now`.
    pub fn release(&self, now: Timestamp) {
        self.renew(now);
        self.holds.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LENGTH_MS: u64 = 5_000;
    const START: Timestamp = Timestamp(1_000_000);

    #[test]
    fn presence_lease_expires_after_its_length_and_not_before() {
        let lease = Lease::new(LENGTH_MS, START);
        assert!(!lease.is_over(START.plus_ms(LENGTH_MS)));
        assert!(lease.is_over(START.plus_ms(LENGTH_MS + RENEWAL_GRAIN_MS)));
    }

    #[test]
    fn expired_presence_lease_cannot_be_renewed() {
        let lease = Lease::new(LENGTH_MS, START);
        let late = START.plus_ms(LENGTH_MS + RENEWAL_GRAIN_MS);
        lease.renew(late);
        assert!(lease.is_over(late));
    }

    #[test]
    fn coalesced_renewals_do_not_shorten_the_lease() {
        let lease = Lease::new(LENGTH_MS, START);
        let mut last = START;
        for ms in (0..1_000).step_by(7) {
            last = START.plus_ms(ms);
            lease.renew_unless_recently_renewed(Duration::from_millis(1 + ms), || last);
        }
        assert!(!lease.is_over(last.plus_ms(LENGTH_MS)));
        assert!(lease.is_over(last.plus_ms(LENGTH_MS + RENEWAL_GRAIN_MS)));
    }

    #[test]
    fn lease_does_not_expire_while_held_and_gets_its_full_duration_when_released() {
        let lease = Lease::new(LENGTH_MS, START);
        lease.hold();
        let released = START.plus_ms(60_000);
        assert!(!lease.is_over(released));
        lease.release(released);
        assert!(!lease.is_over(released.plus_ms(LENGTH_MS)));
        assert!(lease.is_over(released.plus_ms(LENGTH_MS + RENEWAL_GRAIN_MS)));
    }
}
