//! Runs many seeds, each in a separate process, and summarises the results.

mod child;
mod ledger;
mod mutations;
mod summary;

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Result;
use parking_lot::Mutex;

use crate::options::Options;
use crate::outcome::{Finding, Outcome};
pub use mutations::run as mutations;
use summary::Summary;

/// Number of failed seeds after which no further seeds are started. Each failed seed is reported in detail.
const MOST_FAILURES: usize = 20;

/// Runs one simulation for each requested seed, and prints a summary. Stops early if time runs out.
pub fn run(options: &Options) -> Result<ExitCode> {
    let began = Instant::now();
    let outcomes = sweep(options);
    let summary = Summary::of(&outcomes, began.elapsed(), options);
    for outcome in outcomes.iter().filter(|outcome| outcome.finding != Finding::Nothing) {
        explain(options, outcome)?;
    }
    if let [Outcome { seed, finding: Finding::Nothing, .. }] = outcomes.as_slice() {
        println!("timeline: {}", child::timeline(options, *seed)?.display());
    }
    println!("{summary}");
    if let Some(ledger) = &options.ledger {
        ledger::write(ledger, options, &summary)?;
    }
    // Print a result line in the format of `cargo test`, so that a tool which counts test results counts each seed as a
    // test.
    let (passed, failed) = (summary.passed(), summary.failed());
    println!("test result: {}. {passed} passed; {failed} failed; 0 ignored", if failed == 0 { "ok" } else { "FAILED" });
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs the seeds in parallel and returns their outcomes, sorted by seed.
fn sweep(options: &Options) -> Vec<Outcome> {
    let deadline = options.minutes.map(|minutes| Instant::now() + Duration::from_secs(minutes * 60));
    let (next, stop) = (AtomicU64::new(options.seeds.start), AtomicBool::new(false));
    let outcomes = Mutex::new(Vec::new());
    let work = || {
        while !stop.load(Ordering::Relaxed) && deadline.is_none_or(|deadline| Instant::now() < deadline) {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= options.seeds.end {
                return;
            }
            let outcome = if options.twice {
                child::run_seed_twice_and_compare(options, seed)
            } else {
                child::play(options, seed, &[])
            };
            println!("{}", line(&outcome));
            let mut outcomes = outcomes.lock();
            outcomes.push(outcome);
            let bad = outcomes.iter().filter(|outcome: &&Outcome| outcome.finding != Finding::Nothing).count();
            stop.fetch_or(bad >= MOST_FAILURES, Ordering::Relaxed);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            scope.spawn(work);
        }
    });
    let mut outcomes = outcomes.into_inner();
    outcomes.sort_by_key(|outcome| outcome.seed);
    outcomes
}

/// Formats the outcome of one seed as one line.
fn line(outcome: &Outcome) -> String {
    let what = match &outcome.finding {
        Finding::Nothing => "ok".to_owned(),
        Finding::Violations(found) => format!("VIOLATIONS ({})", found.len()),
        Finding::NotEnoughEvidence(_) => "NOT ENOUGH EVIDENCE".to_owned(),
        Finding::Harness(_) => "HARNESS FAILED".to_owned(),
    };
    let faults: u64 = outcome.faults.values().sum();
    let operations: u64 = outcome.operations.values().map(|counts| counts.iter().sum::<u64>()).sum();
    let expired = outcome.expired.map(|expired| format!(", {expired}")).unwrap_or_default();
    format!(
        "seed {:<6} {} hosts, {:5.1} s in {:4.1} s, {faults:3} faults, {operations:5} operations{expired}: {what}",
        outcome.seed,
        outcome.hosts,
        outcome.simulated.as_secs_f64(),
        outcome.took_us as f64 / 1e6,
    )
}

/// Prints why a seed failed, the command that reruns the seed, and the path of the run's log file.
fn explain(options: &Options, outcome: &Outcome) -> Result<()> {
    let (kind, found) = match &outcome.finding {
        Finding::Nothing => return Ok(()),
        Finding::Violations(found) => ("violation", found.clone()),
        Finding::NotEnoughEvidence(missing) => ("not enough evidence", missing.clone()),
        Finding::Harness(what) => ("harness", vec![what.clone()]),
    };
    println!("\nseed {}:", outcome.seed);
    for what in found.iter().take(10) {
        println!("  {kind}: {what}");
    }
    println!("  replay: cargo xtask sim {}", options.arguments(outcome.seed).join(" "));
    let timeline = child::timeline(options, outcome.seed)?;
    println!("  timeline: {}", timeline.display());
    Ok(())
}
