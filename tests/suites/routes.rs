//! Runs the tests in `tests/routes`, which start their own cluster and play an external service.

use std::process::Command;

use anyhow::{Result, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::binary;

#[test]
fn domains_lead_to_services_queues_and_files_and_bad_requests_are_refused() -> Result<()> {
    let mut python = Command::new("python3");
    python.arg("-B").arg(checkout::root().join("tests/routes/test_routes.py"));
    let output = python.env("CONCLAVE_BIN", binary()?).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
