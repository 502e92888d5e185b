//! Runs the acceptance kit `meshagent-cli`, and scenarios for the newest command line.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::{Cluster, STABLE_LEADERS};
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::site::{Need, enclosed};
use conclave_tests::worker::Worker;
use conclave_workload::patience::eventually;
use tokio::process::Command;

use super::fixture::{Fixture, ROOM};
use super::sdk;

/// Number of scenarios: all 45 of the kit, and those that `command_line.py` adds.
const SCENARIOS: usize = 60;
/// The port at which the kit plays the model providers. It is free, because the test has its own network.
const MODEL_PORT: &str = "8099";
const SMTP: &str = "127.0.0.1:2525";
const WITHIN: Duration = Duration::from_secs(400);

#[test]
fn kit_passes_and_the_newest_command_line_works() {
    match sdk::folder() {
        Ok(_) => enclosed(&[Need::Engine], WITHIN, run_both),
        Err(lack) => report_skipped(&test_name(), &lack),
    }
}

async fn run_both() -> Result<()> {
    let (mut fixture, _worker) = Box::pin(start()).await?;
    let _tables = conclave_tests::table_server::TableServer::start(&fixture.cluster, &[]).await?;
    let options = ["--image", "localhost/busybox:1", "--smtp", SMTP, "--model-port", MODEL_PORT];
    let (kit, newest) = tokio::join!(
        run(&fixture, "cli", "meshagent/command_line.py", &options, SCENARIOS),
        run(&fixture, "newest-cli", "meshagent/newest_command_line.py", &options[..2], 4),
    );
    let mut failures = [fixture.cluster.ended()?, fixture.cluster.panics()].concat();
    failures.extend([kit, newest].into_iter().filter_map(Result::err).map(|error| format!("{error:#}")));
    ensure!(failures.is_empty(), "{}\n{}", failures.join("\n"), fixture.cluster.last_lines(10));
    Ok(())
}

async fn start() -> Result<(Fixture, Worker)> {
    let anthropic = format!("http://127.0.0.1:{MODEL_PORT}");
    let openai = format!("{anthropic}/v1");
    let environment = [
        STABLE_LEADERS,
        ("CONCLAVE_GATEWAY_ROUTE_DOMAINS", "*.acceptance.test"),
        ("CONCLAVE_GATEWAY_MAIL_DOMAINS", "acceptance.test"),
        ("CONCLAVE_GATEWAY_SMTP_LISTEN", SMTP),
        ("CONCLAVE_GATEWAY_OPENAI_URL", openai.as_str()),
        ("CONCLAVE_GATEWAY_OPENAI_KEY", "dummy"),
        ("CONCLAVE_GATEWAY_ANTHROPIC_URL", anthropic.as_str()),
        ("CONCLAVE_GATEWAY_ANTHROPIC_KEY", "dummy"),
    ];
    let mut cluster = Cluster::start_with(1, 1, &environment).await?;
    let address = cluster.address();
    let engine = std::env::var("DOCKER_HOST")?;
    let shared = [
        ("DOCKER_HOST", engine.as_str()),
        ("CONCLAVE_CONTAINERS_BACKEND", "docker"),
        ("CONCLAVE_CONTAINERS_GATEWAY_URL", address.as_str()),
        ("CONCLAVE_CONTAINERS_FOLDER", "/var/lib/conclave-containers"),
        ("CONCLAVE_GATEWAY_OUTGOING_ALLOW", "loopback"),
    ];
    shared.iter().for_each(|(name, value)| cluster.set_gateway_environment(name, Some(value)));
    cluster.restart_gateway()?;
    let worker = Worker::start_and_wait(&cluster, &shared).await?;
    let client = cluster.client_with_room("native", ROOM).await?;
    cluster.wait_for_latest_feature_level().await?;
    let mut fixture = Fixture { cluster, client, key: String::new() };
    let command = ["keys", "create", "--format", "meshagent", "--operator"];
    fixture.key = eventually("a key", || async { fixture.manage(&command) }).await?;
    Ok((fixture, worker))
}

/// Runs a script of `tests` in the virtual environment `packages`.
async fn run(fixture: &Fixture, packages: &str, script: &str, options: &[&str], scenarios: usize) -> Result<()> {
    let tests = checkout::root().join("tests");
    let url = format!("{}/meshagent", fixture.cluster.address());
    let mut command = Command::new(sdk::folder()?.join(packages).join("bin/python3"));
    command.arg(tests.join(script)).args(options);
    command.args(["--url", &url, "--api-key", &fixture.key, "--timeout", "120"]);
    command.env_clear().envs([sdk::bytecode_cache()?]).env("PYTHONPATH", tests.join("acceptance/meshagent-cli"));
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await.context("cannot start Python")?;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{script} ended with {}\n{stdout}{stderr}", output.status);
    sdk::check_summary(script, &stdout, scenarios)
}
