//! Fuzzes every target with a fixed set of inputs, or with new inputs for the time that `cargo xtask long fuzz` sets.

use std::path::PathBuf;
use std::time::Duration;

use conclave_fuzz::supervisor::{self, Plan, Tally};
use conclave_fuzz::worker::Length;
use conclave_fuzz::{report, target};

/// Number of inputs for each fuzz target with `CONCLAVE_FULL`; each target takes a few seconds. Every run on every
/// machine uses the same inputs, so a new failure is caused by a code change and not by chance.
const INPUTS: [(&str, u64); 7] = [
    ("update", 2_000),
    ("document", 300),
    ("vector", 5_000),
    ("message", 50_000),
    ("editor", 2_000),
    ("frame", 50_000),
    ("log", 50_000),
];
/// Divisor of [`INPUTS`] without `CONCLAVE_FULL`. The seed inputs and the regressions always run.
const SMALL_FORM_DIVISOR: u64 = 5;
/// Time limit for one input, with a margin for a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

fn set<T: std::str::FromStr>(variable: &str) -> Option<T> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable}={text}")))
}

#[test]
fn no_fuzz_input_crashes_or_violates_an_invariant() {
    assert_eq!(INPUTS.map(|(name, _)| name), target::NAMES, "no target is left out");
    let folder = tempfile::tempdir().expect("a folder");
    let only: Option<String> = set("CONCLAVE_FUZZ_TARGET");
    let targets: Vec<&str> =
        target::NAMES.into_iter().filter(|name| only.as_ref().is_none_or(|only| only == name)).collect();
    assert!(!targets.is_empty(), "there is no such target");
    let in_all: Option<f64> = set("CONCLAVE_FUZZ_SECONDS");
    let share = in_all.map(|seconds| Length::Time(Duration::from_secs_f64(seconds / targets.len() as f64)));
    let mut plan = Plan {
        program: PathBuf::from(env!("CARGO_BIN_EXE_conclave-fuzz")),
        folder: folder.path().to_owned(),
        seed: set("CONCLAVE_SEED").unwrap_or(1),
        length: Length::Inputs(0),
        patience: PATIENCE,
    };
    let divisor = if std::env::var_os("CONCLAVE_FULL").is_some() { 1 } else { SMALL_FORM_DIVISOR };
    let mut tallies: Vec<Tally> = Vec::new();
    for (name, inputs) in INPUTS.into_iter().filter(|(name, _)| targets.contains(name)) {
        plan.length = share.unwrap_or(Length::Inputs(inputs / divisor));
        let tally = supervisor::run(&plan, name).expect("workers run");
        let progress = tally.progress;
        eprintln!("{name}: {} inputs, {} passed, {} findings", progress.inputs, progress.passed, tally.findings.len());
        tally.findings.iter().for_each(|finding| eprintln!("{}", report::told(finding, usize::MAX)));
        tallies.push(tally);
    }
    if let Some(path) = set::<PathBuf>("CONCLAVE_REPORT") {
        std::fs::write(path, report::markdown(plan.seed, &tallies)).expect("a report");
    }
    for tally in tallies {
        assert!(tally.findings.is_empty(), "{} inputs of {} do harm", tally.findings.len(), tally.target);
        assert!(tally.progress.passed > 0, "no input of {} passes: nothing is tried", tally.target);
    }
}

/// Tests the fuzzer itself: it must detect panics, stack overflows, memory exhaustion and hangs.
#[test]
fn each_kind_of_worker_crash_is_reported_with_its_input() {
    let folder = tempfile::tempdir().expect("a folder");
    let plan = Plan {
        program: PathBuf::from(env!("CARGO_BIN_EXE_conclave-fuzz")),
        folder: folder.path().to_owned(),
        seed: 1,
        length: Length::Time(Duration::from_secs(20)),
        patience: Duration::from_secs(2),
    };
    let mut seen = [("panic", "a planted panic"), ("stack", "overflow"), ("memory", "alloc"), ("hang", "come back")]
        .map(|(input, what)| (input, what, false));
    // The fake target can fail in four ways, and the random seed decides which failure a run finds first. Try up to 100
    // seeds, until each of the four failures has been found.
    for first in 0..100 {
        let tally = supervisor::run(&Plan { seed: 1_000 * first, ..plan.clone() }, "planted").expect("workers run");
        for finding in tally.findings {
            let input = finding.input.expect("it died of an input");
            let case = seen.iter_mut().find(|(name, ..)| input.first() == name.as_bytes()).expect("a planted input");
            assert!(finding.what.contains(case.1), "{}: {}", case.0, finding.what);
            case.2 = true;
        }
        if seen.iter().all(|(.., seen)| *seen) {
            return;
        }
    }
    panic!("not all were seen: {seen:?}");
}
