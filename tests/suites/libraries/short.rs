//! The test of the libraries that the gate runs.

use anyhow::{Context, Result};

use super::both::Libraries;
use super::{Player, Stage, scenarios};

#[tokio::test]
async fn each_library_is_packaged_and_works_on_the_jobs_that_the_other_sends() -> Result<()> {
    let stage = Box::pin(Stage::start(1, 1)).await?;
    let Some(libraries) = Libraries::install(&stage).await? else { return Ok(()) };

    let player = |name, command: &[&str]| Player {
        name,
        folder: libraries.app(),
        is_proxied: false,
        command: command.iter().map(|word| (*word).to_owned()).collect(),
    };
    let in_python = player("python", &["env", "PYTHONPATH=site", &libraries.python, "tests/player.py"]);
    let in_typescript = player("typescript", &["node", "player.mjs"]);
    for (sender, worker) in [(&in_python, &in_typescript), (&in_typescript, &in_python)] {
        Box::pin(scenarios::each_job_has_one_effect(&stage, sender, worker)).await.context(worker.name)?;
    }
    Ok(())
}
