//! Builds and type-checks the TypeScript library, and runs its tests in Node and Chromium.

use std::path::Path;

use anyhow::{Context, Result};
use conclave_tests::cluster::CLUSTER_TOKEN;
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::{browser, checkout};
use futures::future::join;

use super::{Player, Stage, Stages, python, scenarios};

/// Environment variable that names the folder in which the library's pinned packages are installed.
pub(super) const PACKAGES: &str = "CONCLAVE_TYPESCRIPT_LIBRARY";

#[tokio::test]
async fn typescript_library_passes_the_scenarios_its_checks_and_the_examples_of_the_docs() -> Result<()> {
    Box::pin(run("pinned")).await
}

#[tokio::test]
async fn typescript_library_passes_with_the_lowest_versions_of_its_dependencies() -> Result<()> {
    Box::pin(run("lowest")).await
}

async fn run(versions: &str) -> Result<()> {
    if let Err(lack) = std::env::var(PACKAGES).context("the packages are not installed (cargo xtask test does)") {
        report_skipped(&test_name(), &lack);
        return Ok(());
    }
    let temporary = tempfile::tempdir()?;
    let install = ["clients/typescript/test/install.mjs", &temporary.path().display().to_string(), versions];
    let stages = Box::pin(Stages::start("node", &install)).await?;
    let folder = temporary.path().join("app");

    let hosts = format!("CONCLAVE_GATEWAY_HOSTS={}", stages.checks.cluster.lock().await.running_host_addresses());
    let secret = format!("CONCLAVE_CLUSTER_TOKEN={CLUSTER_TOKEN}");
    let mut tests: Vec<&str> = vec!["env", &hosts, &secret, "node", "--test", "--test-concurrency=2"];
    tests.extend(["node.test.mjs", "docs.test.mjs", "records.test.mjs", "handlers.test.mjs", "ai.test.mjs"]);
    // Beside the lowest Yjs, the editors would load a second one.
    tests.extend((versions == "pinned").then_some("richtext.test.mjs"));
    match browser::Kit::find() {
        Ok(_) => tests.push("browser.test.mjs"),
        Err(lack) => report_skipped("the TypeScript library in Chromium", &lack),
    }

    let player = Player {
        name: "typescript",
        folder,
        is_proxied: false,
        command: vec!["node".to_owned(), "player.mjs".to_owned()],
    };
    let played = async {
        Box::pin(scenarios::all(&stages.scenarios, &player)).await?;
        values_pass_between_the_languages(&stages.checks, &player.folder).await
    };
    // A failed scenario waits for the checks, whose child processes would outlive a kill.
    let (checked, played) = join(Box::pin(stages.checks.run(&player.folder, &tests)), played).await;
    checked.and(played)
}

async fn values_pass_between_the_languages(stage: &Stage, folder: &Path) -> Result<()> {
    let python = format!("{}/venv/bin/python3", std::env::var(python::PACKAGES)?);
    let install = checkout::root().join("clients/python/tests/install.sh").display().to_string();
    stage.run(folder, &["sh", &install, &python, "."]).await?;
    stage.run(folder, &["env", "PYTHONPATH=site", &python, "tests/exchange.py", "20000"]).await.map(drop)
}
