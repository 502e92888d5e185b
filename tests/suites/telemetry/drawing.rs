//! Checks the script in `tests/dashboards` that renders the dashboards as pictures, and checks those pictures.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_tests::node::report_skipped;
use serde_json::Value;

use crate::root;

#[test]
fn drawing_script_passes_ruff_and_mypy() -> Result<()> {
    // Use the Python environment of `tests/mesh`, whose pinned packages include ruff and mypy.
    let packages = std::env::var_os("CONCLAVE_MCP").map_or_else(|| root().join("tests/mesh"), PathBuf::from);
    let python = packages.join("venv/bin/python3");
    if !python.is_file() {
        let lack = anyhow!("ruff and mypy are not installed (cargo xtask test does, where there are python3 and npm)");
        report_skipped("drawing_script_passes_ruff_and_mypy", &lack);
        return Ok(());
    }
    let checkers: [&[&str]; 2] = [&["ruff", "check", "--no-cache"], &["mypy", "--cache-dir=/dev/null"]];
    for checker in checkers {
        let mut command = Command::new(&python);
        let output = command.arg("-m").args(checker).arg(".").current_dir(root().join("tests/dashboards")).output()?;
        let printed = [output.stdout, output.stderr].concat();
        ensure!(output.status.success(), "{}: {}", checker[0], String::from_utf8_lossy(&printed));
    }
    Ok(())
}

#[test]
fn picture_of_each_dashboard_shows_all_its_panels() -> Result<()> {
    for file in fs::read_dir(root().join("deploy/dashboards"))? {
        let file = file?.path();
        let name = file.file_stem().context("a name")?.display();
        let picture = fs::read_to_string(root().join(format!("docs/dashboard-{name}.svg")))?;
        let dashboard: Value = serde_json::from_slice(&fs::read(&file)?)?;
        for panel in dashboard["panels"].as_array().context("panels")? {
            let title = panel["title"].as_str().context("a title")?;
            ensure!(picture.contains(&format!(">{title}<")), "{name} lacks {title}: run cargo xtask dashboards");
        }
    }
    Ok(())
}
