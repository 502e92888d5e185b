//! Runs the tests in `tests/containers`, which use `conclave room container` and services with an engine.

use std::time::Duration;

use anyhow::ensure;
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::site::{Need, enclosed};
use tokio::process::Command;

#[test]
fn commands_for_containers_and_images_work_across_gateways() {
    run("test_commands.py", "test", None);
}

#[test]
fn containers_can_be_left_alone() {
    run("test_unattended.py", "test", None);
}

#[test]
fn interrupted_and_repeated_jobs_remove_a_container_after_its_last_files() {
    run("test_commands.py", "the_end_of_a_run_removes", Some("container-"));
}

/// Runs the tests whose names contain `words`.
fn run(file: &str, words: &str, disturbed_jobs: Option<&str>) {
    enclosed(&[Need::Engine], Duration::from_secs(700), || async {
        let script = checkout::root().join("tests/containers").join(file);
        let mut python = Command::new("python3");
        python
            .arg("-B")
            .arg(script)
            .args(["-k", words])
            .envs(disturbed_jobs.map(|kinds| ("FAULTS_DISTURBED_JOBS", kinds)));
        let output = python.env("CONCLAVE_BIN", binary()?).output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    });
}
