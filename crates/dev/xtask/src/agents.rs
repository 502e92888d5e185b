//! Runs real editors as teams, and the MCP conformance suite. `tests/agents/run.py` does the work.

use std::process::{Command, ExitCode};

use anyhow::Result;

use crate::packages::AGENTS;
use crate::quick_build::QuickBuild;

pub fn run(build: &QuickBuild, parts: &[String]) -> Result<ExitCode> {
    let packages = AGENTS.installed(build.cargo.root(), &build.cargo.tools())?;
    let mut command = Command::new("python3");
    command.args(["-B", "tests/agents/run.py"]).arg(build.build_conclave()?).arg(packages).args(parts);
    command.current_dir(build.cargo.root());
    crate::replace_process(command)
}
