//! Runs `tests/manual`, for the pages whose examples need preparation or have placeholders.

use std::process::Stdio;
use std::time::Duration;

use anyhow::ensure;
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::node::{Kit, report_skipped, test_name};
use conclave_tests::site::{Need, enclosed};
use tokio::process::Command;

const WITHIN: Duration = Duration::from_secs(300);

#[test]
fn examples_of_the_other_pages_work_against_conclave_dev() {
    if let Err(lack) = Kit::find() {
        return report_skipped(&test_name(), &lack);
    }
    enclosed(&[Need::Isolation], WITHIN, || async {
        let mut python = Command::new("python3");
        python.arg("-B").arg(checkout::root().join("tests/manual/run.py"));
        let status = python.env("CONCLAVE_BIN", std::path::absolute(binary()?)?).stdin(Stdio::null()).status().await?;
        ensure!(status.success(), "tests/manual/run.py ended with {status}");
        Ok(())
    });
}
