//! Injects all kinds of faults at random into a loaded cluster of real processes. No acknowledged write may be lost,
//! duplicated or reordered, and no unwritten value may appear.
//!
//! `cargo xtask long torture --minutes N` runs the test for N minutes.

use std::path::PathBuf;
use std::time::Duration;

use conclave_tests::evidence::size;
use conclave_tests::scale::small_or_full;
use conclave_tests::site::{Layout, can_enclose, enclosed};
use conclave_tests::torture::{self, Options};
use conclave_workload::dice::choose_and_print_seed;

/// Environment variable with the run's duration in seconds.
const SECONDS: &str = "CONCLAVE_TORTURE_SECONDS";
/// Environment variable that names the file for the summary.
const REPORT: &str = "CONCLAVE_REPORT";
/// Duration of the torture run that injects only process faults. That run needs no privileges, because it has no disk,
/// network or clock faults.
const PROCESSES_ALONE: Duration = Duration::from_secs(20);
/// Extra time for starting the cluster, reading all data back and checking the history.
const EXTRA_TIME: Duration = Duration::from_secs(300);
const HOSTS: usize = 3;
const SHARDS: u16 = 4;

fn options(lasts: Duration, layout: Layout) -> Options {
    let report = std::env::var_os(REPORT).map(PathBuf::from);
    Options { lasts, seed: choose_and_print_seed("torture"), layout, report, histories: std::env::temp_dir() }
}

#[test]
fn random_faults_of_all_kinds_lose_no_acknowledged_write() {
    let seconds = size(SECONDS, small_or_full(20, 80));
    let lasts = Duration::from_secs(seconds);
    let layout = Layout::full(HOSTS, SHARDS);
    if !can_enclose(&layout.needs()) {
        // Process faults need no privileges. The run below then reports the other faults as skipped.
        let options = Options { report: None, ..options(PROCESSES_ALONE, Layout::plain(HOSTS, SHARDS)) };
        enclosed(&[], PROCESSES_ALONE + EXTRA_TIME, || torture::run(options));
    }
    enclosed(&layout.needs(), lasts + EXTRA_TIME, || torture::run(options(lasts, layout)));
}
