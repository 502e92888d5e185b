//! Builds the wheel of the Python library, and runs its tests, the suites of LangGraph and fsspec, and the scenarios.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::site::{Need, enclosed};
use conclave_tests::worker::Worker;
use futures::future::try_join;

use super::{Player, Stage, Stages, scenarios};

/// Environment variable that names the folder in which the library's pinned packages are installed.
pub(super) const PACKAGES: &str = "CONCLAVE_PYTHON_LIBRARY";
const WITHIN: Duration = Duration::from_secs(10 * 60);
/// Runs a command with only the variables that it needs, so that LangGraph finds no keys of the developer.
const WITH_CLEAN_ENVIRONMENT: &str = r#"exec env -i PYTHONPATH="$PWD/site:$PWD/lowest" PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 \
    TMPDIR="$PWD" CONCLAVE_ADDRESS="$CONCLAVE_ADDRESS" CONCLAVE_TOKEN="$CONCLAVE_TOKEN" CONCLAVE_BIN="$CONCLAVE_BIN" \
    CONCLAVE_API_KEY="$CONCLAVE_API_KEY" NGINX_HTTP="$NGINX_HTTP" NGINX_GRPC="$NGINX_GRPC" "$@""#;

#[test]
fn python_library_passes_the_scenarios_its_checks_and_the_examples_of_the_docs() {
    match std::env::var(PACKAGES).context("the packages are not installed (cargo xtask test does)") {
        Ok(packages) => {
            enclosed(&[Need::Isolation], WITHIN, || Box::pin(run(format!("{packages}/venv/bin/python3"), None)))
        }
        Err(lack) => report_skipped(&test_name(), &lack),
    }
}

#[test]
fn python_library_passes_with_the_lowest_versions_of_its_dependencies() -> Result<()> {
    let packages = std::env::var(PACKAGES)?;
    let python = format!("{packages}/venv/bin/python3");
    let lowest = format!("{packages}/lowest");
    let script = conclave_tests::checkout::root().join("clients/python/tests/lowest.py");
    ensure!(std::process::Command::new(&python).arg(script).arg(&lowest).status()?.success());
    enclosed(&[Need::Isolation], WITHIN, || Box::pin(run(python.clone(), Some(lowest.clone()))));
    Ok(())
}

/// The packages in the folder `lowest` take precedence over the pinned ones.
async fn run(python: String, lowest: Option<String>) -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let folder = temporary.path();
    if let Some(lowest) = lowest {
        std::os::unix::fs::symlink(lowest, folder.join("lowest"))?;
    }
    let target = folder.display().to_string();
    let install = ["clients/python/tests/install.sh", python.as_str(), target.as_str()];
    let stages = Box::pin(Stages::start("sh", &install)).await?;
    let player = |name: &'static str, arguments: &[&str]| Player {
        name,
        folder: folder.to_owned(),
        is_proxied: false,
        command: command(&python, arguments).into_iter().map(str::to_owned).collect(),
    };

    let asynchronous = player("python", &["tests/player.py"]);
    let blocking = player("python-blocking", &["tests/player.py", "--blocking"]);
    let played = async {
        let stage = &stages.scenarios;
        let long_job = Box::pin(scenarios::job_outlasts_ten_leases(stage, &blocking));
        try_join(long_job, Box::pin(scenarios::sigterm_finishes_or_hands_over_each_job(stage, &blocking))).await?;
        Box::pin(scenarios::all(stage, &asynchronous)).await?;
        Box::pin(large_graph_resumes_after_kills(stage, folder, &python)).await.context("a 5 MB checkpoint")
    };
    try_join(Box::pin(run_pytest(&stages.checks, folder, &python)), played).await.map(drop)
}

async fn run_pytest(stage: &Stage, folder: &Path, python: &str) -> Result<String> {
    // Forking a room needs a worker.
    let _worker = Worker::start_and_wait(&*stage.cluster.lock().await, &[]).await?;
    let arguments = ["-m", "pytest", "--quiet", "--tb=short", "tests"];
    stage.run(folder, &command(python, &arguments)).await
}

async fn large_graph_resumes_after_kills(stage: &Stage, folder: &Path, python: &str) -> Result<()> {
    let mut first = stage.start_program(folder, &command(python, &["tests/large_graph.py", "start", "graph"]))?;
    ensure!(first.line().await? == "produced");
    ensure!(first.line().await? == "intact");
    drop(first);
    let mut cluster = stage.cluster.lock().await;
    let leader = cluster.leader_of("graph").await?;
    cluster.kill_host(leader)?;

    let resumed = stage.run(folder, &command(python, &["tests/large_graph.py", "resume", "graph"])).await?;
    ensure!(resumed.trim() == "intact", "only the second step should run again, but the graph printed {resumed}");
    Ok(())
}

fn command<'a>(python: &'a str, arguments: &[&'a str]) -> Vec<&'a str> {
    ["sh", "-c", WITH_CLEAN_ENVIRONMENT, "sh", python].into_iter().chain(arguments.iter().copied()).collect()
}
