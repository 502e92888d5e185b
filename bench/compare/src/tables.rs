//! Compares tables with LanceDB's Python package, and measures the recall of memories on LoCoMo.

mod lancedb;
mod locomo;

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_bench::bench::Bench;
use conclave_bench::report::Row;
use conclave_client::Client;
use conclave_tests::checkout;
use conclave_tests::table_server::TableServer;
use serde_json::Value;
use tokio::process::Command;

const ROOM: &str = "rooms/bench";

/// Measures the given groups or, if none is given, both.
pub async fn run(groups: &[String]) -> Result<Vec<Row>> {
    for group in groups {
        ensure!(matches!(group.as_str(), "lancedb" | "locomo"), "there is no `{group}`; there are lancedb, locomo");
    }
    let is_chosen = |name: &str| groups.is_empty() || groups.iter().any(|group| group == name);
    let folder = tempfile::tempdir()?;
    let mut rows = Vec::new();
    // LoCoMo comes first, because its download can fail.
    if is_chosen("locomo") {
        rows.extend(Box::pin(locomo::measure(&script("locomo.py", folder.path()).await?)).await?);
    }
    if is_chosen("lancedb") {
        rows.extend(Box::pin(lancedb::compare(&script("measure.py", folder.path()).await?, folder.path())).await?);
    }
    Ok(rows)
}

/// Runs a script of `bench/compare/lancedb`, and returns the JSON that it prints.
async fn script(name: &str, folder: &Path) -> Result<Value> {
    let packages = std::env::var("CONCLAVE_LANCEDB").context("start this with `cargo xtask bench tables`")?;
    let mut command = Command::new(format!("{packages}/venv/bin/python3"));
    command.arg(checkout::root().join("bench/compare/lancedb").join(name)).arg(folder);
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(output.status.success(), "{name} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout)?)
}

async fn start_cluster() -> Result<(Bench, Client)> {
    let bench = Bench::start_without_leader_balancing().await?;
    bench.cluster.wait_for_latest_feature_level().await?;
    let client = bench.cluster.client_with_room("bench", "bench").await?;
    Ok((bench, client))
}

async fn start_server(bench: &Bench) -> Result<TableServer> {
    let program = std::env::var("CONCLAVE_TABLES_PROGRAM").context("start this with `cargo xtask bench tables`")?;
    TableServer::start(&bench.cluster, &[("CONCLAVE_TABLES_PROGRAM", program.as_str())]).await
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
