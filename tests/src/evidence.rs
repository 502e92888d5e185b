//! Counts how often each fault or other event occurred in a test run, and fails the run if a required event was too
//! rare. Also checks the median and p99 of the run's failover times.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// Environment variable that names the file to which a long-running suite writes its report.
const REPORT: &str = "CONCLAVE_REPORT";
/// Upper bound for the median failover time after the loss of a host.
const MEDIAN_FAILOVER: Duration = Duration::from_secs(2);
const ENOUGH_FOR_A_MEDIAN: usize = 5;
/// Upper bound for the p99 failover time. The bound does not apply to every failover, because a split vote occasionally
/// forces a second election.
const P99_FAILOVER: Duration = Duration::from_secs(3);
/// Timeout for any single failover: enough for three elections in a row.
pub const FAILOVER_WITHIN: Duration = Duration::from_secs(6);

#[derive(Debug, Default)]
pub struct Evidence {
    required: BTreeMap<String, u64>,
    seen: BTreeMap<String, u64>,
    /// Additional name-value pairs for the report.
    facts: Vec<(String, String)>,
    failovers: Vec<Duration>,
}

impl Evidence {
    /// Requires the event `what` to occur at least `times` times for the run to pass.
    pub fn require(&mut self, what: impl Into<String>, times: u64) {
        self.required.insert(what.into(), times);
    }

    pub fn saw(&mut self, what: impl Into<String>) {
        *self.seen.entry(what.into()).or_default() += 1;
    }

    pub fn count(&self, what: &str) -> u64 {
        self.seen.get(what).copied().unwrap_or_default()
    }

    /// Sets a named value in the report, replacing any earlier value.
    pub fn fact(&mut self, name: impl Into<String>, value: impl ToString) {
        let name = name.into();
        self.facts.retain(|(known, _)| *known != name);
        self.facts.push((name, value.to_string()));
    }

    /// Records the time from the loss of a host until writes resumed.
    pub fn failover(&mut self, took: Duration) {
        let before = self.failovers.partition_point(|known| *known < took);
        self.failovers.insert(before, took);
    }

    /// Fails if an event occurred less often than [`Evidence::require`] demands, or if failovers were too slow.
    pub fn check(&self) -> Result<()> {
        let lacking = |(what, times): (&String, &u64)| {
            let seen = self.count(what);
            (seen < *times).then(|| format!("{what}: {seen} of {times}"))
        };
        let lacking: Vec<String> = self.required.iter().filter_map(lacking).collect();
        ensure!(lacking.is_empty(), "not enough evidence: {}", lacking.join(", "));
        self.check_failover_times()
    }

    fn check_failover_times(&self) -> Result<()> {
        let failovers = self.failovers.len();
        let slow = failovers - self.failovers.partition_point(|took| *took < P99_FAILOVER);
        ensure!(slow <= (failovers / 100).max(1), "{slow} of {failovers} failovers took {P99_FAILOVER:?} or more");
        if failovers >= ENOUGH_FOR_A_MEDIAN {
            let median = self.failovers[failovers / 2];
            ensure!(median < MEDIAN_FAILOVER, "half of {failovers} failovers took {median:?} or more");
        }
        Ok(())
    }

    /// Formats the report as Markdown.
    pub fn report(&self) -> String {
        let mut text = String::new();
        for (name, value) in &self.facts {
            let _ = writeln!(text, "- {name}: {value}");
        }
        if let Some(longest) = self.failovers.last() {
            let median = self.failovers[self.failovers.len() / 2];
            let p99 = self.failovers[(self.failovers.len() * 99).div_ceil(100) - 1];
            let _ = writeln!(
                text,
                "- writes flowed again after the loss of a host: {} times, median {median:.2?}, p99 {p99:.2?}, longest \
                 {longest:.2?}",
                self.failovers.len()
            );
        }
        text += "\n| what happened | times |\n|---|---|\n";
        for (what, times) in &self.seen {
            let _ = writeln!(text, "| {what} | {times} |");
        }
        text
    }

    /// Writes the report to the file named by `CONCLAVE_REPORT`, if that variable is set. Suites call this repeatedly,
    /// so that an aborted run leaves a partial report.
    pub fn save(&self) -> Result<()> {
        let Some(path) = std::env::var_os(REPORT).map(PathBuf::from) else { return Ok(()) };
        std::fs::write(&path, self.report()).with_context(|| format!("write {}", path.display()))
    }
}

/// Reads a suite's size, such as its number of power cuts, from an environment variable. Returns `own` if the variable
/// is not set.
pub fn size(variable: &str, own: u64) -> u64 {
    std::env::var(variable).ok().and_then(|size| size.parse().ok()).unwrap_or(own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_fails_until_required_events_occurred() {
        let mut evidence = Evidence::default();
        evidence.require("kill", 2);
        evidence.saw("kill");
        assert!(evidence.check().unwrap_err().to_string().contains("kill: 1 of 2"));
        evidence.saw("kill");
        assert!(evidence.check().is_ok());
    }

    #[test]
    fn evidence_check_allows_one_slow_failover_but_fails_on_two_or_on_a_slow_median() {
        let mut evidence = Evidence::default();
        for took in [1_700, 3_300, 1_500, 1_600] {
            evidence.failover(Duration::from_millis(took));
        }
        assert!(evidence.check().is_ok());
        assert!(evidence.report().contains("4 times, median 1.70s, p99 3.30s, longest 3.30s"), "{}", evidence.report());
        evidence.failover(Duration::from_millis(3_000));
        assert!(evidence.check().unwrap_err().to_string().contains("2 of 5 failovers"));
        let mut slow = Evidence::default();
        for _ in 0..ENOUGH_FOR_A_MEDIAN {
            slow.failover(Duration::from_millis(2_100));
        }
        assert!(slow.check().unwrap_err().to_string().contains("half of 5"));
    }

    #[test]
    fn report_lists_event_counts_and_the_latest_value_set_for_each_name() {
        let mut evidence = Evidence::default();
        evidence.fact("seed", 1);
        evidence.fact("seed", 7);
        evidence.saw("power cut of all hosts");
        let report = evidence.report();
        assert!(report.contains("- seed: 7\n") && !report.contains("seed: 1\n"));
        assert!(report.contains("| power cut of all hosts | 1 |"));
    }
}
