//! Installs the Python and TypeScript libraries as a user would, and runs programs that use them.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use serde_json::Value;

/// Environment variable that names the folder in which nats-py and the Python library's dependencies are installed.
const PYTHON_PACKAGES: &str = "CONCLAVE_PYTHON_LIBRARY";

/// Returns a function that gives the command line of a program in `bench/compare/python`.
pub fn install_python(folder: &Path) -> Result<impl Fn(&str) -> Vec<String>> {
    let packages = std::env::var(PYTHON_PACKAGES).context("start this with `cargo xtask bench`")?;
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

/// Returns the command line of a program in `bench/compare/bullmq` that uses the library.
pub fn install_typescript(folder: &Path, program: &str) -> Result<Vec<String>> {
    let installer = checkout::root().join("clients/typescript/test/install.mjs");
    let status = Command::new("node").arg(installer).arg(folder).status()?;
    ensure!(status.success(), "the TypeScript library cannot be installed: {status}");
    node_command(program, &folder.join("app"))
}

/// Copies the program to its packages, because Node looks for them beside it.
pub fn node_command(program: &str, packages: &Path) -> Result<Vec<String>> {
    std::fs::copy(checkout::root().join("bench/compare/bullmq").join(program), packages.join(program))?;
    Ok(vec!["node".to_owned(), packages.join(program).display().to_string()])
}

/// Returns the JSON that the program prints.
pub async fn run_program(program: &[String], arguments: &[String], token: &str) -> Result<Value> {
    let (binary, first_arguments) = program.split_first().context("an empty command")?;
    let mut command = tokio::process::Command::new(binary);
    command.args(first_arguments).args(arguments);
    let output = command.env("CONCLAVE_TOKEN", token).stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(output.status.success(), "{program:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout)?)
}
