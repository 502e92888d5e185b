//! Compares Conclave with an earlier build of itself, to show how a code change affects performance. The two builds run
//! alternately.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_bench::report::Target;

/// Environment variable with the path of the earlier build's binary.
const VARIABLE: &str = "CONCLAVE_BENCH_BEFORE";

pub const NAME: &str = "conclave before";
/// Targets for this build's rate (`RATE`) and latency (`LATENCY`), as ratios to the earlier build. Both targets allow
/// this build to be 5% slower.
pub const RATE: Target = Target::AtLeast(0.95);
pub const LATENCY: Target = Target::AtMost(1.05);

/// True if Conclave is compared with an earlier build instead of with other systems.
pub fn is_comparing_with_earlier_build() -> bool {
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
