//! Runs scripts with the SDKs that `tests/meshagent` pins.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Output, Stdio};

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use tokio::process::Command;

use super::fixture::{Fixture, ROOM};

#[derive(Debug, Clone, Copy)]
pub enum Sdk {
    NewestPython,
    OldestPython,
    TypeScript,
}

/// Returns the folder in which `cargo xtask test` has installed the SDKs.
pub fn folder() -> Result<PathBuf> {
    let folder = std::env::var_os("CONCLAVE_MESHAGENT").map(PathBuf::from);
    folder.context("MeshAgent's SDKs are not installed (cargo xtask test does, where there are micromamba and npm)")
}

/// Returns the variable with which Python compiles each module only once, and writes nothing into the checkout.
pub fn bytecode_cache() -> Result<(&'static str, PathBuf)> {
    Ok(("PYTHONPYCACHEPREFIX", folder()?.join("bytecode")))
}

/// Checks that a kit's `output` reports no failure and at least `scenarios` passes, and prints the result.
pub fn check_summary(script: &str, output: &str, scenarios: usize) -> Result<()> {
    let summary = output.lines().last().unwrap_or_default();
    let passed = summary.strip_suffix(" passed, 0 failed").and_then(|count| count.parse().ok());
    ensure!(passed >= Some(scenarios), "{script} must pass {scenarios} scenarios and fail none:\n{output}");
    // Writing directly bypasses the capture of a passing test's output.
    Ok(writeln!(std::io::stderr(), "acceptance kit {script}: {summary}")?)
}

impl Sdk {
    /// Returns the command for a script, whose path starts at `tests`. The script gets MeshAgent's variables for the
    /// fixture's room and nothing of the user's environment. It can import the acceptance kit.
    pub fn command(self, fixture: &Fixture, script: &str) -> Result<Command> {
        let folder = folder()?;
        let tests = checkout::root().join("tests");
        let url = format!("{}/meshagent", fixture.cluster.address());
        let mut command = Command::new(match self {
            Sdk::NewestPython => folder.join("newest/bin/python3"),
            Sdk::OldestPython => folder.join("oldest/bin/python3"),
            Sdk::TypeScript => "node".into(),
        });
        command.arg(tests.join(script)).stdin(Stdio::null()).kill_on_drop(true);
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("HOME", fixture.cluster.folder()).env("NODE_PATH", folder.join("node_modules"));
        command.envs([bytecode_cache()?]).env("PYTHONPATH", tests.join("acceptance/meshagent"));
        command.env("MESHAGENT_ROOM_URL", url.replacen("http", "ws", 1)).env("MESHAGENT_API_URL", url);
        command.env("MESHAGENT_ROOM", ROOM).env("MESHAGENT_API_KEY", &fixture.key);
        Ok(command)
    }

    /// Runs a script that must succeed, and returns its standard output.
    pub async fn run(self, fixture: &Fixture, script: &str, arguments: &[&str]) -> Result<String> {
        let Output { status, stdout, stderr } = self.command(fixture, script)?.args(arguments).output().await?;
        let stdout = String::from_utf8(stdout)?;
        ensure!(status.success(), "{script} ended with {status}\n{stdout}{}", String::from_utf8_lossy(&stderr));
        Ok(stdout)
    }
}
