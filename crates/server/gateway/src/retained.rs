//! Limits the memory that a gateway uses to retain client requests for resending.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Requests that are kept until their stream ends, such as subscriptions, may use at most the memory budget divided by
/// this number. With 2, half of the budget always remains for frames that are kept only until their reply arrives.
const LONG_LIVED_DIVISOR: usize = 2;

/// A limit on the memory that holds requests for resending, shared by all sessions and server streams. Each session or
/// stream must release the bytes that it reserved.
#[derive(Debug)]
pub struct ResendMemoryBudget {
    used: AtomicUsize,
    /// The part of `used` that stays reserved until a stream ends, such as the bytes of a subscription request.
    long_lived: AtomicUsize,
    limit: usize,
}

impl ResendMemoryBudget {
    pub fn new(limit_bytes: usize) -> Arc<Self> {
        Arc::new(ResendMemoryBudget { used: AtomicUsize::new(0), long_lived: AtomicUsize::new(0), limit: limit_bytes })
    }

    pub fn has_room(&self) -> bool {
        self.used_bytes() < self.limit
    }

    /// Reserves bytes for a frame that the gateway keeps until the frame is answered. The reservation succeeds even if
    /// it exceeds the budget. Each session enforces the budget itself, by pausing reads from its client.
    pub fn take(&self, bytes: usize) {
        self.used.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn release(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Reserves `bytes` of the gateway's memory budget for the lifetime of a stream. Returns false if the share of the
    /// budget for such reservations would be exceeded.
    #[must_use]
    pub fn reserve_bytes_for_stream(&self, bytes: usize) -> bool {
        let before = self.long_lived.fetch_add(bytes, Ordering::Relaxed);
        let fits = before.saturating_add(bytes) <= self.limit / LONG_LIVED_DIVISOR;
        if fits {
            self.take(bytes);
        } else {
            self.long_lived.fetch_sub(bytes, Ordering::Relaxed);
        }
        fits
    }

    pub fn release_long_lived_bytes(&self, bytes: usize) {
        self.long_lived.fetch_sub(bytes, Ordering::Relaxed);
        self.release(bytes);
    }

    /// Returns the number of bytes currently reserved.
    pub fn used_bytes(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lived_requests_use_at_most_half_of_the_memory_budget_for_resending() {
        let budget = ResendMemoryBudget::new(100);
        assert!(budget.reserve_bytes_for_stream(30));
        budget.take(60);
        assert!(budget.reserve_bytes_for_stream(20), "whatever comes and goes");
        assert!(!budget.reserve_bytes_for_stream(1));
        assert!(!budget.has_room());
        budget.release(60);
        assert!(budget.has_room(), "half is left");
        budget.release_long_lived_bytes(20);
        assert!(budget.reserve_bytes_for_stream(1));
        assert_eq!(budget.used_bytes(), 31);
    }
}
