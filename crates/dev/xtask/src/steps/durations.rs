//! Records how long each step of a test run took, so that a run shows where CI's time goes.

use std::fmt;
use std::time::{Duration, Instant};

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

/// Formats the total time and the time of each step.
impl fmt::Display for Durations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let minutes = |took: Duration| took.as_secs_f64() / 60.0;
        let total = self.steps.iter().map(|(_, took)| *took).sum();
        write!(f, "{:.1} minutes in all:", minutes(total))?;
        self.steps.iter().try_for_each(|(name, took)| write!(f, "\n{:6.1} {name}", minutes(*took)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_adds_up_all_steps_and_lists_them_in_order() {
        let start = Instant::now();
        let mut durations = Durations::starting_at(start);
        let mut now = start;
        for seconds in [6, 90, 600] {
            now += Duration::from_secs(seconds);
            durations.end_step(&format!("step of {seconds} s"), now);
        }
        let summary = durations.to_string();
        let lines: Vec<&str> = summary.lines().collect();
        assert_eq!(
            lines,
            ["11.6 minutes in all:", "   0.1 step of 6 s", "   1.5 step of 90 s", "  10.0 step of 600 s"]
        );
    }
}
