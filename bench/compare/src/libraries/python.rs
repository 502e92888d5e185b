//! Installs the Python library from its wheel, beside nats-py.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;

use super::{Pair, Rival};

/// Environment variable that names the folder in which nats-py and the library's dependencies are installed.
const PACKAGES: &str = "CONCLAVE_PYTHON_LIBRARY";

pub fn pair(folder: &Path) -> Result<Pair> {
    let command = install(folder)?;
    Ok(Pair { ours: command("ours.py"), theirs: command("theirs.py"), rival: Rival::NatsPy })
}

/// Returns a function that gives the command line of a program in `bench/compare/python`.
pub fn install(folder: &Path) -> Result<impl Fn(&str) -> Vec<String>> {
    let packages = std::env::var(PACKAGES).context("start this with `cargo xtask bench`")?;
    let python = format!("{packages}/venv/bin/python3");
    let root = checkout::root();
    let status =
        Command::new("sh").arg(root.join("clients/python/tests/install.sh")).arg(&python).arg(folder).status()?;
    ensure!(status.success(), "the Python library cannot be installed: {status}");
    Ok(move |program: &str| {
        let program = root.join("bench/compare/python").join(program).display().to_string();
        vec!["env".to_owned(), format!("PYTHONPATH={}/site", folder.display()), python.clone(), program]
    })
}
