//! Runs the linter and the type checker on every Python file in `tests/mesh`.

use anyhow::{Result, ensure};
use conclave_tests::node::report_skipped;

use crate::ALONE;
use crate::packages::{describe, find_python, isolated_command, sources};

#[tokio::test]
async fn python_sources_pass_ruff_and_mypy() -> Result<()> {
    let python = match find_python() {
        Ok(python) => python,
        Err(lack) => {
            report_skipped("python_sources_pass_ruff_and_mypy", &lack);
            return Ok(());
        }
    };
    let _alone = ALONE.lock().await;
    let checkers: [&[&str]; 2] = [&["ruff", "check", "--no-cache"], &["mypy", "--cache-dir=/dev/null"]];
    for checker in checkers {
        let output = isolated_command(&python).arg("-m").args(checker).arg(".").current_dir(sources()).output().await?;
        ensure!(output.status.success(), "{} ended with {}", checker[0], describe(&output));
    }
    Ok(())
}
