//! Limits the memory that a gateway uses to retain client requests for resending.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Requests that are retained for the lifetime of a stream, such as subscriptions, may use only the budget divided by
/// this number. The rest stays available for frames that are retained only until their reply.
const LONG_LIVED_DIVISOR: usize = 2;

/// A byte budget shared by sessions and server streams. Each user must release the bytes that it reserved.
#[derive(Debug)]
pub struct RetainedBudget {
    used: AtomicUsize,
    /// The part of `used` that is held for the lifetime of a stream.
    long_lived: AtomicUsize,
    limit: usize,
}

impl RetainedBudget {
    pub fn new(limit_bytes: usize) -> Arc<Self> {
        Arc::new(RetainedBudget { used: AtomicUsize::new(0), long_lived: AtomicUsize::new(0), limit: limit_bytes })
    }

    pub fn has_room(&self) -> bool {
        self.used_bytes() < self.limit
    }

    /// Reserves bytes for a frame that is retained only until its reply. Succeeds even above the limit, which is
    /// enforced elsewhere: a session stops reading from its client when the budget is exhausted.
    pub fn take(&self, bytes: usize) {
        self.used.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn release(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Reserves bytes for the lifetime of a stream. Returns false if they do not fit.
    #[must_use]
    pub fn reserve_long_lived(&self, bytes: usize) -> bool {
        let before = self.long_lived.fetch_add(bytes, Ordering::Relaxed);
        let fits = before.saturating_add(bytes) <= self.limit / LONG_LIVED_DIVISOR;
        if fits {
            self.take(bytes);
        } else {
            self.long_lived.fetch_sub(bytes, Ordering::Relaxed);
        }
        fits
    }

    pub fn release_long_lived(&self, bytes: usize) {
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
    fn long_lived_requests_use_at_most_half_of_the_budget() {
        let budget = RetainedBudget::new(100);
        assert!(budget.reserve_long_lived(30));
        budget.take(60);
        assert!(budget.reserve_long_lived(20), "whatever comes and goes");
        assert!(!budget.reserve_long_lived(1));
        assert!(!budget.has_room());
        budget.release(60);
        assert!(budget.has_room(), "half is left");
        budget.release_long_lived(20);
        assert!(budget.reserve_long_lived(1));
        assert_eq!(budget.used_bytes(), 31);
    }
}
