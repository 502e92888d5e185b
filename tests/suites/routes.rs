//! Runs the tests in `tests/routes`, which start their own cluster and play an external service.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::site::{Need, enclosed};

#[test]
fn domains_lead_to_services_queues_and_files_and_bad_requests_are_refused() -> Result<()> {
    run("test_routes.py", &[])
}

#[test]
fn visitors_sign_in_and_senders_sign_their_requests() -> Result<()> {
    run("test_visitors.py", &[])
}

#[test]
fn request_wakes_a_container_and_reaches_its_port() {
    enclosed(&[Need::Engine], Duration::from_secs(300), || async { run("container.py", &[("WITH_CONTAINERS", "1")]) });
}

fn run(script: &str, environment: &[(&str, &str)]) -> Result<()> {
    let mut python = Command::new("python3");
    python.arg("-B").arg(checkout::root().join("tests/routes").join(script)).envs(environment.iter().copied());
    let output = python.env("CONCLAVE_BIN", binary()?).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
