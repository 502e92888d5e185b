//! Computes how long each replica move paused its shard, measured as the duration of the slowest call to the shard
//! during the move. For comparison, computes the same figure for equally long intervals without moves.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_types::ShardId;
use hdrhistogram::Histogram;
use tokio::time::Instant;

use super::watcher::{AFTER_END, ObservedReplicaMove};
use crate::load::LONGEST_US;
use crate::report::{Row, Target};
use crate::writers::Call;

/// Minimum number of replica moves for a meaningful 99th percentile of their pauses.
const LEAST_MOVES: f64 = 100.0;
const P99_MS: f64 = 200.0;

/// Returns the report rows for the pauses of `moves`. A move's pause is the duration of the slowest call to its shard
/// during the move. For comparison, also reports the slowest calls in the `quiet` phases, which have no moves.
pub fn rows(
    config: &str,
    moves: &[ObservedReplicaMove],
    quiet: &[Range<Instant>],
    calls: &BTreeMap<ShardId, Vec<Call>>,
) -> Result<Vec<Row>> {
    let time_of = |seen: &ObservedReplicaMove| seen.began..seen.ended.unwrap_or_else(Instant::now) + AFTER_END;
    let moving = histogram(moves.iter().filter_map(|seen| longest_call(calls.get(&seen.shard)?, &time_of(seen))));

    // The longer an interval is, the slower its slowest call tends to be. For a fair comparison, cut the time without
    // moves into intervals as long as the median move.
    let mut lengths: Vec<Duration> = moves.iter().map(time_of).map(|time| time.end - time.start).collect();
    lengths.sort();
    let length = *lengths.get(lengths.len() / 2).context("no replica of a shard moved")?;
    let intervals = quiet.iter().flat_map(|phase| split(phase, length));
    let resting = histogram(intervals.flat_map(|time| calls.values().filter_map(move |of| longest_call(of, &time))));

    let row = |work: &str, pauses: &Histogram<u64>, quantile| {
        Row::new(work, config, pauses.value_at_quantile(quantile) as f64 / 1e3, "ms")
    };
    Ok(vec![
        Row::new("moves of shard replicas", config, moving.len() as f64, "moves")
            .detail(format!("median length {} ms", (length - AFTER_END).as_millis()))
            .target(Target::AtLeast(LEAST_MOVES)),
        row("pause of a move: median", &moving, 0.5),
        row("pause of a move: p99", &moving, 0.99).target(Target::AtMost(P99_MS)),
        row("pause of a move: longest", &moving, 1.0),
        row("pause of a quiet interval: median", &resting, 0.5).detail(format!(
            "{} intervals of {} ms",
            resting.len(),
            length.as_millis()
        )),
        row("pause of a quiet interval: p99", &resting, 0.99),
        row("pause of a quiet interval: longest", &resting, 1.0),
    ])
}

/// Returns the whole duration of the longest call that overlaps `time`.
fn longest_call(calls: &[Call], time: &Range<Instant>) -> Option<Duration> {
    let overlapping = calls.iter().filter(|call| call.began < time.end && call.began + call.took > time.start);
    overlapping.map(|call| call.took).max()
}

/// Splits a phase into intervals of `length`, and drops the remainder.
fn split(phase: &Range<Instant>, length: Duration) -> Vec<Range<Instant>> {
    let interval = |index: u32| phase.start + length * index..phase.start + length * (index + 1);
    (0..u32::MAX).map(interval).take_while(|time| time.end <= phase.end).collect()
}

/// Collects durations into a histogram of microseconds.
pub fn histogram(durations: impl Iterator<Item = Duration>) -> Histogram<u64> {
    let mut histogram = Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the bounds are in order");
    for duration in durations {
        histogram.saturating_record(duration.as_micros() as u64);
    }
    histogram
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_that_partly_overlaps_the_interval_counts_with_its_whole_duration() {
        let start = Instant::now();
        let ms = Duration::from_millis;
        let call = |(began, took)| Call { began: start + ms(began), took: ms(took), failure: None };
        let calls = [(0, 90), (90, 30), (120, 5), (190, 60), (250, 500)].map(call);
        let longest = |from, until| longest_call(&calls, &(start + ms(from)..start + ms(until)));
        assert_eq!(longest(100, 150), Some(ms(30)));
        assert_eq!(longest(100, 200), Some(ms(60)));
        assert_eq!(longest(130, 180), None);
    }
}
