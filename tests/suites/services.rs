//! Runs the scenarios in `tests/services`, which start a cluster beside an engine.

use std::time::Duration;

use anyhow::ensure;
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::site::{Need, enclosed};
use tokio::process::Command;

#[test]
fn services_start_and_stop_with_their_rooms_also_while_workers_are_killed() {
    enclosed(&[Need::Engine], Duration::from_secs(1_200), || async {
        let script = checkout::root().join("tests/services/run.py");
        let mut python = Command::new("python3");
        python.arg("-B").arg(script).env("CONCLAVE_BIN", binary()?);
        let status = python.stdout(std::io::stderr()).status().await?;
        ensure!(status.success(), "tests/services/run.py ended with {status}");
        Ok(())
    });
}
