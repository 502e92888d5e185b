//! Runs `tests/cluster_token/change.py`, which starts its own nodes and follows the manual.

use std::process::Command;

use anyhow::{Result, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::{binary, free_address};

#[test]
fn token_changes_under_load_and_old_credentials_work_until_they_are_revoked() -> Result<()> {
    let addresses = (0..5).map(|_| free_address()).collect::<Result<Vec<_>>>()?;
    let mut python = Command::new("python3");
    python.arg("-B").arg(checkout::root().join("tests/cluster_token/change.py")).args(addresses);
    let output = python.env("CONCLAVE_BIN", binary()?).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
