//! Mutation testing: measures how many seeds the simulation needs to catch each injected bug.

use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, ensure};
use conclave_faults::{Bug, PLANTED_BUG};

use super::child;
use crate::options::Options;
use crate::outcome::Finding;

/// The one injectable bug that is not tested here. Skipping the snapshot checksum matters only if bytes get corrupted,
/// and the simulated network never corrupts bytes. The test suites with real processes cover this bug.
const NOT_HERE: Bug = Bug::SkipSnapshotChecksum;
/// Number of searches per injected bug. A search simulates consecutive seeds until a simulation exposes the bug. Each
/// search starts at a different seed. The test for that bug passes if the searches need at most `GOOD_MEAN` seeds on
/// average.
const SEARCHES: u64 = 4;
const APART: u64 = 1_000;
/// A search for an injected bug gives up after `MOST_SEEDS` seeds. The bug counts as detected only if its searches need
/// at most `GOOD_MEAN` seeds on average.
const MOST_SEEDS: u64 = 100;
const GOOD_MEAN: f64 = 50.0;

/// Enables each deliberately planted bug in turn, and searches for a seed whose simulation detects the bug.
pub fn run(options: &Options) -> Result<ExitCode> {
    ensure!(conclave_faults::CAN_INJECT, "built without planted bugs: build it with `cargo xtask sim`");
    println!("| bug | seeds until caught | mean | found as |\n|---|---|---|---|");
    let mut caught = 0;
    let bugs = match (options.repair, options.protocol) {
        (true, _) => &Bug::OF_REPAIR[..],
        (false, true) => &Bug::OF_REASSIGNMENT,
        (false, false) => &Bug::OF_REPLICATION,
    };
    let bugs: Vec<Bug> = bugs.iter().copied().filter(|bug| *bug != NOT_HERE).collect();
    for bug in bugs.iter().copied() {
        let searches: Vec<(u64, String)> = search(options, bug);
        let mean = searches.iter().map(|(seeds, _)| *seeds as f64).sum::<f64>() / SEARCHES as f64;
        let counts: Vec<String> = searches.iter().map(|(seeds, _)| seeds.to_string()).collect();
        let what = searches.iter().map(|(_, what)| what.as_str()).find(|what| !what.is_empty()).unwrap_or("nothing");
        println!("| {} | {} | {mean:.1} | {} |", bug.name(), counts.join(", "), what.replace(['|', '\n'], " "));
        caught += usize::from(mean <= GOOD_MEAN);
    }
    println!("{caught} of {} caught within {GOOD_MEAN} seeds on average", bugs.len());
    let missed = bugs.len() - caught;
    println!("test result: {}. {caught} passed; {missed} failed; 0 ignored", if missed == 0 { "ok" } else { "FAILED" });
    Ok(if caught == bugs.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Searches `SEARCHES` times for a seed that detects `bug`. Returns, for each search, the number of seeds tried and the
/// invariant violation found.
fn search(options: &Options, bug: Bug) -> Vec<(u64, String)> {
    let next = AtomicU64::new(0);
    let work = || {
        let mut done = Vec::new();
        loop {
            let search = next.fetch_add(1, Ordering::Relaxed);
            if search >= SEARCHES {
                return done;
            }
            done.push((search, count_seeds_until_bug_is_caught(options, bug, options.seeds.start + search * APART)));
        }
    };
    let mut searches: Vec<(u64, (u64, String))> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..options.jobs).map(|_| scope.spawn(work)).collect();
        workers.into_iter().filter_map(|worker| worker.join().ok()).flatten().collect()
    });
    searches.sort_unstable();
    searches.into_iter().map(|(_, found)| found).collect()
}

fn count_seeds_until_bug_is_caught(options: &Options, bug: Bug, first: u64) -> (u64, String) {
    for seed in first..first + MOST_SEEDS {
        let outcome = child::play(options, seed, &[(PLANTED_BUG, bug.name())]);
        if let Finding::Violations(found) = outcome.finding {
            let what = found.first().map(|what| what.chars().take(160).collect()).unwrap_or_default();
            return (seed - first + 1, what);
        }
    }
    (MOST_SEEDS, String::new())
}
