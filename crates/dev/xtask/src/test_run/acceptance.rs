//! Runs acceptance kits: external test programs that check Conclave's guarantees.
//!
//! Each kit is a folder with a `run.py` whose last output line is `N passed, N failed`, followed by `, N skipped` if
//! any test was skipped.

use std::path::Path;
use std::process::Command;

/// Environment variable with the folder of the acceptance test programs (kits). If it is unset, none of them runs.
pub const VARIABLE: &str = "CONCLAVE_ACCEPTANCE";

/// Names of the acceptance test programs that start their own clusters. The program `mcp` is not listed: it needs a
/// running cluster, so the suite `mesh_team` runs it.
pub const KITS: [&str; 1] = ["released"];

/// Returns the name and command of each acceptance test program in `folder`.
pub fn commands(folder: &Path, product: &Path, source: &Path) -> Vec<(&'static str, Command)> {
    let command = |kit: &'static str| {
        let mut command = Command::new("python3");
        command.arg(folder.join(kit).join("run.py")).arg("--binary").arg(product).arg("--source").arg(source);
        (kit, command)
    };
    KITS.into_iter().map(command).collect()
}
