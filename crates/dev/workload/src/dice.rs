//! A seeded random number generator, so that runs are reproducible.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Environment variable that fixes a suite's seed, to reproduce a failure.
const SEED: &str = "CONCLAVE_SEED";

/// A splitmix64 random number generator. It works well with any seed, and takes so few lines that no library is needed.
#[derive(Debug, Clone)]
pub struct Dice(u64);

impl Dice {
    pub fn new(seed: u64) -> Dice {
        Dice(seed)
    }

    /// Returns a random number in `0..below`, or zero if that range is empty.
    pub fn roll(&mut self, below: usize) -> usize {
        (self.next() >> 16) as usize % below.max(1)
    }

    pub fn pick<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[self.roll(of.len())]
    }

    /// Returns a random duration below `longest`.
    pub fn time(&mut self, longest: Duration) -> Duration {
        Duration::from_micros(self.roll(longest.as_micros() as usize) as u64)
    }

    /// Shuffles the slice in place.
    pub fn shuffle<T>(&mut self, things: &mut [T]) {
        for last in (1..things.len()).rev() {
            things.swap(last, self.roll(last + 1));
        }
    }

    /// Returns a new generator that is independent of later uses of this one.
    pub fn fork(&mut self) -> Dice {
        Dice(self.next())
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

/// Returns the seed from `CONCLAVE_SEED`, or else from the clock. Prints it, so that a failure can be reproduced.
pub fn choose_and_print_seed(suite: &str) -> u64 {
    let given = std::env::var(SEED).ok().and_then(|seed| seed.parse().ok());
    let clock = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64;
    let seed = given.unwrap_or_else(clock);
    eprintln!("{suite}: {SEED}={seed}");
    seed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_numbers_are_deterministic_per_seed() {
        let rolls = |seed| -> Vec<usize> {
            let mut dice = Dice::new(seed);
            (0..8).map(|_| dice.roll(1_000)).collect()
        };
        assert_eq!(rolls(7), rolls(7));
        assert_ne!(rolls(7), rolls(8));
    }

    #[test]
    fn shuffle_reorders_and_keeps_all_elements() {
        let mut things: Vec<u32> = (0..50).collect();
        Dice::new(1).shuffle(&mut things);
        assert!(!things.is_sorted());
        things.sort_unstable();
        assert_eq!(things, (0..50).collect::<Vec<u32>>());
    }
}
