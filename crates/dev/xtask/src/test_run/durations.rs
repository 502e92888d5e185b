//! Records how long each step of a test run took, so that a run shows where CI's time goes.

use std::cmp::Reverse;
use std::fmt;
use std::time::{Duration, Instant};

/// Number of slowest steps that the summary of a test run lists.
const LONGEST: usize = 8;

#[derive(Debug)]
pub struct Durations {
    step_began: Instant,
    steps: Vec<(String, Duration)>,
}

impl Durations {
    pub fn starting_at(now: Instant) -> Durations {
        Durations { step_began: now, steps: Vec::new() }
    }

    /// Records that the step `name` ended at `now`. Its duration counts from the end of the previous step.
    pub fn end_step(&mut self, name: &str, now: Instant) {
        self.steps.push((name.to_owned(), now - self.step_began));
        self.step_began = now;
    }
}

/// Formats the total time and the longest steps.
impl fmt::Display for Durations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let minutes = |took: Duration| took.as_secs_f64() / 60.0;
        let total = self.steps.iter().map(|(_, took)| *took).sum();
        write!(f, "the run took {:.1} minutes; its longest steps:", minutes(total))?;
        let mut steps: Vec<_> = self.steps.iter().collect();
        steps.sort_by_key(|(_, took)| Reverse(*took));
        steps.iter().take(LONGEST).try_for_each(|(name, took)| write!(f, "\n{:6.1} {name}", minutes(*took)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_adds_up_all_steps_and_names_the_longest_first() {
        let start = Instant::now();
        let mut durations = Durations::starting_at(start);
        let mut now = start;
        for seconds in [6, 90, 600, 6, 6, 6, 6, 6, 6, 6] {
            now += Duration::from_secs(seconds);
            durations.end_step(&format!("step of {seconds} s"), now);
        }
        let summary = durations.to_string();
        let lines: Vec<&str> = summary.lines().collect();
        assert_eq!(
            lines[..3],
            ["the run took 12.3 minutes; its longest steps:", "  10.0 step of 600 s", "   1.5 step of 90 s"]
        );
        assert_eq!(lines.len(), 1 + LONGEST);
    }
}
