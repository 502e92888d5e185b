//! `cargo xtask sim`: builds the simulation and runs seeds.

use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};

use crate::cargo::Cargo;
use crate::long_run::{REPORTS, commit, printed};

/// Name of the report of a sweep, in the folder of reports.
const REPORT: &str = "simulation.md";
/// Environment variable with the date and commit for the sweep's report.
const LABEL: &str = "CONCLAVE_SIMULATION_LABEL";

/// Runs one seed (`--seed`), injected bugs (`--mutations`), lease expiries (`--expiries`), or by default a sweep that
/// is written to the report. The arguments are passed to the simulation, whose usage text explains them.
pub fn run(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    let built = cargo.simulation("build").status().context("cannot run cargo")?;
    if !built.success() {
        bail!("the simulation does not build");
    }
    let asks = |flag: &str| arguments.iter().any(|argument| argument == flag);
    let date = printed(Command::new("date").args(["-u", "+%Y-%m-%d"]))?;
    let mut command = Command::new(cargo.simulation_binary("conclave-sweep"));
    command.args(arguments).env(LABEL, format!("{date}, {}", commit(cargo.root())?));
    if !["--mutations", "--seed", "--expiries"].into_iter().any(asks) {
        command.arg("--ledger").arg(cargo.root().join(REPORTS).join(REPORT));
    }
    let status = command.status().context("cannot start the sweep")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
