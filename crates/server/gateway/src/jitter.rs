//! Generates random numbers for retry jitter and stream ids. Not cryptographically secure.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A splitmix64 generator. It is deterministic for a given seed, so a simulation can repeat a run.
#[derive(Debug)]
pub struct Jitter(AtomicU64);

impl Jitter {
    pub fn new(seed: u64) -> Self {
        Jitter(AtomicU64::new(seed))
    }

    /// Returns a uniformly distributed duration from a range of milliseconds.
    pub fn random_duration_in_ms_range(&self, range: Range<u64>) -> Duration {
        let width = range.end.saturating_sub(range.start).max(1);
        Duration::from_millis(range.start + self.number() % width)
    }

    /// Returns the next pseudo-random number. The sequence repeats only after 2^64 numbers.
    pub fn number(&self) -> u64 {
        const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
        let mut mixed = self.0.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jittered_durations_vary_within_their_range() {
        let jitter = Jitter::new(7);
        let waits: Vec<_> = (0..100).map(|_| jitter.random_duration_in_ms_range(20..100)).collect();
        assert!(waits.iter().all(|wait| (20..100).contains(&wait.as_millis())));
        assert!(waits.iter().any(|wait| *wait != waits[0]));
    }
}
