//! Runs the tests in `tests/table_commands`, which use `conclave room table` and `conclave room memory`, and play the
//! model provider.

use std::process::Stdio;

use anyhow::{Result, ensure};
use conclave_proto::v1::ListMemoriesRequest;
use conclave_tests::checkout;
use conclave_tests::claims::within;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use conclave_tests::table_server::TableServer;
use conclave_workload::patience::eventually;
use tokio::process::Command;

#[tokio::test]
async fn commands_for_tables_and_memories_work() -> Result<()> {
    within(Box::pin(run())).await
}

async fn run() -> Result<()> {
    let provider = format!("http://{}/v1", free_address()?);
    let settings = [
        ("CONCLAVE_GATEWAY_OPENAI_URL", provider.as_str()),
        ("CONCLAVE_GATEWAY_OPENAI_KEY", "dummy"),
        ("CONCLAVE_GATEWAY_OPENAI_MEMORY_MODELS", "small,large"),
        ("CONCLAVE_GATEWAY_OPENAI_EMBEDDING_MODEL", "vectors"),
    ];
    let mut cluster = Cluster::start_with(1, 1, &settings).await?;
    let client = cluster.client_with_room("ada", "lab").await?;
    let _tables = TableServer::start(&cluster, &[]).await?;
    let list = ListMemoriesRequest { parent: "rooms/lab".into(), ..Default::default() };
    eventually("the feature level", || async { Ok(client.call(list.clone()).await?) }).await?;

    let folder = tempfile::tempdir()?;
    let mut python = Command::new("python3");
    python
        .args(["-B", "-m", "unittest", "discover"])
        .arg(std::path::absolute(checkout::root().join("tests/table_commands"))?);
    python.current_dir(folder.path()).env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    python.env("BINARY", std::path::absolute(binary()?)?).env("ADDRESS", cluster.address()).env("PROVIDER", &provider);
    python.env("HOSTS", cluster.host_address(0)).env("CLUSTER_TOKEN", CLUSTER_TOKEN);
    let output = python.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    let report = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() && !report.contains("Ran 0 "), "{report}\n{}", cluster.last_lines(10));
    let crashes = [cluster.ended()?, cluster.panics()].concat();
    ensure!(crashes.is_empty(), "nodes crashed: {crashes:?}");
    Ok(())
}
