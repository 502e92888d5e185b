//! Runs each file `tests/python/test_NAME.py` with pytest as the test `python::NAME`, in a network of its own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use conclave_tests::cluster::binary;
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::site::{Need, enclosed};
use tokio::process::Command;

macro_rules! files {
    ($($name:ident),*) => {
        const NAMES: &[&str] = &[$(stringify!($name)),*];
        $(#[test]
        fn $name() {
            run_file(concat!("test_", stringify!($name), ".py"));
        })*
    };
}

files!(
    agents,
    billing,
    chart,
    cluster_token,
    confinement,
    container_databases,
    damaged_backups,
    edges,
    grants,
    ip_families,
    job_commands,
    letters,
    lives,
    markdown,
    models,
    object_stores,
    outages,
    repairs,
    restores,
    roles,
    soak,
    sync,
    tables,
    trash,
    trash_commands,
    units,
    webhooks
);

#[test]
fn every_file_is_listed() -> Result<()> {
    let files = std::fs::read_dir(folder())?.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let found: BTreeSet<_> = files.filter(|file| file.starts_with("test_")).collect();
    assert_eq!(found, NAMES.iter().map(|name| format!("test_{name}.py")).collect());
    Ok(())
}

/// Runs a file below `tests/python`.
pub fn run_file(path: &str) {
    let file = folder().join(path);
    let within = Duration::from_secs(700);
    // The soak test freezes disk images.
    let needs: &[Need] = if path == "test_soak.py" { &[Need::Isolation, Need::Images] } else { &[Need::Isolation] };
    match std::env::var("CONCLAVE_PYTHON_LIBRARY").context("pytest is not installed (cargo xtask test does)") {
        Ok(packages) => enclosed(needs, within, || pytest(format!("{packages}/venv/bin/python3"), &file)),
        Err(lack) => report_skipped(&test_name(), &lack),
    }
}

async fn pytest(python: String, file: &Path) -> Result<()> {
    let temporary = tempfile::tempdir()?;
    // Building the library takes seconds, which the other files save.
    let imports_library = |line: &str| line.starts_with("import conclave") || line.starts_with("from conclave");
    if std::fs::read_to_string(file)?.lines().any(imports_library) {
        let install = checkout::root().join("clients/python/tests/install.sh");
        succeed(Command::new("sh").arg(install).arg(&python).arg(temporary.path())).await?;
    }
    let mut pytest = Command::new(python);
    pytest.args(["-B", "-m", "pytest", "--capture=no", "--tb=short", "-p", "no:cacheprovider"]).arg(file);
    pytest.env("PYTHONPATH", temporary.path().join("site")).env("TMPDIR", temporary.path());
    succeed(pytest.env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1").env("CONCLAVE_BIN", binary()?)).await
}

/// The output goes to standard error, so that it is also seen after a timeout.
async fn succeed(command: &mut Command) -> Result<()> {
    let status = command.stdin(Stdio::null()).stdout(std::io::stderr()).kill_on_drop(true).status().await?;
    ensure!(status.success(), "{command:?} ended with {status}");
    Ok(())
}

fn folder() -> PathBuf {
    checkout::root().join("tests/python")
}
