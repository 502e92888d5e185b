//! Runs the scenarios in `tests/archives`, which start their own nodes.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::node::{Kit, report_skipped, test_name};
use conclave_tests::object_store::{self, ObjectStore};
use conclave_tests::site::{Need, enclosed};
use conclave_workload::patience::eventually;
use tokio::io::AsyncReadExt;
use tokio::process::Command;

#[test]
fn rooms_are_copied_whole_bad_archives_are_refused_and_a_deleted_project_leaves_nothing() {
    if let Err(missing) = Kit::find() {
        return report_skipped(&test_name(), &missing);
    }
    if let Err(missing) = object_store::program() {
        return report_skipped(&test_name(), &missing);
    }
    enclosed(&[Need::Isolation], Duration::from_secs(300), || async {
        let store = ObjectStore::start()?;
        store.wait_until_ready().await?;
        let mut python = Command::new("python3");
        python.arg("-B").arg(checkout::root().join("tests/archives/main.py"));
        python.env("PYTHONPATH", checkout::root().join("tests/backup"));
        python.env("CONCLAVE_BIN", binary()?).env("no_proxy", "*").envs(object_store::SETTINGS);
        python.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = python.kill_on_drop(true).spawn()?;
        let mut report = Vec::new();
        child.stdout.as_mut().context("no output")?.take(4).read_to_end(&mut report).await?;
        if report == b"done" {
            eventually("the removal of the deleted project's objects", || async {
                let left = store.keys().await?;
                ensure!(left.is_empty(), "{left:?}");
                Ok(())
            })
            .await?;
        }
        let output = child.wait_with_output().await?;
        report.extend([output.stdout, output.stderr].concat());
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&report));
        Ok(())
    });
}
