//! Runs Conclave beside other makers' programs; see `tests/counterparts/README.md`.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::site::{Need, enclosed};
use tokio::process::Command;

const WITHIN: Duration = Duration::from_secs(1_200);
const BESIDE_PODMAN: &str = "TEST_ENGINE=podman tests/containers/engine.sh";

#[test]
fn keycloak_signs_people_in_with_the_recipe() {
    run(installed("CONCLAVE_KEYCLOAK"), "node tests/counterparts/keycloak.mjs");
}

#[test]
fn traefik_passes_every_protocol_and_keeps_sessions_with_the_recipe() {
    run(installed("CONCLAVE_TRAEFIK"), "node tests/counterparts/traefik.mjs");
}

#[test]
fn postfix_passes_mail_in_both_directions_with_the_recipe() {
    run(installed("CONCLAVE_POSTFIX"), "node tests/counterparts/postfix.mjs");
}

#[test]
fn podman_runs_a_container_with_the_recipe() {
    run(installed("CONCLAVE_PODMAN"), &format!("{BESIDE_PODMAN} node tests/counterparts/podman.mjs"));
}

#[test]
fn podman_passes_the_tests_of_the_commands_for_containers() {
    run(installed("CONCLAVE_PODMAN"), &format!("{BESIDE_PODMAN} python3 -B tests/containers/test_commands.py"));
}

#[test]
fn podman_passes_the_tests_of_unattended_containers() {
    run(installed("CONCLAVE_PODMAN"), &format!("{BESIDE_PODMAN} python3 -B tests/containers/test_unattended.py"));
}

#[test]
fn webkit_runs_the_console_and_the_library() {
    let driver = fs::metadata("/usr/bin/WebKitWebDriver").map(drop).context("webkit2gtk-driver is not installed");
    run(driver, "node tests/counterparts/webkit.mjs");
}

fn installed(variable: &str) -> Result<()> {
    std::env::var(variable).map(drop).with_context(|| format!("{variable} is not set; `cargo xtask test` sets it"))
}

/// Runs a line of `env` in the checkout, unless `program` says what is missing.
fn run(program: Result<()>, line: &str) {
    if let Err(missing) = program {
        return report_skipped(&test_name(), &missing);
    }
    enclosed(&[Need::Isolation], WITHIN, || async {
        let mut command = Command::new("env");
        command.args(line.split(' ')).current_dir(checkout::root()).env("CONCLAVE_BIN", binary()?);
        // The report goes to standard error, so that it is also seen after a timeout.
        let status = command.stdin(Stdio::null()).stdout(std::io::stderr()).kill_on_drop(true).status().await?;
        ensure!(status.success(), "`{line}` ended with {status}");
        Ok(())
    });
}
