//! Runs `tests/containers/test_commands.py`, which uses `conclave room container` with Podman and two gateways.

use std::time::Duration;

use anyhow::ensure;
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::site::{Need, enclosed};
use tokio::process::Command;

#[test]
fn commands_for_containers_and_images_work_across_gateways() {
    enclosed(&[Need::Podman], Duration::from_secs(400), || async {
        let script = checkout::root().join("tests/containers/test_commands.py");
        let output = Command::new("python3").arg("-B").arg(script).env("CONCLAVE_BIN", binary()?).output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    });
}
