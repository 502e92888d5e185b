//! Builds the result rows of a sustained workload, with their target values. The rows cover both phases of the
//! workload: one at the maximum rate, and one at 70% of that rate.

use super::work::{BACKLOG_BYTES, Work};
use super::{Consumed, PhaseResult};
use crate::report::{Row, Target};

const HIGHEST: &str = "batches, one at a time";
const PACED: &str = "batches, at 70% of that rate";
const BACKLOG: &str = "backlog on each host";

const P99_MS: f64 = 50.0;
const LONGEST_MS: f64 = 250.0;
/// Upper target for a host's memory use. A host is designed to run on a machine with this much memory.
const MEMORY_MIB: f64 = 1_024.0;
/// Target for the maximum number of SST files on a host. The target is the sum of:
/// - the L0 files: for each column family, twice the number that triggers a compaction;
/// - the files in the other levels: as many as 5 GiB of data need.
const SST_FILES: f64 = 300.0;

/// Results of a workload's two phases: one at the maximum rate, and one at 70% of that rate.
pub struct Measured {
    pub work: Work,
    pub highest: PhaseResult,
    pub paced: PhaseResult,
}

impl Measured {
    pub fn rows(&self) -> Vec<Row> {
        let mut rows = vec![self.figures(HIGHEST, &self.highest), self.figures(PACED, &self.paced)];
        rows.extend(self.gates());
        if self.work == Work::Backlog {
            let bytes = (self.highest.phase.calls.acknowledged + self.paced.phase.calls.acknowledged)
                * self.work.batch().bytes();
            let whole = if bytes >= BACKLOG_BYTES { "as large as wanted" } else { "smaller than wanted" };
            rows.push(self.row(BACKLOG, bytes as f64 / (1 << 30) as f64, "GiB").detail(whole));
        }
        rows
    }

    fn row(&self, work: &str, value: f64, unit: &str) -> Row {
        Row::new(work, &self.work.to_string(), value, unit)
    }

    fn figures(&self, work: &str, loaded: &PhaseResult) -> Row {
        let mut detail = format!("{}; {} elections", loaded.phase.summary(self.work.batch()), loaded.elections);
        if let Some(Consumed { acks, items }) = &loaded.consumed {
            let sent = loaded.phase.calls.acknowledged * self.work.batch().items as u64;
            detail += &format!(
                "; consumed {:.1}%, acks: p99 {:.0} ms, longest {:.0} ms, {}",
                100.0 * *items as f64 / sent.max(1) as f64,
                acks.ms(0.99),
                acks.max_latency_ms(),
                acks.troubles()
            );
        }
        detail += &format!("; others took {:.0}% of the machine", loaded.others * 100.0);
        detail += &format!(", the hypervisor up to {:.0}% of ten seconds", loaded.most_stolen * 100.0);
        if let Some(reason) = &loaded.phase.ended_early {
            detail += &format!("; ended after {:.0} s: {reason}", loaded.phase.seconds);
        }
        self.row(work, loaded.phase.rate(), "calls/s").latency(&loaded.phase.calls.latency_us).detail(detail)
    }

    /// Builds the report rows that are compared with a target. All of them come from the phase that runs at 70% of the
    /// maximum rate.
    fn gates(&self) -> Vec<Row> {
        let loaded = &self.paced;
        let readings = &loaded.readings;
        let calls = &loaded.phase.calls;
        let unknown = calls.unknown + loaded.consumed.as_ref().map_or(0, |consumed| consumed.acks.unknown);
        let gate = |figure: &str, value: f64, unit: &str, most: f64| {
            self.row(&format!("{PACED}: {figure}"), value, unit).target(Target::AtMost(most))
        };
        vec![
            gate("p99", calls.ms(0.99), "ms", P99_MS),
            gate("longest", calls.max_latency_ms(), "ms", LONGEST_MS),
            gate("p99 from the start of a call", calls.response_time_ms(0.99), "ms", P99_MS),
            gate("longest from the start of a call", calls.response_time_ms(1.0), "ms", LONGEST_MS),
            gate("elections", loaded.elections as f64, "", 0.0),
            gate("unknown outcomes", unknown as f64, "", 0.0),
            gate("memory of a host, peak", readings.memory_peak_mib, "MiB", MEMORY_MIB),
            gate("SST files of a host, peak", readings.sst_files_peak as f64, "", SST_FILES)
                .detail(format!("{} at the end", readings.last.sst_files)),
            self.row(&format!("{PACED}: blob files of a host, peak"), readings.blob_files_peak as f64, "")
                .detail(format!("{} at the end", readings.last.blob_files)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::calls::{Calls, Failure};
    use super::super::phase::Phase;
    use super::super::watcher::Readings;
    use super::*;

    fn loaded(calls: Calls, elections: u64) -> PhaseResult {
        let phase = Phase { calls, seconds: 10.0, intervals: Vec::new(), ended_early: None };
        PhaseResult { phase, consumed: None, elections, readings: Readings::default(), others: 0.0, most_stolen: 0.0 }
    }

    fn missed(paced: PhaseResult) -> Vec<String> {
        let measured = Measured { work: Work::Backlog, highest: loaded(Calls::default(), 9), paced };
        let is_missed = |row: &Row| row.target.is_some_and(|target| !target.is_met(row.value));
        let figure = |row: Row| row.work.trim_start_matches(PACED).trim_start_matches(": ").to_owned();
        measured.rows().into_iter().filter(is_missed).map(figure).collect()
    }

    #[test]
    fn performance_targets_apply_only_to_the_phase_with_a_fixed_call_rate() {
        let mut calls = Calls::default();
        (0..1_000).for_each(|_| calls.acknowledge(Duration::from_millis(49)));
        assert!(missed(loaded(calls, 0)).is_empty());
    }

    #[test]
    fn leader_loss_misses_the_targets_for_max_latency_and_elections_but_not_for_p99() {
        let mut calls = Calls::default();
        (0..1_000).for_each(|_| calls.acknowledge(Duration::from_millis(5)));
        calls.fail(Duration::from_secs(2), Failure::OutcomeUnknown("the leader was lost".to_owned()));
        calls.answered_us.record(2_000_000).unwrap();
        calls.answered_us.record_n(5_000, 1_000).unwrap();
        let expected = ["longest", "longest from the start of a call", "elections", "unknown outcomes"];
        assert_eq!(missed(loaded(calls, 1)), expected);
    }

    #[test]
    fn calls_that_start_late_fail_only_the_latency_targets_that_count_from_the_scheduled_start() {
        let mut calls = Calls::default();
        (0..1_000).for_each(|_| calls.acknowledge(Duration::from_millis(300)));
        calls.answered_us.record_n(20_000, 1_000).unwrap();
        assert_eq!(missed(loaded(calls, 0)), ["p99", "longest"]);
    }
}
