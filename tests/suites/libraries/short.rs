//! The test of the libraries that the gate runs.

use anyhow::{Context, Result};
use conclave_tests::checkout;
use conclave_tests::node::{report_skipped, test_name};

use super::{Player, Stage, python, scenarios, typescript};

#[tokio::test]
async fn each_library_is_packaged_and_works_on_the_jobs_that_the_other_sends() -> Result<()> {
    let packages = std::env::var(typescript::PACKAGES).and(std::env::var(python::PACKAGES));
    let python = match packages.context("the packages are not installed (cargo xtask test does)") {
        Ok(packages) => format!("{packages}/venv/bin/python3"),
        Err(lack) => {
            report_skipped(&test_name(), &lack);
            return Ok(());
        }
    };
    let stage = Box::pin(Stage::start(1)).await?;
    let temporary = tempfile::tempdir()?;
    let (root, folder) = (checkout::root(), temporary.path().display().to_string());
    let app = format!("{folder}/app");
    stage.run(&root, &["node", "clients/typescript/test/install.mjs", &folder]).await?;
    stage.run(&root, &["sh", "clients/python/tests/install.sh", &python, &app]).await?;

    let player = |name, command: &[&str]| Player {
        name,
        folder: app.clone().into(),
        is_proxied: false,
        command: command.iter().map(|word| (*word).to_owned()).collect(),
    };
    let in_python = player("python", &["env", "PYTHONPATH=site", &python, "tests/player.py"]);
    let in_typescript = player("typescript", &["node", "player.mjs"]);
    for (sender, worker) in [(&in_python, &in_typescript), (&in_typescript, &in_python)] {
        Box::pin(scenarios::each_job_has_one_effect(&stage, sender, worker)).await.context(worker.name)?;
    }
    Ok(())
}
