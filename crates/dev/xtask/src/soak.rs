//! `cargo xtask soak`: uses every feature at once on the programs that ship. `tests/soak/main.py` does the work.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::long_run::REPORTS;
use crate::packages::PYTHON_LIBRARY;
use crate::{cargo, checkout, release, setup, shipped};

const DEFAULT_MINUTES: u32 = 60;

pub fn run(arguments: &[String]) -> Result<ExitCode> {
    let minutes = parse_minutes(arguments)?;
    let binary = binary()?;
    setup::only(&["curl", "jq", "openssl", "iproute2", "iptables", "e2fsprogs", "faketime", "python3-venv"])?;
    let root = checkout::root()?;
    let packages = PYTHON_LIBRARY.installed(&root, &cargo::tools_folder()?)?;
    let python = packages.join("venv/bin/python3");
    let folder = cargo::tools_folder()?.join("soak-library");
    install_library(&root, &python, &folder)?;

    let mut command = Command::new(python);
    command.args(["-B", "tests/soak/main.py", "--binary"]).arg(&binary).current_dir(root);
    command.args(["--minutes", &minutes.to_string(), "--report", &format!("{REPORTS}/soak.md")]);
    command.env("CONCLAVE_BIN", binary).env(PYTHON_LIBRARY.variable, packages);
    command.env("PYTHONPATH", folder.join("site")).env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1");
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

fn install_library(root: &Path, python: &Path, folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder).with_context(|| format!("cannot remove {}", folder.display()))?;
    }
    fs::create_dir_all(folder)?;
    let mut install = Command::new("sh");
    install.arg(root.join("clients/python/tests/install.sh")).arg(python).arg(folder).stdin(Stdio::null());
    ensure!(install.status().context("cannot run sh")?.success(), "the Python library does not build");
    Ok(())
}
