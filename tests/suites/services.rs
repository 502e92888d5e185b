//! Runs the scenarios in `tests/services`, which start a cluster beside Podman.

use std::time::Duration;

use anyhow::ensure;
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::scale::small_or_full;
use conclave_tests::site::{Need, enclosed};
use tokio::process::Command;

#[test]
fn services_start_and_stop_with_their_rooms_also_while_workers_are_killed() {
    enclosed(&[Need::Podman], Duration::from_secs(small_or_full(400, 1_200)), || async {
        let script = checkout::root().join("tests/services/run.py");
        let output = Command::new("python3").arg("-B").arg(script).env("CONCLAVE_BIN", binary()?).output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
        Ok(())
    });
}
