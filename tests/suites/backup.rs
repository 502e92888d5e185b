//! Runs the scenarios in `tests/backup`, which start their own nodes on the ports that the manual names.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::node::{Kit, report_skipped, test_name};
use conclave_tests::object_store::{self, ObjectStore};
use conclave_tests::site::{Need, enclosed};
use tokio::process::Command;

/// Environment variable with the folder of MinIO and its client.
const MINIO: &str = "CONCLAVE_MINIO";
const WITHIN: Duration = Duration::from_secs(180);

#[test]
fn backups_in_a_folder_and_in_an_object_store_survive_faults_and_restore_as_the_manual_says() {
    if let Err(missing) = Kit::find().and_then(|_| object_store::program()) {
        return report_skipped(&test_name(), &missing);
    }
    enclosed(&[Need::Isolation], WITHIN, || async {
        let store = ObjectStore::start()?;
        // The store takes as long to start as the first scenario takes to run.
        tokio::try_join!(run("disaster.py"), store.wait_until_ready())?;
        run("objects.py").await
    });
}

#[test]
fn locked_bucket_keeps_the_newest_backup_whatever_its_credential_deletes() {
    if let Err(missing) = std::env::var(MINIO).context("MinIO is not installed; `cargo xtask test` installs it") {
        return report_skipped(&test_name(), &missing);
    }
    enclosed(&[Need::Isolation], WITHIN, || run("locked.py"));
}

async fn run(script: &str) -> Result<()> {
    let mut python = Command::new("python3");
    python.arg("-B").arg(checkout::root().join("tests/backup").join(script));
    python.env("CONCLAVE_BIN", binary()?).env("no_proxy", "*").envs(object_store::SETTINGS);
    let output = python.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    Ok(())
}
