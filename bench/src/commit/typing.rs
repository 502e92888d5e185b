//! Measures commits that write into a document, at 50 commits a second, while ten editors type in the same document.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_tests::shared_document::{self, COMMIT_AUTHORS, EDITORS, Schedule};
use hdrhistogram::Histogram;
use tokio::time::timeout;

use crate::bench::{Bench, measurement_duration_from_env};
use crate::load::LONGEST_US;
use crate::report::{Row, Target};

const ROOM: &str = "commit-typing";
const DURATION: Duration = Duration::from_secs(20);
/// Time that the run may take in addition to `DURATION`, to open the sessions and to let the editors' copies of the
/// document converge.
const EXTRA_TIME: Duration = Duration::from_secs(90);
const COMMITS_PER_SECOND: u32 = 50;
/// Typing speed of each editor.
const KEYSTROKES_PER_SECOND: u32 = 10;
/// Minimum rate of commits that the run must achieve. It is a little below the sending rate `COMMITS_PER_SECOND`,
/// because the measured time also includes the wait for the last response.
const LOWEST_COMMITS_PER_SECOND: f64 = 49.0;

pub async fn run(bench: &Bench) -> Result<Vec<Row>> {
    let duration = measurement_duration_from_env()?.unwrap_or(DURATION);
    let schedule = |per_second: u32| Schedule {
        count: per_second * duration.as_secs() as u32,
        interval: Duration::from_secs(1) / per_second,
    };
    let (keystrokes, commits) = (schedule(KEYSTROKES_PER_SECOND), schedule(COMMITS_PER_SECOND));
    let clients = bench.clients(ROOM, EDITORS + COMMIT_AUTHORS).await?;
    let run = shared_document::run_editors_and_commit_authors(clients, ROOM, keystrokes, commits);
    let observed = timeout(duration + EXTRA_TIME, run).await.context("the copies did not converge in time")??;

    let (keystrokes, commits) = (histogram(&observed.keystroke_latencies), histogram(&observed.commit_latencies));
    let config = format!("editors={EDITORS},{COMMITS_PER_SECOND}/s");
    let row = |work: &str, value: f64, unit: &str| Row::new(work, &config, value, unit);
    let rate = commits.len() as f64 / observed.commits_took.as_secs_f64();
    let outcomes = format!(
        "{} commits, of which {} had a condition that had to fail; all copies converged on {} characters",
        commits.len(),
        observed.refused_commits,
        observed.text.len()
    );
    let (errors, failures) = (observed.need_sync_errors as f64, &observed.unexpected_commit_errors);
    let first_failure = failures.first().map(ToString::to_string).unwrap_or_default();
    Ok(vec![
        row("commits into a document", rate, "/s")
            .latency(&commits)
            .detail(outcomes)
            .target(Target::AtLeast(LOWEST_COMMITS_PER_SECOND)),
        row("commits into a document: longest", commits.max() as f64 / 1e3, "ms"),
        row("commits into a document: failed unexpectedly", failures.len() as f64, "commits")
            .detail(first_failure)
            .target(Target::AtMost(0.0)),
        row("typing beside commits", keystrokes.len() as f64, "updates").latency(&keystrokes),
        row("typing beside commits: p99", keystrokes.value_at_quantile(0.99) as f64 / 1e3, "ms"),
        row("typing beside commits: NEED_SYNC", errors, "errors").target(Target::AtMost(0.0)),
    ])
}

fn histogram(latencies: &[Duration]) -> Histogram<u64> {
    let mut latency_us = Histogram::new_with_bounds(1, LONGEST_US, 3).expect("the bounds are in order");
    latencies.iter().for_each(|latency| latency_us.saturating_record(latency.as_micros() as u64));
    latency_us
}
