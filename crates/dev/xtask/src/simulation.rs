//! `cargo xtask sim`: builds the simulation and runs seeds.

use std::process::{Command, ExitCode};

use anyhow::{Context, Result};

use crate::long_run::{REPORTS, commit, printed};
use crate::quick_build::QuickBuild;

/// File name of the report on a run over many seeds, in the reports folder.
const REPORT: &str = "simulation.md";
/// Environment variable that passes the date and commit to the simulation, for its report.
const LABEL: &str = "CONCLAVE_SIMULATION_LABEL";

/// Builds and runs the simulation. By default, simulates many seeds and writes the report. `--seed` simulates a single
/// seed, `--mutations` injects bugs, `--expiries` forces lease expiries, `--grow` adds and removes hosts, and
/// `--copies` starts copied disks. All arguments are passed to the simulation binary, whose usage text explains them.
pub fn run(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let artifacts = build.build_for_tests(&["--bin=conclave-sweep", "--bin=conclave-simulation"])?;
    let asks = |flag: &str| arguments.iter().any(|argument| argument == flag);
    let date = printed(Command::new("date").args(["-u", "+%Y-%m-%d"]))?;
    let mut command = Command::new(artifacts.binary("conclave-sweep")?);
    command.args(arguments).env(LABEL, format!("{date}, {}", commit(build.cargo.root())?));
    if !["--mutations", "--seed", "--expiries", "--grow", "--copies", "--slow", "--twice", "--protocol"]
        .into_iter()
        .any(asks)
    {
        command.arg("--ledger").arg(build.cargo.root().join(REPORTS).join(REPORT));
    }
    let status = command.status().context("cannot start the sweep")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
