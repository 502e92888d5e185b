//! `cargo xtask soak`: uses every feature at once on the programs that ship. `tests/soak/main.py` does the work.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail};

use crate::long_run::REPORTS;
use crate::packages::PYTHON_LIBRARY;
use crate::programs::{SEAWEEDFS_VARIABLE, seaweedfs};
use crate::{cargo, checkout, release, setup, shipped};

const DEFAULT_MINUTES: u32 = 60;

pub fn run(arguments: &[String]) -> Result<ExitCode> {
    let minutes = parse_minutes(arguments)?;
    let binary = binary()?;
    setup::only(&["iproute2", "iptables", "e2fsprogs", "python3-venv", "docker.io", "busybox-static"])?;
    let (root, tools) = (checkout::root()?, cargo::tools_folder()?);
    let packages = PYTHON_LIBRARY.installed(&root, &tools)?;

    let mut command = Command::new(packages.join("venv/bin/python3"));
    command.args(["-B", "tests/soak/main.py", "--binary"]).arg(&binary).current_dir(root);
    command.args(["--minutes", &minutes.to_string(), "--report", &format!("{REPORTS}/soak.md")]);
    command.env("CONCLAVE_BIN", binary).env(PYTHON_LIBRARY.variable, packages);
    command.env(SEAWEEDFS_VARIABLE, seaweedfs(&tools)?);
    crate::replace_process(command)
}

fn parse_minutes(arguments: &[String]) -> Result<u32> {
    match arguments {
        [] => Ok(DEFAULT_MINUTES),
        [flag, minutes] if flag == "--minutes" => minutes.parse().context("--minutes needs a whole number"),
        _ => bail!("usage: cargo xtask soak [--minutes N]"),
    }
}

fn binary() -> Result<PathBuf> {
    if let Some(named) = shipped::named("CONCLAVE_BIN")? {
        return Ok(named);
    }
    let programs = release::last_programs()?.context("run `cargo xtask release image` first, or set CONCLAVE_BIN")?;
    if release::current_programs()?.is_none() {
        eprintln!("note: the programs in {} were not compiled from the present sources", programs.display());
    }
    Ok(programs.join("conclave"))
}
