//! `cargo xtask sim`: builds the simulation and runs seeds.

use std::process::{Command, ExitCode};

use anyhow::{Context, Result};

use crate::cargo::{Artifacts, Cargo};
use crate::long_run::{REPORTS, commit, printed};
use crate::quick_build::{QuickBuild, SIMULATION_FLAGS};

/// File name of the report on a run over many seeds, in the reports folder.
const REPORT: &str = "simulation.md";
/// Environment variable that passes the date and commit to the simulation, for its report.
const LABEL: &str = "CONCLAVE_SIMULATION_LABEL";
/// Selects the profile `sweep` of `.cargo/config.toml` instead of the quick build.
const OPTIMISED: &str = "--optimised";

/// Builds and runs the simulation. By default, simulates many seeds and writes the report. `--seed` simulates a single
/// seed, `--mutations` injects bugs, `--expiries` forces lease expiries, `--grow` adds and removes hosts, and
/// `--copies` starts copied disks. The other arguments go to the simulation, whose usage text explains them.
pub fn run(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    let asks = |flag: &str| arguments.iter().any(|argument| argument == flag);
    let artifacts = match asks(OPTIMISED) {
        true => build_optimised(&build.cargo)?,
        false => build.build_for_tests(&["--bin=conclave-sweep", "--bin=conclave-simulation"])?,
    };
    let date = printed(Command::new("date").args(["-u", "+%Y-%m-%d"]))?;
    let mut command = Command::new(artifacts.binary("conclave-sweep")?);
    command.args(arguments.iter().filter(|argument| *argument != OPTIMISED));
    command.env(LABEL, format!("{date}, {}", commit(build.cargo.root())?));
    if ![
        "--mutations",
        "--seed",
        "--expiries",
        "--grow",
        "--copies",
        "--full-disk",
        "--slow",
        "--disks",
        "--repair",
        "--twice",
        "--protocol",
    ]
    .into_iter()
    .any(asks)
    {
        command.arg("--ledger").arg(build.cargo.root().join(REPORTS).join(REPORT));
    }
    let status = command.status().context("cannot start the sweep")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn build_optimised(cargo: &Cargo) -> Result<Artifacts> {
    let mut command = cargo.command("build");
    command.args(["--profile=sweep", "--locked", "--package=conclave-simulation", "--features=conclave-faults/inject"]);
    command.env("CARGO_ENCODED_RUSTFLAGS", SIMULATION_FLAGS.join("\x1f"));
    cargo.artifacts(command, "the simulation")
}
