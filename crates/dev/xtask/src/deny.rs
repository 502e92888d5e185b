//! Runs cargo-deny, which checks third-party crates against the rules in `deny.toml`.
//!
//! The check for known vulnerabilities is a task of its own, because it needs the internet and its result changes while
//! the code stays the same.

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::bounded;
use crate::cargo::Cargo;
use crate::programs::CARGO_DENY;

/// Time limit for one run of cargo-deny, which may first download every crate in the lock file.
const LIMIT: Duration = Duration::from_secs(5 * 60);

/// Checks bans, licences and sources. Returns true if no rule is broken.
pub fn rules_hold(cargo: &Cargo) -> Result<bool> {
    succeeds(cargo, &CARGO_DENY.installed_or_built(cargo)?, &["check", "bans", "licenses", "sources"])
}

/// `cargo xtask advisories`: downloads the advisory database, and fails if it lists a crate that the workspace uses.
pub fn advisories(cargo: &Cargo) -> Result<ExitCode> {
    let program = CARGO_DENY.installed_or_built(cargo)?;
    ensure!(
        succeeds(cargo, &program, &["fetch", "db"])?,
        "cannot download the RustSec advisory database, so no crate was checked; \
         run `cargo xtask advisories` on a machine with internet access"
    );
    let passed = succeeds(cargo, &program, &["check", "--disable-fetch", "advisories"])?;
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn succeeds(cargo: &Cargo, program: &Path, arguments: &[&str]) -> Result<bool> {
    let mut command = Command::new(program);
    command.args(["--workspace", "--locked"]).args(arguments).current_dir(cargo.root());
    Ok(bounded::run(command, LIMIT, |line| println!("{line}"))?.is_success())
}
