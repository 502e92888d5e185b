//! An earlier build of ours in the place of the peers: shows what a change has cost, by turns that are close in time.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_bench::report::Target;

/// Names the binary of the earlier build.
const VARIABLE: &str = "CONCLAVE_BENCH_BEFORE";

pub const NAME: &str = "conclave before";
/// Gates for the ratio of ours to the earlier build: at most 5% slower.
pub const RATE: Target = Target::AtLeast(0.95);
pub const LATENCY: Target = Target::AtMost(1.05);

/// Whether ours is held against an earlier build instead of other systems.
pub fn is_asked() -> bool {
    std::env::var_os(VARIABLE).is_some()
}

pub fn binary() -> Result<PathBuf> {
    let binary = PathBuf::from(std::env::var_os(VARIABLE).with_context(|| format!("{VARIABLE} is not set"))?);
    ensure!(binary.is_file(), "{VARIABLE} is `{}`, which is no file; name a binary `conclave`", binary.display());
    Ok(binary)
}

/// Returns the version and the commit of the earlier build.
pub fn version() -> Option<String> {
    let output = Command::new(binary().ok()?).arg("version").output().ok()?;
    let printed = String::from_utf8(output.stdout).ok()?;
    Some(printed.trim_start_matches("conclave ").lines().take(2).collect::<Vec<_>>().join(", "))
}
