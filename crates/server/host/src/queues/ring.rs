//! Keeps the past of a value for one day, with less detail for older times. A value that does not change takes no space.

use std::collections::VecDeque;

use conclave_types::Timestamp;

pub const FINEST_STEP_MS: u64 = 5_000;
pub const MAX_PERIOD_MS: u64 = 86_400_000;
/// The step and the period of each resolution.
const RESOLUTIONS: [(u64, u64); 3] = [(FINEST_STEP_MS, 300_000), (30_000, 3_600_000), (900_000, MAX_PERIOD_MS)];

pub struct Ring<T> {
    first: (Timestamp, T),
    /// For each resolution, the ends of the steps in which the value changed, with the value at that end.
    steps: [VecDeque<(u64, T)>; 3],
}

impl<T: Copy> Ring<T> {
    pub fn new(time: Timestamp, value: T) -> Self {
        let mut ring = Ring { first: (time, value), steps: Default::default() };
        ring.record(time, value);
        ring
    }

    pub fn record(&mut self, time: Timestamp, value: T) {
        for (steps, (step, period)) in self.steps.iter_mut().zip(RESOLUTIONS) {
            let end = time.0.next_multiple_of(step);
            match steps.back_mut() {
                Some(last) if last.0 >= end => last.1 = value,
                _ => steps.push_back((end, value)),
            }
            // One older entry stays, because it holds the value at the start of the period.
            while steps.get(1).is_some_and(|(end, _)| end + period <= time.0) {
                steps.pop_front();
            }
        }
    }

    /// Returns the values before `now`, at the finest resolution that covers the known part of the period.
    pub fn read(&self, now: Timestamp, period_ms: u64) -> Vec<(Timestamp, T)> {
        let known_ms = period_ms.min(now.since_ms(self.first.0));
        let index = RESOLUTIONS[..2].partition_point(|(_, period)| *period < known_ms);
        let steps = &self.steps[index];
        let (step, _) = RESOLUTIONS[index];
        let start = now.0 - known_ms;
        let values = ((start + 1).next_multiple_of(step)..now.0).step_by(step as usize).filter_map(|time| {
            let last = steps.partition_point(|(end, _)| *end <= time).checked_sub(1)?;
            Some((Timestamp(time), steps[last].1))
        });
        Some(self.first).filter(|(time, _)| (start..now.0).contains(&time.0)).into_iter().chain(values).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchanged_value_is_repeated_at_each_step() {
        let mut ring = Ring::new(Timestamp(1_000), 0);
        ring.record(Timestamp(10_000), 7);
        let expected = [(1_000, 0), (5_000, 0), (10_000, 7), (15_000, 7)].map(|(time, value)| (Timestamp(time), value));
        assert_eq!(ring.read(Timestamp(16_000), MAX_PERIOD_MS), expected);
    }

    #[test]
    fn two_busy_days_stay_bounded_and_fill_each_period() {
        let mut ring = Ring::new(Timestamp(0), 0);
        (0..=2 * MAX_PERIOD_MS).step_by(5_000).for_each(|time| ring.record(Timestamp(time), time));
        assert!(ring.steps.iter().map(VecDeque::len).sum::<usize>() < 290);
        for (step, period) in RESOLUTIONS {
            let values = ring.read(Timestamp(2 * MAX_PERIOD_MS + 1), period);
            assert_eq!(values.len() as u64, period / step);
            assert!(values.iter().all(|(time, value)| time.0 == *value));
        }
    }
}
